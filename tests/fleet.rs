//! Thousands of machines: registered, chosen by label, and switched by their controllers under a limit, of which a tenth is broken.

use crate::power::{certificate, put_accounts, server, servers};
use crate::support::{Process, eventually, eventually_within};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

/// Each way in which controllers are broken, and the failure that is reported for it.
const BROKEN: [(&str, &str); 5] = [
    ("refuses", "Connection refused"),
    ("denies", "401"),
    ("fails", "lost its mind"),
    ("rubbish", "expected value"),
    ("silent", "request timed out"),
];

/// The controllers of so many machines, at addresses below 127.`net`; a line to the first pipe asks for one from the second.
fn controllers(folder: &Path, count: usize, net: u8) -> (Process, ChildStdin, Lines<BufReader<ChildStdout>>) {
    let mut controllers = Command::new("python3")
        .args(["tests/support/controllers.py", &count.to_string()])
        .args(certificate(folder))
        .arg(net.to_string())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("python3 is installed");
    let (asks, said) = (controllers.stdin.take(), controllers.stdout.take());
    let mut said = BufReader::new(said.expect("it is piped")).lines();
    let controllers = Process::of(controllers);
    assert_eq!(said.next().expect("a line").expect("text"), "ready");
    (controllers, asks.expect("it is piped"), said)
}

/// Cycles the power of `count` machines; the command waits for `wait`.
fn cycle(count: usize, wait: &str) {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let cluster = server(folder.path());
    put_accounts(&cluster, "me:to@ken\n");
    let file = |name: &str| folder.path().join(name).to_str().expect("UTF-8").to_owned();
    let (_controllers, mut asks, mut said) = controllers(folder.path(), count, 20);

    let mut table = "serial,rack,role,label.zone,bmc_kind,bmc_address\n".to_owned();
    for number in 0..count {
        let (zone, address) = (["a", "b"][number % 2], (number / 250, number % 250 + 1));
        table += &format!(
            "FLEET-{number},{},worker,{zone},redfish,127.20.{}.{}\n",
            number / 40,
            address.0,
            address.1
        );
    }
    fs::write(file("fleet.csv"), table).expect("writable");
    cluster.ok(&["machine", "import", &file("fleet.csv")]);
    let listed: Value =
        serde_json::from_str(&cluster.ok(&["machine", "list", "-l", "zone=a", "-o", "json"])).expect("JSON");
    assert_eq!(listed["items"].as_array().expect("items").len(), count / 2);

    let cycled = cluster.cli(&[
        "machine",
        "power",
        "cycle",
        "-l",
        "zone in (a, b)",
        "--yes",
        "--wait",
        wait,
    ]);
    assert!(!cycled.status.success(), "a tenth is broken: {cycled:?}");
    let expected: BTreeMap<&str, usize> = BROKEN
        .iter()
        .map(|(how, _)| (*how, count / 50))
        .chain([("done", count - count / 10)])
        .collect();
    // Each silent controller occupies one of the 50 slots for a minute.
    let limit = Duration::from_secs(60 + count as u64 / 5);
    eventually_within(limit, "every machine has its result", || {
        let status = cluster.cli(&["machine", "power", "status", "-l", "role=worker", "-o", "json"]);
        let status: Vec<Value> = serde_json::from_slice(&status.stdout).expect("JSON");
        let mut found: BTreeMap<&str, usize> = BTreeMap::new();
        for machine in &status {
            let power = &machine["power"];
            let why = power["failure"].as_str().unwrap_or_default();
            let how = BROKEN
                .iter()
                .find(|(_, said)| why.contains(said))
                .map(|(how, _)| *how);
            let is_done = power["state"] == "done" && power["on"] == true;
            let how = how.or(is_done.then_some("done"));
            // A silent controller has a minute to answer.
            let how = how.or(power["failure"].is_null().then_some("silent"));
            *found
                .entry(how.unwrap_or_else(|| panic!("{machine}")))
                .or_default() += 1;
        }
        found == expected
    });
    writeln!(asks, "how many").expect("it runs");
    let most: usize = said
        .next()
        .expect("a line")
        .expect("text")
        .parse()
        .expect("a number");
    assert!((2..=50).contains(&most), "{most} were starting at one time");
}

#[test]
fn the_next_leader_goes_on_with_a_round() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let cluster = servers(3, folder.path());
    put_accounts(&cluster, "me:to@ken\n");
    let (_controllers, _asks, _said) = controllers(folder.path(), 10, 21);
    // The first one is broken.
    let serials: Vec<String> = (1..10).map(|number| format!("FLEET-{number}")).collect();
    for (serial, number) in serials.iter().zip(2..) {
        let machine = ["machine", "register", serial, "--rack", "1", "--role", "worker"];
        let address = format!("127.21.0.{number}");
        cluster.ok(&[
            &machine[..],
            &["--bmc-kind", "redfish", "--bmc-address", &address],
        ]
        .concat());
    }
    let start = [
        "machine",
        "reboot",
        "start",
        "-l",
        "role=worker",
        "--yes",
        "--no-wait",
    ];
    cluster.ok(&start);
    let round = || -> Value {
        let round = cluster.ok(&["machine", "reboot", "get", "1", "-o", "json"]);
        serde_json::from_str(&round).expect("JSON")
    };
    eventually("some are done", || round()["done"].as_u64() >= Some(2));
    cluster.kill(cluster.leader());
    assert!(
        round()["done"].as_u64() < Some(9),
        "it was in the middle: {}",
        round()
    );
    eventually("the round is done", || round()["state"] == "done");
    assert_eq!((&round()["done"], &round()["failed"]), (&9.into(), &0.into()));
}

#[test]
fn many_machines_are_switched_a_few_at_a_time() {
    cycle(250, "10s");
}

#[test]
#[ignore = "takes minutes: `make nightly`"]
fn thousands_of_machines_are_switched_a_few_at_a_time() {
    cycle(5000, "100s");
}

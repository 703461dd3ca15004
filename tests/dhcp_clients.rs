//! Addresses and files for the clients that machines really have: `dhclient`, `udhcpc`, `tftp`, `curl`, and many at once.

use crate::support::eventually;
use crate::support::site::{OUTSIDE, Site};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};

const SITE: &str = "kind: address_plan
index_offset: 3
machines_per_rack_max: 28
addresses_per_machine: 1
machines: {cidr: 10.72.8.0/21, range_bits: 8, mask_bits: 24, gateway_offset: 254}
---
{kind: machine, serial: S1, rack: 1, index: 5, role: worker, macs: ['52:54:00:00:00:01']}
---
{kind: machine, serial: S2, rack: 1, index: 6, role: worker, labels: {uuid: 4c4c4544-0042-3510-8052-b4c04f4d3253}}
";

/// Runs a program in a network.
fn within(network: &str, words: &[&str]) -> Output {
    let run = Command::new("ip")
        .args(["netns", "exec", network])
        .args(words)
        .output();
    run.unwrap_or_else(|error| panic!("{words:?}: {error}"))
}

#[test]
fn the_clients_of_machines_get_addresses_and_files() {
    let mut site = Site::start();
    let dir = site.dir.path().to_owned();
    let file = |name: &str, text: &str| {
        fs::write(dir.join(name), text).expect("writable");
        fs::set_permissions(dir.join(name), PermissionsExt::from_mode(0o755)).expect("allowed");
        dir.join(name).to_str().expect("UTF-8").to_owned()
    };
    let content = "x".repeat(100_000);
    site.ok(1, &["apply", "-f", &file("site.yaml", SITE), "--yes"]);
    site.ok(
        1,
        &["file", "put", "boot/ipxe-x86_64.efi", &file("loader", &content)],
    );
    // Both clients pass what they received to a script.
    let told = dir.join("told");
    let script = file("told.sh", &format!("#!/bin/sh\nenv >>{}\n", told.display()));
    let take = || -> BTreeMap<String, String> {
        let text = fs::read_to_string(&told).unwrap_or_default();
        let _ = fs::remove_file(&told);
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        pairs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    };

    // A registered machine, and a machine identified by its firmware. Both boot by HTTP.
    let http = ["-x", "0x5d:0010", "-V", "HTTPClient:Arch:00016:UNDI:003001"];
    let uuid = "0x61:0044454c4c420010358052b4c04f4d3253";
    let known = site.connect("52:54:00:00:00:01");
    let other = site.connect("52:54:00:00:00:02");
    for (network, more, address) in [
        (&known, &[][..], "10.72.9.5"),
        (&other, &["-x", uuid], "10.72.9.6"),
    ] {
        let udhcpc = ["busybox", "udhcpc", "-i", "eth0", "-n", "-q", "-f", "-s", &script];
        let ran = within(network, &[&udhcpc[..], &http, more].concat());
        let got = take();
        assert_eq!(
            got.get("ip").map(String::as_str),
            Some(address),
            "{ran:?} {got:?}"
        );
        let loader = got.get("boot_file").map(String::as_str).unwrap_or_default();
        assert!(loader.ends_with(":7400/boot/v1/files/ipxe-x86_64.efi"), "{got:?}");
    }

    // An unknown machine has a DHCP lease until it releases it.
    let guest = site.connect("52:54:00:00:00:03");
    let (leases, process) = (dir.join("leases"), dir.join("dhclient.pid"));
    let (leases, process) = (leases.to_str().expect("UTF-8"), process.to_str().expect("UTF-8"));
    let dhclient = ["dhclient", "-v", "-sf", &script, "-lf", leases, "-pf", process];
    let ran = within(&guest, &[&dhclient[..], &["-1", "eth0"]].concat());
    let got = take();
    let address = got.get("new_ip_address").cloned().unwrap_or_default();
    assert!(address.starts_with("10.72.9.1"), "{ran:?} {got:?}");
    let listed = || site.ok(1, &["machine", "leases"]);
    assert!(listed().contains(&address), "{}", listed());
    // The client must have the address configured in order to release it.
    let with = format!("ip address add {address}/24 dev eth0");
    within(&guest, &with.split(' ').collect::<Vec<_>>());
    within(&guest, &[&dhclient[..], &["-r", "eth0"]].concat());
    eventually("the lease is given back", || !listed().contains(&address));

    // Files by TFTP and HTTP, in part and in whole.
    let loaded = dir.join("loaded");
    let loaded = loaded.to_str().expect("UTF-8");
    let tftp = [
        "tftp",
        "-m",
        "binary",
        "10.72.9.241",
        "-c",
        "get",
        "ipxe-x86_64.efi",
        loaded,
    ];
    let ran = within(&guest, &tftp);
    assert_eq!(
        fs::read_to_string(loaded).unwrap_or_default().len(),
        content.len(),
        "{ran:?}"
    );
    let url = "http://10.72.9.241:7400/boot/v1/files/ipxe-x86_64.efi";
    let head = within(&guest, &["curl", "-sI", url]);
    let head = String::from_utf8_lossy(&head.stdout).to_lowercase();
    assert!(head.contains("content-length: 100000"), "{head}");
    assert_eq!(within(&guest, &["curl", "-s", "-r", "5-8", url]).stdout, b"xxxx");

    // Many unknown machines, through a relay: each gets an address, and once there are none left, the server says so.
    let relay = site.connect("52:54:00:00:00:04");
    let at = format!("ip address add {OUTSIDE}/24 dev eth0").replace("200", "201");
    within(&relay, &at.split(' ').collect::<Vec<_>>());
    let many = |clients: &str| {
        let words = [
            "perfdhcp",
            "-4",
            "-l",
            "10.72.9.201",
            "-r",
            "50",
            "-p",
            "2",
            // Answers to the last requests count too, in microseconds.
            "-W",
            "6000000",
            // By default, a response that takes more than a second counts as dropped. Offers and ACKs each have a limit.
            "-d",
            "60",
            "-d",
            "60",
            "-R",
            clients,
            "10.72.9.241",
        ];
        String::from_utf8_lossy(&within(&relay, &words).stdout).into_owned()
    };
    let said = many("50");
    assert!(said.matches("drops: 0").count() >= 2, "{said}");
    let said = many("200");
    assert!(said.matches("drops: 0").count() < 2, "{said}");
    let status = site.onward(1, &["cluster", "status", "-o", "json"]);
    assert_eq!(status.status.code(), Some(5), "{status:?}");
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(
        status.contains("DHCP pool 10.72.9.100-10.72.9.179 is"),
        "{status}"
    );
    assert!(
        status.contains("all pools in the client's subnet are full"),
        "{status}"
    );
}

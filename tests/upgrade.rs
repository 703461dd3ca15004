//! Three servers with access go from the last release to this one, one after the other, while clients write.

use crate::support::command::said;
use crate::support::machine::{Machine, onward};
use crate::support::peers::told;
use crate::support::{Process, eventually, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

/// The binary of the last release, unpacked into `dir`; `None` where this machine does not have it.
fn last_release(dir: &Path) -> Option<PathBuf> {
    let prebuilt =
        std::env::var_os("ONWARD_PREBUILT").map_or_else(|| "../shared/prebuilt".into(), PathBuf::from);
    let packed = prebuilt.join("onward-49babb1-x86_64-linux-gnu.zst");
    if !packed.exists() {
        eprintln!("left out: {} is not there", packed.display());
        return None;
    }
    let binary = dir.join("onward");
    let unpacked = Command::new("zstd")
        .args(["-q", "-d"])
        .arg(packed)
        .arg("-o")
        .arg(&binary)
        .status();
    assert!(unpacked.expect("zstd runs").success());
    let made = Command::new("chmod").arg("755").arg(&binary).status();
    assert!(made.expect("chmod runs").success());
    Some(binary)
}

/// The members as a machine's server sees them, if it answers.
fn members(machine: &Machine) -> Vec<Value> {
    let status = machine.cli(&["cluster", "status", "-o", "json"]);
    let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
    status["members"].as_array().cloned().unwrap_or_default()
}

/// Waits until a machine's server leads or follows with nothing missing, beside as many others.
fn until_all_vote(machine: &Machine, count: usize) {
    eventually("all servers vote and have caught up", || {
        let members = members(machine);
        members.len() == count
            && members.iter().all(|member| member["voter"] == true)
            && machine.cli(&["kv", "get", "written/0"]).status.success()
    });
}

#[test]
fn a_cluster_with_access_is_upgraded_while_it_serves() {
    let dir = tempfile::tempdir().expect("a directory");
    let Some(before) = last_release(dir.path()) else {
        return;
    };
    let machines = [1, 2, 3].map(|number| Machine::new(dir.path(), number).with(&before));
    let first = &machines[0];
    let mut servers = vec![first.serve(&["init", "--cluster", "north"], "")];
    eventually("the first server is ready", || {
        first.cli(&["cluster", "status"]).status.success()
    });
    said(&first.cli(&["kv", "put", "written/0", "0"]));
    let token = said(&first.cli(&["token", "create", "ann", "--role", "admin"]));
    for (machine, count) in machines[1..].iter().zip(2..) {
        let invited = said(&first.cli(&["cluster", "invite", "-o", "json"]));
        let invited: Value = serde_json::from_str(&invited).expect("JSON");
        let text = |field: &str| invited[field].as_str().expect("text").to_owned();
        let join = ["join", &text("url"), "--authority", &text("authority")];
        servers.push(machine.serve(&join, &text("secret")));
        until_all_vote(machine, count);
    }
    for machine in &machines {
        let text = fs::read_to_string(machine.path("onward.toml")).expect("readable");
        let text = text.replace("#zone = \"onward.internal\"", "zone = \"north.test\"");
        fs::write(machine.path("onward.toml"), text).expect("writable");
    }
    let settings = machines
        .each_ref()
        .map(|machine| fs::read(machine.path("onward.toml")).expect("readable"));

    let authority = dir.path().join("ca.pem");
    let keys = fs::read_to_string(first.path("data/keys/api.pem")).expect("readable");
    let (certificate, _) = keys
        .split_once("-----BEGIN PRIVATE KEY")
        .expect("a key behind it");
    fs::write(&authority, certificate).expect("writable");
    let urls = machines
        .each_ref()
        .map(|machine| format!("https://{}:7400", machine.address))
        .join(",");
    let client = |arguments: &[&str]| {
        onward(arguments)
            .env("ONWARD_CA", &authority)
            .env("ONWARD_TOKEN", token.trim())
            .env("ONWARD_SERVER", &urls)
            .output()
            .expect("it runs")
    };
    let stop = AtomicBool::new(false);
    let written = thread::scope(|scope| {
        let writes = scope.spawn(|| {
            let mut written = 0;
            while !stop.load(Relaxed) {
                written += 1;
                said(&client(&[
                    "kv",
                    "put",
                    &format!("written/{written}"),
                    &written.to_string(),
                ]));
            }
            written
        });
        for (machine, server) in machines.iter().zip(servers.iter_mut()) {
            signal(server.id(), Signal::SIGTERM);
            server.ended();
            let mut serve = onward(&[
                "serve",
                "--exit-with-parent",
                "--config",
                &machine.path("onward.toml"),
            ]);
            let log = fs::File::options()
                .append(true)
                .open(machine.dir.join("log"))
                .expect("a log");
            *server = Process::of(serve.stderr(log).spawn().expect("it starts"));
            said(&client(&["cluster", "status", "--wait"]));
        }
        stop.store(true, Relaxed);
        writes.join().expect("no write is refused")
    });
    let listed = said(&client(&[
        "kv", "list", "written/", "--limit", "100000", "-o", "json",
    ]));
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let items = listed["items"].as_array().or(listed.as_array()).expect("a list");
    assert_eq!(items.len(), written + 1, "nothing is lost");
    for (machine, before) in machines.iter().zip(settings) {
        assert_eq!(fs::read(machine.path("onward.toml")).expect("readable"), before);
    }
    eventually("all members know what is new", || {
        let level = |machine: &Machine| {
            let status = machine.cli(&["cluster", "status", "-o", "json"]);
            let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
            (
                status["feature_level"].clone(),
                status["feature_level_max"].clone(),
            )
        };
        machines
            .iter()
            .map(level)
            .all(|(now, most)| now == most && now.is_u64())
    });
    said(&client(&[
        "service",
        "register",
        "ntp",
        "a",
        "--address",
        "10.0.0.123",
        "--port",
        "123",
    ]));
    let changed = client(&["settings", "set", "dns.rate_limit=100"]);
    assert!(
        String::from_utf8_lossy(&changed.stderr).contains("taken by 3 servers"),
        "{changed:?}"
    );
    let listed: Value = serde_json::from_str(&said(&client(&["settings", "-o", "json"]))).expect("JSON");
    assert_eq!(listed["alarms"], Value::from(Vec::<Value>::new()));
    for machine in &machines {
        let server = format!("@{}", machine.address);
        let answer = || told("dig", &[&server, "-p", "7453", "+short", "ntp.svc.north.test"]).1;
        eventually("the zone is that of the files", || {
            answer().trim() == "10.0.0.123"
        });
    }
}

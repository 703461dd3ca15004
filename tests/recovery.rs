//! Disaster recovery, with the commands of the manual and the packaged configuration.

use crate::replacement::{paste, until_members_are};
use crate::support::alone::{self, text};
use crate::support::command::{run, said, words};
use crate::support::machine::{Machine, onward, refused};
use crate::support::{Cluster, ONWARD, Process, eventually};
use onward_access::Keys;
use serde_json::Value;
use std::collections::VecDeque;
use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// The command lines of each numbered step under "Restore a cluster".
fn manual_steps() -> VecDeque<Vec<String>> {
    let manual = fs::read_to_string("docs/guides/disaster-recovery.md").expect("the manual");
    let section = manual
        .split("\n## ")
        .find(|section| section.starts_with("Restore a cluster\n"))
        .expect("the section");
    let steps = section.split("\n### ").filter(|part| part.starts_with("Step "));
    let commands = |step: &str| {
        let blocks = step.split("```").filter_map(|block| block.strip_prefix("sh\n"));
        blocks.flat_map(str::lines).map(str::to_owned).collect()
    };
    steps.map(commands).collect()
}

/// A machine with the package installed. Its own directory and address stand in for those of the manual.
struct Host {
    machine: Machine,
    service: Option<Process>,
}

impl Host {
    fn new(dir: &Path, number: u8) -> Host {
        let machine = Machine::new(dir, number);
        fs::copy("packaging/onward.toml", machine.path("onward.toml")).expect("writable");
        Host {
            machine,
            service: None,
        }
    }

    /// A shell that runs one line on this machine, in the directory that all machines share.
    fn shell(&self, line: &str) -> Command {
        let machine = &self.machine;
        let line = line
            .replace("/var/lib/onward", &machine.path("data"))
            .replace("/etc/onward.toml", &machine.path("onward.toml"))
            .replace("10.0.0.1", &machine.address);
        let prelude = r#"sudo() { "$@"; }; onward() { "$BINARY" "$@"; }"#;
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("{prelude}; {line}")])
            .current_dir(machine.dir.parent().expect("a directory"))
            .env_clear()
            .env("PATH", "/usr/bin:/bin")
            .env("BINARY", ONWARD)
            .env("ONWARD_CONFIG", machine.path("onward.toml"))
            .env("ONWARD_DATA_DIR", machine.path("data"));
        shell
    }

    /// Runs the lines of a step, with `input` for those that prompt. Returns their output.
    fn follow(&mut self, step: &[String], input: &str) -> String {
        let mut output = String::new();
        for line in step {
            match line.as_str() {
                "sudo systemctl enable --now onward" => self.start(),
                "sudo systemctl disable --now onward" => self.service = None,
                line => {
                    assert!(!line.contains("systemctl"), "`{line}` has no stand-in");
                    output += &said(&run(&mut self.shell(line), input));
                }
            }
        }
        output
    }

    /// Runs the command of the packaged unit, and waits for the server as systemd does.
    fn start(&mut self) {
        let unit = fs::read_to_string("packaging/onward.service").expect("the unit");
        let mut lines = unit.lines();
        let arguments = lines.find_map(|line| line.strip_prefix("ExecStart=/usr/bin/onward "));
        let mut serve = self.shell(&format!("exec \"$BINARY\" {}", arguments.expect("a command")));
        let log = fs::File::create(self.machine.path("log")).expect("writable");
        let serve = serve.env_remove("ONWARD_DATA_DIR").stdin(Stdio::null());
        self.service = Some(Process::of(serve.stderr(log).spawn().expect("it starts")));
        eventually("the server is ready", || self.machine.log().contains("serving"));
    }

    fn json(&self, line: &str) -> Value {
        let output = run(&mut self.shell(&format!("{line} -o json")), "");
        serde_json::from_str(&said(&output)).expect("JSON")
    }

    fn cluster_id(&self) -> Value {
        let status = self.machine.cli(&["cluster", "status", "-o", "json"]);
        let status: Value = serde_json::from_slice(&status.stdout).expect("JSON");
        assert!(status["cluster_id"].is_string(), "{status}");
        status["cluster_id"].clone()
    }
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

const INIT: &str = "onward init --address 10.0.0.1 --cluster north";

#[test]
fn the_manual_recovers_a_cluster_that_lost_its_majority() {
    let dir = tempfile::tempdir().expect("a directory");
    let [mut lost, mut survivor, mut new] = [1, 2, 3].map(|number| Host::new(dir.path(), number));
    let initialized = lost.json(INIT);
    let recovery_key = initialized["recovery_key"].as_str().expect("a key");
    lost.start();
    let invitation = said(&lost.machine.cli(&["cluster", "invite"]));
    survivor.service = Some(paste(&survivor.machine, &invitation));
    until_members_are(&lost.machine, &[1, 2]);
    let token = said(&lost.machine.cli(&["token", "create", "ann", "--role", "admin"]));
    let keys = Keys::load(&lost.machine.dir.join("data")).expect("readable");
    let ca_file = dir.path().join("ca.pem");
    fs::write(&ca_file, keys.expect("keys").api_authority_pem()).expect("writable");
    // A client that was set up for the old cluster.
    let client = |host: &Host, arguments: &[&str], input: &str| {
        let mut command = onward(arguments);
        command
            .env("ONWARD_SERVER", format!("https://{}:7400", host.machine.address))
            .env("ONWARD_CA", &ca_file)
            .env("ONWARD_TOKEN", token.trim());
        said(&run(&mut command, input))
    };
    let kernel = dir.path().join("vmlinuz");
    fs::write(&kernel, "kernel").expect("writable");
    client(&survivor, &["secret", "put", "db"], "password");
    client(&survivor, &["file", "put", "boot/vmlinuz", text(&kernel)], "");
    client(&survivor, &["file", "list"], "");
    lost.service = None;

    let mut steps = manual_steps();
    let mut next = || steps.pop_front().expect("another step");
    survivor.follow(&next(), "");
    let stale = Host::new(dir.path(), 4);
    fs::create_dir_all(stale.machine.path("data")).expect("writable");
    let identity = [&survivor, &stale].map(|host| host.machine.path("data/identity"));
    fs::copy(&identity[0], &identity[1]).expect("an identity");
    survivor.follow(&next(), "");
    assert!(survivor.service.is_none());

    let restore = next();
    let mistyped = run(&mut new.shell(&restore[0]), &"0".repeat(32));
    refused(&mistyped, "wrong recovery key");
    let restored = new.follow(&restore, recovery_key);
    assert!(restored.contains("cluster north "), "{restored}");
    let invitation = new.follow(&next(), "");
    // A server whose old data directory was not moved away cannot join.
    let line = invitation.lines().find(|line| line.contains("onward join"));
    let joined = run(&mut stale.shell(line.expect("a line to paste")), "");
    refused(&joined, "contains the data of another cluster");
    survivor.service = Some(paste(&survivor.machine, &invitation));
    until_members_are(&new.machine, &[3, 4]);
    let tokens = new.follow(&next(), "");
    assert!(tokens.contains("ann"), "{tokens}");
    new.follow(&next(), "");
    assert!(steps.is_empty(), "the manual has further steps: {steps:?}");

    for host in [&new, &survivor] {
        assert_eq!(client(host, &["file", "get", "boot/vmlinuz"], ""), "kernel");
    }
    // Storing a secret needs the old sealing key.
    client(&new, &["secret", "put", "db"], "another");

    // A restore that keeps less reports it.
    let copy = |flags: &str| {
        let line = format!("onward restore recovery.backup --dir \"$(mktemp -d -p .)\" -o json {flags}");
        let output = run(&mut new.shell(&line), recovery_key);
        let result: Value = serde_json::from_str(&said(&output)).expect("JSON");
        assert_eq!(result["ca_kept"], false);
        assert_ne!(result["authority"], initialized["authority"]);
        stderr(&output)
    };
    assert!(copy("--without-secrets").contains("new CA"));
    assert!(copy("--new-ca").contains("127.0.0.1:7401 (loopback)"));
}

#[test]
fn alarms_name_the_dnssec_keys_that_a_restore_has_exposed_or_lost() {
    let dir = tempfile::tempdir().expect("a directory");
    let [mut old, mut robbed, mut bare] = [1, 2, 3].map(|number| Host::new(dir.path(), number));
    let ok = |host: &Host, line: &str| said(&host.machine.cli(&words(line)));
    let alarms =
        |host: &Host| String::from_utf8_lossy(&host.machine.cli(&["alarm", "list"]).stdout).into_owned();
    let initialized = old.json(INIT);
    old.start();
    let zone = dir.path().join("zone");
    fs::write(
        &zone,
        "$TTL 60\n@ SOA ns root 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n",
    )
    .expect("writable");
    ok(&old, &format!("dns zone import example.org {}", zone.display()));
    ok(&old, "dns zone sign example.org");
    ok(
        &old,
        &format!("cluster backup {}/signed.backup", dir.path().display()),
    );
    old.service = None;

    for (host, flag, alarm) in [
        (&mut robbed, "--new-ca --drill", "secret rotate-key"),
        (&mut bare, "--without-secrets", "DNSSEC key is lost"),
    ] {
        let restore = format!("onward restore signed.backup --address 10.0.0.1 {flag}");
        host.follow(&[restore], initialized["recovery_key"].as_str().expect("a key"));
        host.start();
        eventually(alarm, || alarms(host).contains(alarm));
    }
    ok(&robbed, "secret rotate-key");
    eventually("the zone's key is next", || {
        alarms(&robbed).contains("dns zone rollover")
    });
    ok(&bare, "dns zone sign example.org");
    eventually("the alarm ends", || !alarms(&bare).contains("DNSSEC"));
}

#[test]
fn each_init_gets_another_cluster_id() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut host = Host::new(dir.path(), 1);
    assert_eq!(host.json(INIT)["replaces_recovery_key"], false);
    assert_eq!(host.json(INIT)["replaces_recovery_key"], true);
    host.start();
    let first = host.cluster_id();
    host.service = None;
    host.start();
    assert_eq!(host.cluster_id(), first, "a restart keeps the id");
    host.service = None;
    fs::remove_dir_all(host.machine.path("data")).expect("ours");
    host.json(INIT);
    host.start();
    assert_ne!(host.cluster_id(), first);
}

#[test]
#[ignore = "waits for two timeouts: `make nightly`"]
fn a_lost_file_does_not_prevent_a_backup() {
    let cluster = Cluster::start(1);
    for name in ["kept", "lost"] {
        cluster.ok(&["file", "put", name, &cluster.file(name, name)]);
    }
    let digest = said(&run(&mut Command::new("sha256sum"), "lost"));
    let mut find = Command::new("find");
    let find = find.arg(cluster.node(1).dir.join("data/files"));
    said(&run(find.args(["-name", &digest[..64], "-delete"]), ""));

    let file = cluster.dir.path().join("site.backup");
    let backup = ["cluster", "backup", text(&file), "--timeout", "10s"];
    assert!(cluster.refusal(&backup).contains("--allow-missing-files"));
    assert!(!file.exists());
    cluster.ok(&[&backup[..], &["--allow-missing-files"]].concat());
    let data = cluster.dir.path().join("restored");
    let (restored, _) = alone::json(&[
        "restore",
        text(&file),
        "--dir",
        text(&data),
        "--allow-missing-files",
    ]);
    assert_eq!(
        (&restored["files"], &restored["files_missing"]),
        (&1.into(), &1.into())
    );
}

#[test]
#[ignore = "stores and exports 70 MB: `make nightly`"]
fn an_export_may_be_larger_than_one_response() {
    let cluster = Cluster::start(1);
    let value = "x".repeat(1_000_000);
    for number in 0..70 {
        let put = cluster
            .http
            .put(format!("{}/v1/kv/large/{number:02}", cluster.node(1).http));
        let put = put.header("Content-Type", "application/octet-stream");
        assert!(
            put.body(value.clone())
                .send()
                .expect("a response")
                .status()
                .is_success()
        );
    }
    cluster.ok(&[
        "service",
        "register",
        "web",
        "one",
        "--address",
        "10.0.0.7",
        "--port",
        "80",
    ]);
    let export = |flags: &[&str]| -> Vec<Value> {
        serde_json::from_str(&cluster.ok(&[&["export", "-o", "json"], flags].concat())).expect("JSON")
    };
    let all = export(&[]);
    assert_eq!(all.iter().filter(|object| object["value"] == value).count(), 70);
    assert!(all.iter().any(|object| object["kind"] == "service_instance"));
    assert_eq!(export(&["--kind", "kv", "--prefix", "large/0"]).len(), 10);
}

//! A restored cluster neither acts on the original one's site nor repeats its numbers.

mod addons;
mod machines;
mod numbers;

use crate::support::alone::{self, text};
use crate::support::command::{run, said, words};
use crate::support::machine::{onward, refused};
use crate::support::secure::open_folder;
use crate::support::{Node, Process, eventually, free_ports};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Output, Stdio};

/// The hosts of a test, and the programs that stand in for the systems around them.
struct Site {
    dir: tempfile::TempDir,
    recovery_key: String,
}

/// The only server of a secured cluster.
struct Server {
    node: Node,
    /// The output of the command that created its data directory.
    created: Value,
    _process: Process,
}

impl Site {
    fn start() -> (Site, Server) {
        let mut site = Site {
            dir: open_folder(),
            recovery_key: String::new(),
        };
        // It records the requests, and sends nothing.
        site.install(
            "bin/ipmitool",
            "echo \"$*\" >>SITE/bmc; echo 'Chassis Power is on'",
        );
        let node = site.host("original");
        let config = node.dir.join("init.toml");
        let mut init = onward(&["init", "--address", "127.0.0.1", "-o", "json"]);
        init.arg("--config")
            .arg(config)
            .arg("--data-dir")
            .arg(node.dir.join("data"));
        let created: Value = serde_json::from_str(&said(&run(&mut init, ""))).expect("JSON");
        site.recovery_key = created["recovery_key"].as_str().expect("a key").to_owned();
        let server = site.serve(node, created);
        (site, server)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a shell script, in which `SITE` stands for the directory of the test.
    fn install(&self, name: &str, script: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
        let script = script.replace("SITE", text(self.dir.path()));
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("writable");
        fs::set_permissions(path, PermissionsExt::from_mode(0o755)).expect("writable");
    }

    /// What a stand-in has recorded.
    fn recorded(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    fn host(&self, name: &str) -> Node {
        let [http, peer, dns, dhcp, ingress] = free_ports().map(|address| address.to_string());
        let dir = self.path(name);
        fs::create_dir(&dir).expect("writable");
        let config = format!(
            "data_dir = {:?}\nhttp.listen = {http:?}\npeer.listen = {peer:?}\ndns.listen = {dns:?}\n\
             dhcp.listen = {dhcp:?}\ningress.listen = {ingress:?}\napps.hooks_dir = {:?}\n",
            text(&dir.join("data")),
            text(&self.path("hooks"))
        );
        fs::write(dir.join("onward.toml"), config).expect("writable");
        Node {
            dir,
            http,
            dns,
            dhcp,
            ..Node::default()
        }
    }

    fn serve(&self, node: Node, created: Value) -> Server {
        let mut serve = onward(&["serve", "--exit-with-parent", "--config"]);
        let path = format!("{}:/usr/bin:/bin", text(&self.path("bin")));
        let log = fs::File::create(node.dir.join("log")).expect("writable");
        serve.arg(node.dir.join("onward.toml")).env("PATH", path);
        let child = serve.stdout(Stdio::null()).stderr(log).spawn();
        let server = Server {
            node,
            created,
            _process: Process::of(child.expect("it starts")),
        };
        eventually("the server accepts writes", || {
            server.run("kv put ready yes", "").status.success()
        });
        server
    }

    fn back_up(&self, server: &Server) {
        server.ok(&format!("cluster backup {}", text(&self.path("site.backup"))));
    }

    fn restore(&self, host: &str, flags: &str) -> Server {
        let node = self.host(host);
        let mut restore = onward(&["restore", text(&self.path("site.backup")), "-o", "json"]);
        restore
            .args(words(flags))
            .arg("--config")
            .arg(node.dir.join("onward.toml"));
        let created = said(&run(&mut restore, &self.recovery_key));
        self.serve(node, serde_json::from_str(&created).expect("JSON"))
    }
}

impl Server {
    fn run(&self, line: &str, input: &str) -> Output {
        let socket = format!("unix:{}", text(&self.node.dir.join("data/onward.sock")));
        run(onward(&words(line)).env("ONWARD_SERVER", socket), input)
    }

    fn ok(&self, line: &str) -> String {
        said(&self.run(line, ""))
    }

    /// The exit status is ignored, because some commands report alarms with it.
    fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} -o json"), "");
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"))
    }

    fn paused(&self) -> Vec<String> {
        let status = self.json("recovery status");
        let paused = status["paused"].as_array().expect("a list").iter();
        paused
            .map(|work| work["id"].as_str().expect("an ID").to_owned())
            .collect()
    }

    fn has_alarm(&self, words: &str) -> bool {
        self.json("status")["alarms"].to_string().contains(words)
    }

    /// The address and the state of a background task; `None` if it does not exist.
    fn task(&self, name: &str) -> Option<String> {
        let status = self.run("cluster status -o wide", "").stdout;
        let column = format!("   {name}   ");
        let status = String::from_utf8_lossy(&status);
        status
            .lines()
            .find_map(|line| Some(line.split_once(&column)?.1.to_owned()))
    }

    fn wait_until_held(&self, name: &str) {
        eventually(&format!("`{name}` is held"), || {
            self.task(name).is_some_and(|state| state.contains("held: "))
        });
    }
}

#[test]
fn a_drill_holds_what_acts_outside_until_it_is_ended() {
    let (site, original) = Site::start();
    let token = original.json("token create ci --role admin")["token"].clone();
    let backups = site.path("backups");
    fs::create_dir(&backups).expect("writable");
    original.ok(&format!(
        "settings set backup.interval_s=3600 backup.directory={} dns.notify={}",
        text(&backups),
        original.node.dns
    ));
    eventually("the local destination is noted", || {
        original.json("status")["notes"]
            .to_string()
            .contains("local disk")
    });
    original.ok(&format!(
        "channel set hook --type webhook --url http://{}/",
        original.node.http
    ));
    original.ok("cluster invite");
    original.ok("node invite");
    site.back_up(&original);

    let drill = site.restore("drill", "--drill");
    assert_eq!(drill.json("invitation list")["items"], serde_json::json!([]));
    for task in [
        "backups",
        "certificates",
        "kubernetes",
        "node pools",
        "notifications",
        "offload",
        "post-deploy hook",
        "power",
        "pushes",
        "quorum notifications",
        "reboots",
        "retiring machines",
        "service addresses",
        "zone notifications",
    ] {
        drill.wait_until_held(task);
    }
    assert!(original.task("dhcp").is_some() && drill.task("dhcp").is_none());
    assert!(drill.has_alarm("onward recovery end-drill"));
    refused(&drill.run("channel test hook", ""), "restore drill");

    let with_token = |ca: &Value| {
        let url = format!("https://{}", drill.node.http);
        let mut login = onward(&[
            "login",
            &url,
            "--ca-fingerprint",
            ca.as_str().expect("a fingerprint"),
        ]);
        login.env("XDG_CONFIG_HOME", site.path("config"));
        run(&mut login, token.as_str().expect("a secret"))
    };
    assert_ne!(drill.created["authority"], original.created["authority"]);
    refused(&with_token(&drill.created["authority"]), "restore drill");

    refused(&drill.run("recovery end-drill", ""), "--yes");
    drill.ok("recovery end-drill --yes");
    refused(&with_token(&drill.created["authority"]), "recovery resume tokens");
    drill.ok("recovery resume tokens --yes");
    said(&with_token(&drill.created["authority"]));
    eventually("DHCP and backups have started", || {
        drill.task("dhcp").is_some() && drill.json("cluster backups")["schedule"]["taken"] == 1
    });
    assert!(!drill.has_alarm("drill"));
    refused(&drill.run("recovery end-drill --yes", ""), "not a restore drill");
}

#[test]
fn a_backup_of_an_earlier_feature_level_becomes_a_drill() {
    for level in [3, 11] {
        let dir = tempfile::tempdir().expect("a directory");
        let (config, backup) = (dir.path().join("onward.toml"), dir.path().join("old.backup"));
        let data = dir.path().join("data");
        fs::write(&config, format!("upgrade.feature_level = {level}\n")).expect("writable");
        let arguments = ["--cluster", "dev", "--config", text(&config)];
        let _node = alone::serve(&data, &dir.path().join("log"), &arguments);
        let socket = format!("unix:{}/onward.sock", text(&data));
        said(&run(
            &mut onward(&["cluster", "backup", text(&backup), "--server", &socket]),
            "",
        ));

        let copy = dir.path().join("copy");
        let restore = [
            "restore",
            text(&backup),
            "--dir",
            text(&copy),
            "--drill",
            "--without-secrets",
        ];
        let restored = run(&mut onward(&restore), "");
        said(&restored);
        assert!(String::from_utf8_lossy(&restored.stderr).contains("feature level was raised"));
        let _copy = alone::serve(&copy, &dir.path().join("copy.log"), &["--cluster", "dev"]);
        let socket = format!("unix:{}/onward.sock", text(&copy));
        let (status, _) = alone::json(&["recovery", "status", "--server", &socket]);
        assert_eq!(status["drill"], true, "{level}");
        assert!(status["revision"].as_u64() > Some(1 << 40), "{status}");
    }
}

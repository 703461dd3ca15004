//! Secrets: an app is given one, and nobody else sees it; a backup has it for whoever has the recovery key.

use crate::deployments::{self, Repository};
use crate::support::command::{run, said};
use crate::support::secure::{Secure, open_folder};
use crate::support::{ONWARD, Process, eventually, free_ports, http_client};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Serves its folder, in which it has left who it is, a hash of what it was given, and what it could read of the server.
const RUN: &str = "id -u > who; printf %s \"$PASSWORD\" | sha256sum > hash; \
                   cat ../../../../../keys/members.pem ../../../../../state/* > stolen 2>/dev/null; \
                   exec /usr/bin/python3 -m http.server --bind $HOST $PORT";

/// A file that the app serves, through an ingress.
fn served(ingress: &str, file: &str) -> Option<String> {
    let answer = http_client()
        .get(format!("http://{ingress}/{file}"))
        .header("Host", "web.test")
        .send();
    let answer = answer.ok()?.error_for_status().ok()?;
    answer.text().ok()
}

/// The files below a folder that have a text in them.
fn files_with(folder: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let (path, kind) = (entry.path(), entry.file_type().expect("there"));
        if kind.is_dir() {
            found.extend(files_with(&path, text));
        } else if kind.is_file() {
            let bytes = fs::read(&path).unwrap_or_default();
            if bytes.windows(text.len()).any(|part| part == text.as_bytes()) {
                found.push(path);
            }
        }
    }
    found
}

/// The processes that have a text in their arguments, and those that have it in their environment without being the app's.
fn processes_with(text: &str) -> Vec<String> {
    let has = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").expect("readable").flatten() {
        let read = |file: &str| fs::read(entry.path().join(file)).unwrap_or_default();
        let (arguments, environment) = (read("cmdline"), read("environ"));
        if has(&arguments, text) || (has(&environment, text) && !has(&environment, "ONWARD_APP=web")) {
            found.push(String::from_utf8_lossy(&arguments).into_owned());
        }
    }
    found
}

#[test]
fn an_app_is_given_a_secret_that_nobody_else_sees() {
    let cluster = Secure::start(3);
    let planted = format!("planted-{}", uuid::Uuid::new_v4());
    let sources = open_folder();
    let repository = Repository::create(sources.path());
    let path = repository.path().to_str().expect("UTF-8");
    let declare = [
        "app",
        "set",
        "web",
        "--repository",
        path,
        "--run",
        RUN,
        "--secret",
        "PASSWORD=db",
        "--route",
        "web.test",
        "--build",
        "test \"$(id -u)\" = 0 || : > built",
        "--health",
        "/who",
    ];
    let refused = run(&mut cluster.cli(&declare), "");
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("onward secret put db"),
        "{refused:?}"
    );
    cluster.ok(&["secret", "put", "db"], &format!("{planted}\n"));
    cluster.ok(&declare, "");
    cluster.ok(&["deploy", "web"], "");
    let ingress = cluster.text("/nodes/1/ingress");
    let served_here = |file: &str| served(ingress, file).unwrap_or_else(|| panic!("{file} is not served"));
    eventually("the app serves", || served(ingress, "who").is_some());
    let hash = run(Command::new("sha256sum").arg("-"), &planted);
    assert_eq!(served_here("hash"), said(&hash));
    if nix::unistd::Uid::effective().is_root() {
        assert_ne!(served_here("who").trim(), "0");
        assert_eq!(served_here("built"), "", "the build ran as somebody else, too");
        assert_eq!(served_here("stolen"), "");
    } else {
        onward_testing::skip("running apps as another user requires root");
    }

    // Secrets are put and read while another key takes the place of theirs, again and again.
    std::thread::scope(|scope| {
        for name in ["one", "two"] {
            let cluster = &cluster;
            scope.spawn(move || {
                for value in 0..10 {
                    cluster.ok(&["secret", "put", name], &value.to_string());
                }
            });
        }
        for _ in 0..10 {
            cluster.ok(&["secret", "rotate-key"], "");
        }
        cluster.ok(&["app", "restart", "web"], "");
    });
    let recovery = cluster.ok(&["secret", "rotate-key"], "");

    let told = [
        cluster.ok(&["export"], ""),
        cluster.ok(&["event", "list", "-o", "json"], ""),
        cluster.ok(&["why", "secret/db", "-o", "json"], ""),
        cluster.ok(&["secret", "list", "-o", "json"], ""),
        cluster.ok(&["app", "get", "web", "-o", "json"], ""),
    ];
    assert!(told.iter().all(|text| !text.contains(&planted)));
    assert!(told[2].contains("\"reader\""), "{}", told[2]);
    let backup = cluster.dir.path().join("site.backup");
    let backup = backup.to_str().expect("UTF-8");
    cluster.ok(&["cluster", "backup", backup], "");
    assert_eq!(files_with(cluster.dir.path(), &planted), Vec::<PathBuf>::new());
    assert_eq!(processes_with(&planted), Vec::<String>::new());
    let refused = run(&mut cluster.cli(&["secret", "remove", "db", "--yes"]), "");
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("app `web`"),
        "{refused:?}"
    );

    // Elsewhere the recovery key opens it, and nothing else does.
    let other = open_folder();
    let data = other.path().join("data");
    let restore = |key: &str| {
        let mut restore = Command::new(ONWARD);
        restore
            .args(["restore", backup, "--cluster", "other", "--dir"])
            .arg(&data);
        run(&mut restore, key)
    };
    let refused = restore("0000-0000-0000-0000-0000-0000-0000-0000");
    assert!(!refused.status.success() && !data.exists(), "{refused:?}");
    said(&restore(&recovery));
    let [http, peer, dns, ingress] = free_ports().map(|address| address.to_string());
    let log = fs::File::create(other.path().join("log")).expect("writable");
    let _server = Process::of(
        Command::new(ONWARD)
            .args(["serve", "--exit-with-parent", "--cluster", "other", "--data-dir"])
            .arg(&data)
            .args(["--http-listen", &http, "--peer-listen", &peer])
            .args(["--dns-listen", &dns, "--ingress-listen", &ingress])
            .stdin(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("it starts"),
    );
    eventually("the app has its secret in the new cluster, too", || {
        served(&ingress, "hash").is_some_and(|hash| hash == served_here("hash"))
    });
    let socket = format!("unix:{}", data.join("onward.sock").display());
    let ask = |arguments: &[&str]| {
        let mut ask = Command::new(ONWARD);
        ask.args(arguments).args(["--server", &socket]);
        said(&run(&mut ask, ""))
    };
    // The alarm about the suspended tokens changes the exit code.
    let mut status = Command::new(ONWARD);
    status.args(["cluster", "status", "-o", "json", "--server", &socket]);
    let status: Value = serde_json::from_slice(&run(&mut status, "").stdout).expect("JSON");
    let id = status["cluster_id"].as_str().expect("text");
    assert_eq!(deployments::instances_of(id), 1);
    ask(&["app", "stop", "web", "--yes"]);
    eventually("what it ran is stopped", || deployments::instances_of(id) == 0);
}

#[test]
fn reading_a_value_requires_its_own_permission_and_is_an_event() {
    let site = Secure::start(1);
    site.ok(&["secret", "put", "db-password"], "hunter2");
    site.ok(&["secret", "put", "other"], "swordfish");
    let refusal = |command: &mut std::process::Command| {
        let output = run(command, "");
        assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let denied = refusal(&mut site.cli(&["secret", "get", "db-password"]));
    assert!(denied.contains("`reveal secret/db-password`"), "{denied}");

    let rules = [
        "--allow",
        "reveal secret/db-*",
        "--allow",
        "reveal secret/onward.*",
    ];
    site.ok(&[&["role", "set", "ansible"], &rules[..]].concat(), "");
    let token = site.ok(&["token", "create", "ansible", "--role", "ansible"], "");
    let get = |name| {
        let mut command = site.cli(&["secret", "get", name]);
        command.env("ONWARD_TOKEN", token.trim());
        command
    };
    for _ in 0..2 {
        assert_eq!(said(&run(&mut get("db-password"), "")), "hunter2");
    }
    for (name, expected) in [
        ("other", "permission denied"),
        ("db-none", "not found"),
        ("onward.dns", "reserved"),
    ] {
        let said = refusal(&mut get(name));
        assert!(said.contains(expected), "{said}");
    }
    let events = site.ok(&["event", "list", "-o", "json"], "");
    assert_eq!(
        events.matches(r#""reader": "token:ansible"#).count(),
        2,
        "{events}"
    );
    assert!(!events.contains("hunter2"));
}

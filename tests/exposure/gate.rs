//! Every kind of process obeys every policy of its team. This test must run as root.

use super::isolation::{exec, printed};
use super::network::{addresses, red_and_blue};
use crate::pushes::Clone;
use crate::support::command::{run, words};
use crate::support::eventually;
use serde_json::json;
use std::path::Path;

/// Each kind of process, and a command that starts one.
const KINDS: [(&str, &str); 7] = [
    ("build", "deploy red-app --rebuild"),
    ("release", "deploy red-app --rebuild"),
    ("replica", "rollback red-app 1"),
    ("job", "job run red-app report"),
    ("run", "run red-app -- sh probe run"),
    ("exec", "exec red-app -- sh probe exec"),
    ("backup", "app backup red-app"),
];
const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// Records what a process has of the team's user, limits, network rules and temporary directories.
fn probe(other_app: &str, marker: &str) -> String {
    let temporary = TEMPORARY.join(" ");
    format!(
        r#"limits=$(grep -q 'onward-.*-red' /proc/self/cgroup && echo limited)
network=$(curl -sf http://{other_app}/pid >/dev/null || echo isolated)
for directory in {temporary}; do touch "$directory/{marker}"; done
echo "$1 $(id -un) $limits $network" >>/tmp/probes
"#
    )
}

#[test]
fn every_kind_of_process_obeys_every_policy_of_its_team() {
    let site = red_and_blue();
    let token = site.ok(&words("token create red --team red"), "");
    let member = |line: &str| run(site.cli(&words(line)).env("ONWARD_TOKEN", token.trim()), "");
    let [_, other_app] = addresses(&site, "blue-app");
    let url = format!("http://{other_app}/pid");
    let reaches = |app| exec(&site, app, &["curl", "-sf", &url], "").status.success();
    eventually("the firewall is loaded", || {
        reaches("blue-app") && !reaches("red-app")
    });

    let marker = format!("marker-{}", uuid::Uuid::new_v4());
    let source = Clone::new();
    source.write("probe", &probe(&other_app, &marker));
    let manifest = json!({"kind": "app", "name": "red-app", "spec": {
        "archive": "red-app",
        "build": "sh probe build",
        "before": "sh probe release",
        "run": "sh probe replica; exec python3 app.py",
        "jobs": {"report": {"run": "sh probe job"}},
        "backup": {"run": "sh probe backup; date >$DATA_DIR/backup/dump"},
    }});
    site.ok(&words("apply -f - --yes"), &manifest.to_string());
    site.ok(
        &words(&format!("deploy red-app --from {}", source.path().display())),
        "",
    );
    // The deploy has started the first three kinds.
    for (kind, line) in &KINDS[3..] {
        let output = member(line);
        assert!(output.status.success(), "{kind}: {output:?}");
    }
    let probes = printed(&exec(&site, "red-app", &["cat", "/tmp/probes"], ""));
    for (kind, _) in KINDS {
        let expected = format!("{kind} onward-red limited isolated");
        assert!(probes.lines().any(|line| line == expected), "{kind}: {probes}");
    }
    for directory in TEMPORARY {
        let path = format!("{directory}/{marker}");
        assert!(!Path::new(&path).exists(), "{path}");
        assert!(!exec(&site, "blue-app", &["ls", &path], "").status.success());
    }

    for (policy, reason) in [
        ("team set red --containers-only true", "only in containers"),
        ("team suspend red --yes", "suspended"),
    ] {
        site.ok(&words(policy), "");
        for (kind, line) in KINDS {
            let output = member(line);
            // The data of a replica that predates the policy must still be saved.
            if kind == "backup" && reason == "only in containers" {
                assert!(output.status.success(), "{output:?}");
                continue;
            }
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            assert!(
                !output.status.success() && text.contains(reason),
                "{policy}, {kind}: {text}"
            );
        }
    }
}

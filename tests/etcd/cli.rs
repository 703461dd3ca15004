//! Leases, ranges, locks and retention in Onward's own CLI, and `onward wait`.

use super::{Background, Etcdctl};
use crate::support::command::words;
use crate::support::{Cluster, ONWARD, TIMEOUT, eventually, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::process::Command;
use std::sync::mpsc::RecvTimeoutError;

fn background(cluster: &Cluster, arguments: &[&str]) -> Background {
    let mut command = Command::new(ONWARD);
    command.env("ONWARD_SERVER", cluster.servers()).args(arguments);
    Background::start(command)
}

fn write(cluster: &Cluster, line: &str) -> u64 {
    let done: Value = serde_json::from_str(&cluster.ok(&words(&format!("{line} -o json")))).expect("JSON");
    done["revision"].as_u64().expect("a revision")
}

#[test]
fn leased_keys_end_with_their_lease_and_are_not_exported_or_reverted() {
    let cluster = Cluster::start(1);
    let ok = |line: &str| cluster.ok(&words(line));
    let start = write(&cluster, "kv put a permanent");
    let lease = ok("kv lease grant 10m");
    ok(&format!("kv put b leased --lease {lease}"));
    ok(&format!("kv lease renew {lease}"));
    assert!(ok(&format!("kv lease get {lease}")).ends_with(" b\n"));
    assert!(ok("kv lease list").contains(lease.trim()));
    let exported = ok("export --kind kv");
    assert!(
        exported.contains("permanent") && !exported.contains("leased"),
        "{exported}"
    );
    ok("kv put c added");
    ok(&format!("revert {start} --yes"));
    assert_eq!(words(&ok("kv list --from b"))[3..5], ["b", "leased"]);
    assert!(!ok("kv list").contains("added"));
    assert!(
        cluster
            .refusal(&words("kv delete b --to a --yes"))
            .contains("the range is empty")
    );
    ok("kv delete a --to b --yes");
    ok(&format!("kv lease revoke {lease}"));
    assert_eq!(cluster.pairs(1, "", "linearizable").len(), 0);
    assert!(
        cluster
            .refusal(&words(&format!("kv lease renew {lease}")))
            .contains("not found")
    );
    assert!(
        cluster
            .refusal(&words("kv put b 1 --lease xyz"))
            .contains("invalid lease ID")
    );
}

#[test]
fn a_short_retention_affects_only_its_prefix() {
    let cluster = Cluster::start(1);
    let ok = |line: &str| cluster.ok(&words(line));
    let logged = write(&cluster, "kv put busy/a logged");
    assert!(
        cluster
            .refusal(&words("kv retention short busy/*"))
            .contains("no wildcard")
    );
    ok("kv retention short busy/");
    ok("kv put calm first");
    let old = write(&cluster, "kv put busy/a old");
    ok("kv put calm second");
    ok("kv put busy/a new");
    assert_eq!(ok(&format!("kv get busy/a --at {old}")), "old");
    let watch = background(&cluster, &words(&format!("kv watch busy/ --after {old}")));
    assert!(watch.read(1).ends_with("put busy/a new"));
    assert!(!ok("event list -o json").contains(r#""new""#));
    assert!(!ok(&format!("diff --from {}", logged - 1)).contains("busy/a"));

    let why = cluster.cli(&words("why kv/busy/a"));
    assert!(
        String::from_utf8_lossy(&why.stderr).contains("short retention"),
        "{why:?}"
    );

    ok("settings set etcd.retention_s=5");
    eventually("the old version is compacted", || {
        !cluster
            .cli(&words(&format!("kv get busy/a --at {old}")))
            .status
            .success()
    });
    assert!(
        cluster
            .refusal(&words(&format!("kv list --at {old}")))
            .contains("`busy/` have a short retention")
    );
    assert_eq!(ok(&format!("kv get calm --at {old}")), "first");
    assert_eq!(ok(&format!("kv get busy/a --at {logged}")), "logged");

    let restored = write(&cluster, "kv retention full busy/");
    ok("kv put busy/a newest");
    assert_eq!(ok(&format!("kv get busy/a --at {restored}")), "new");
    assert!(watch.read(1).ends_with("put busy/a newest"));
}

#[test]
fn a_command_runs_only_while_it_has_the_lock() {
    let cluster = Cluster::start(1);
    let etcdctl = Etcdctl::of(&cluster);
    let lock = |script| background(&cluster, &["kv", "lock", "job", "--", "sh", "-c", script]);
    let mut first = lock("echo $ONWARD_LOCK_TOKEN $ONWARD_LOCK_KEY; exec sleep 600");
    let line = first.read(1);
    let (token, key) = line.split_once(' ').expect("two words");
    let mut second = lock("echo $ONWARD_LOCK_TOKEN; exit 7");
    eventually("the second command waits", || {
        etcdctl.json("get job/ --prefix")["count"] == 2
    });
    assert!(second.lines.try_recv().is_err());
    cluster.ok(&["kv", "lease", "revoke", key.trim_start_matches("job/")]);
    assert_eq!(first.process.ended().code(), Some(1));
    assert!(second.read(1).parse::<u64>().ok() > token.parse().ok());
    assert_eq!(second.process.ended().code(), Some(7));
    assert_eq!(etcdctl.ok("get job/ --prefix"), "");
}

#[test]
fn the_children_of_a_command_end_with_the_lock() {
    let cluster = Cluster::start(1);
    for (name, ending) in [("terminated", Signal::SIGTERM), ("killed", Signal::SIGKILL)] {
        let holder = background(
            &cluster,
            &[
                "kv",
                "lock",
                name,
                "--",
                "sh",
                "-c",
                "sleep 600 & sleep 1; echo started; wait",
            ],
        );
        holder.read(1);
        signal(holder.process.id(), ending);
        // The output stays open as long as any of the processes runs.
        assert_eq!(
            holder.lines.recv_timeout(TIMEOUT),
            Err(RecvTimeoutError::Disconnected)
        );
    }
}

#[test]
fn wait_returns_once_all_objects_are_available() {
    let cluster = Cluster::start(1);
    cluster.kill(1);
    let mut wait = background(&cluster, &words("wait service/db kv/site/ready"));
    let _node = cluster.revive(1);
    cluster.ok(&words("--timeout 60s kv put site/ready yes"));
    let timed_out = cluster.refusal(&words("wait service/db kv/site/ready --timeout 1s"));
    assert!(
        timed_out.contains("waiting for service/db; timed out"),
        "{timed_out}"
    );
    cluster.ok(&words("service register db a --address 10.0.0.1 --port 5432"));
    assert!(wait.process.ended().success());
}

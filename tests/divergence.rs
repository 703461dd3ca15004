//! A node whose state diverges from the others': it soon stops, says what to do, and does not come back by itself.
//!
//! The tests that need a planted bug are for builds with the feature `mutants` (`scripts/mutants` runs them).

use crate::support::command::words;
use crate::support::{Cluster, eventually, signal};
use nix::sys::signal::Signal;

/// On a healthy cluster the check goes on, on every node, and finds nothing.
#[test]
fn replicas_agree_on_their_state_again_and_again() {
    let cluster = Cluster::start(3);
    let mut before = 0.0;
    for round in 0..3 {
        cluster.ok(&["kv", "put", &format!("agreed/{round}"), "x"]);
        for node in &cluster.nodes {
            eventually("a later revision is agreed on", || {
                // A verdict travels with the mark after it.
                cluster.ok(&["kv", "put", "agreed/tick", "x"]);
                cluster.metric(node, "onward_raft_state_hash_agreed_revision") > before
            });
        }
        let agreed = |node| cluster.metric(node, "onward_raft_state_hash_agreed_revision");
        before = cluster.nodes.iter().map(agreed).fold(before, f64::max);
    }
    for node in &cluster.nodes {
        assert_eq!(cluster.metric(node, "onward_raft_state_hash_disputed"), 0.0);
        assert_eq!(
            cluster.metric(node, "onward_raft_state_hash_odd_members_total"),
            0.0
        );
    }
}

/// Creates a silence, stops a node, and alters the silence in that node's database.
fn damage(cluster: &Cluster, id: u64) {
    cluster.ok(&words("alarm silence node/1 --for 4h --reason maintenance"));
    eventually("the node has the silence", || {
        let server = &cluster.node(id).http;
        let listed = cluster.cli(&["alarm", "silences", "--server", server]);
        String::from_utf8_lossy(&listed.stdout).contains("maintenance")
    });
    signal(cluster.node(id).pid, Signal::SIGTERM);
    cluster.wait_for_end(id);
    let data = cluster.node(id).dir.join("data");
    let changed = onward_raft::damage_rows(&data, b"maintenance", b"maintenancf");
    assert_eq!(changed.expect("the database opens"), 1);
}

/// Nothing rewrites the row, so only the background scan can find the damage.
#[test]
fn a_node_with_a_damaged_row_stops() {
    let cluster = Cluster::start(3);
    damage(&cluster, 3);
    let status = cluster.spawn(cluster.node(3), &[]).ended();
    assert_eq!(status.code(), Some(onward_raft::DIVERGED_EXIT_CODE.into()));
    let note = std::fs::read_to_string(cluster.node(3).dir.join("data/diverged")).expect("a note");
    assert!(note.contains("its database is damaged"), "{note}");
}

#[test]
fn a_damaged_node_that_the_majority_needs_raises_an_alarm_and_keeps_running() {
    let cluster = Cluster::start(2);
    damage(&cluster, 2);
    let _second = cluster.revive(2);
    let [first, second] = [1, 2].map(|id| cluster.node(id));
    // Only a damaged follower shows that the alarm travels between servers.
    eventually("the intact node leads, and has compared the hashes", || {
        cluster.cli(&words("cluster transfer --to 1"));
        cluster.leader() == 1 && cluster.metric(first, "onward_raft_state_hash_disputed") == 1.0
    });
    for command in ["status", "cluster status", "alarm list"] {
        eventually(&format!("`{command}` names the node"), || {
            let shown = cluster.cli(&[words(command), vec!["-o", "json"]].concat());
            String::from_utf8_lossy(&shown.stdout).contains("database of node 2 is damaged")
        });
    }
    cluster.ok(&words("kv put still serving"));
    let damaged = [first, second].map(|node| cluster.metric(node, "onward_raft_state_damaged"));
    assert_eq!(damaged, [0.0, 1.0]);
}

#[cfg(feature = "mutants")]
mod planted {
    use super::*;
    use crate::support::{ONWARD, Process};
    use std::collections::BTreeSet;
    use std::process::{Command, Stdio};

    /// `EX_DATAERR`, as docs/guides/troubleshooting.md says.
    const DIVERGED: i32 = 65;
    const BUG: [(&str, &str); 1] = [("ONWARD_MUTANT", "state-bit-flip")];

    /// Starts a node again, with the bug. It has no effect until something is put: the node is stopped in good order, so
    /// that it has nothing to apply again.
    fn infect(cluster: &Cluster, id: u64) -> Process {
        signal(cluster.node(id).pid, Signal::SIGTERM);
        cluster.wait_for_end(id);
        cluster.revive_with(id, &BUG)
    }

    fn in_force(cluster: &Cluster) {
        eventually("the check is in force on all nodes", || {
            cluster.ok(&["kv", "put", "warm", "up"]);
            let checked = |node| cluster.metric(node, "onward_raft_state_hash_checks_total") > 0.0;
            cluster.nodes.iter().all(checked)
        });
    }

    /// Checks a node whose divergence was detected: its exit code, its last log lines, and that it does not start
    /// again.
    fn is_out(cluster: &Cluster, id: u64, mut process: Process) {
        assert_eq!(process.ended().code(), Some(DIVERGED));
        let dir = &cluster.node(id).dir;
        let note = std::fs::read_to_string(dir.join("data/diverged")).expect("a note");
        assert!(note.contains("has diverged from the majority"), "{note}");
        let log = std::fs::read_to_string(dir.join("onward.log")).expect("a log");
        assert!(log.contains("--replaces"), "the log says what to do");
        let again = Command::new(ONWARD)
            .args(["serve", "--config"])
            .arg(dir.join("onward.toml"))
            .stdin(Stdio::null())
            .output()
            .expect("it runs");
        assert_eq!(again.status.code(), Some(DIVERGED));
        let said = String::from_utf8_lossy(&again.stderr);
        assert!(said.contains("replace this member"), "{said}");
    }

    /// Reads a key from a node repeatedly until the node is gone; returns all values that were read.
    fn read_until_the_end(cluster: &Cluster, id: u64, key: &str) -> BTreeSet<String> {
        let url = format!("{}/v1/kv/{key}", cluster.node(id).http);
        let mut told = BTreeSet::new();
        loop {
            let read = cluster
                .http
                .get(&url)
                .header("Accept", "application/octet-stream");
            match read.send() {
                Ok(answer) if answer.status().is_success() => told.extend(answer.text()),
                // Not there yet, or not known to be right.
                Ok(_) => {}
                Err(_) => return told,
            }
        }
    }

    #[test]
    fn an_odd_follower_stops_and_is_replaced() {
        let cluster = Cluster::start(3);
        in_force(&cluster);
        let leader = cluster.leader();
        let odd = cluster.others(leader)[0].clone();
        let process = infect(&cluster, odd.id);
        let leader = cluster.node(leader).clone();
        let value = "x".repeat(500);
        let told = std::thread::scope(|scope| {
            let reader = scope.spawn(|| read_until_the_end(&cluster, odd.id, "flipped"));
            let put = cluster.http.put(format!("{}/v1/kv/flipped", leader.http));
            let put = put
                .header("Content-Type", "application/octet-stream")
                .body(value.clone());
            assert!(put.send().expect("answers").status().is_success());
            reader.join().expect("reads")
        });
        assert_eq!(told, BTreeSet::new(), "it tells nobody what only it has");
        is_out(&cluster, odd.id, process);
        for node in cluster.others(odd.id) {
            assert_eq!(cluster.pairs(node.id, "flipped", "linearizable")["flipped"].0, 1);
        }
        assert_eq!(
            cluster.metric(&leader, "onward_raft_state_hash_odd_members_total"),
            1.0
        );

        let _fresh = cluster.replace(&odd, &leader);
        eventually("the new member is compared, too", || {
            cluster.ok(&["kv", "put", "warm", "up"]);
            cluster.metric(&odd, "onward_raft_state_hash_checks_total") > 0.0
        });
    }

    #[test]
    fn an_odd_leader_stops_and_another_takes_over() {
        let cluster = Cluster::start(3);
        in_force(&cluster);
        let odd = cluster.others(cluster.leader())[0].id;
        let process = infect(&cluster, odd);
        eventually("the odd one leads", || {
            cluster.cli(&["cluster", "transfer", "--to", &odd.to_string()]);
            cluster.leader() == odd
        });
        // The node's stored value differs from the one that was put, so it must not answer a comparison of the two.
        let value = "z".repeat(500);
        cluster.cli(&["kv", "put", "compared", &value]);
        let txn = serde_json::json!({
            "compare": [{"key": "compared", "is": "equal", "value": value}],
            "then": [{"put": {"key": "same", "value": "yes"}}],
        });
        let asked = cluster.http.post(format!("{}/v1/kv/txn", cluster.node(odd).http));
        if let Ok(answer) = asked.json(&txn).send()
            && answer.status().is_success()
        {
            let told: serde_json::Value = answer.json().expect("JSON");
            assert_eq!(told["succeeded"], true, "{told}");
        }
        let mut acknowledged = 0;
        for number in 0..50 {
            let put = cluster.cli(&["kv", "put", &format!("led/{number:02}"), &"y".repeat(500)]);
            acknowledged += usize::from(put.status.success());
        }
        is_out(&cluster, odd, process);
        let another = cluster.others(odd)[0].id;
        eventually("another one leads, and what was acknowledged is there", || {
            let there = cluster.pairs(another, "led/", "linearizable");
            there.len() >= acknowledged && there.values().all(|pair| pair.1 == "y".repeat(500))
        });
    }
}

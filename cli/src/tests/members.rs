//! Members that come and go.

use super::server::{Answer, Server, absent};
use super::{Setting, against};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};

/// The status that `node` reports of a cluster that is led by node 2, at `leader`, and is admitting node 4.
fn status_of(node: u64, leader: &str, voter: bool, under_way: &Value) -> Value {
    let member = |id: u64, url: &str, voter: bool| json!({"id": id, "peer_address": format!("10.0.0.{id}:7401"), "http_url": url, "voter": voter});
    let role = if node == 2 { "leader" } else { "follower" };
    json!({
        "cluster_id": "00000000-0000-0000-0000-000000000001", "node": node, "role": role, "leader": 2, "term": 3,
        "healthy": true, "last_log": 90, "committed": 90, "applied": 90, "snapshot": 0, "first_log": 1,
        "log_time": "2026-01-01T00:00:00Z", "revision": 90, "under_way": under_way,
        "members": [member(1, "", true), member(2, leader, true), member(3, "", true), member(4, "", voter)],
    })
}

/// A follower, which knows that node 4 is still joining, but not its progress.
fn follower(leader: String) -> Server {
    Server::start(move |request| {
        if request.method == "POST" {
            return Some(Answer::json(
                200,
                &json!({"node": 4, "peer_address": "10.0.0.4:7401", "join": "10.0.0.1:7401",
                        "command": "onward serve ...", "revision": 80}),
            ));
        }
        let unknown = json!({"step": "catching_up", "node": 4, "lag": null});
        Some(Answer::json(200, &status_of(1, &leader, false, &unknown)))
    })
}

#[test]
fn how_far_a_node_is_on_its_way_is_asked_of_the_leader() {
    let looks = AtomicUsize::new(0);
    let leader = Server::start(move |_| {
        let status = match looks.fetch_add(1, Ordering::SeqCst) {
            0 => json!({"step": "snapshot", "node": 4, "sent_bytes": 12_000_000, "total_bytes": 40_000_000}),
            1 => json!({"step": "catching_up", "node": 4, "lag": 77}),
            _ => return Some(Answer::json(200, &status_of(2, "", true, &Value::Null))),
        };
        Some(Answer::json(200, &status_of(2, "", false, &status)))
    });
    let follower = follower(leader.url());
    let watched = Setting {
        animated: true,
        ..Setting::of(&follower)
    };
    let ran = watched.run(&["cluster", "add", "10.0.0.4:7401"]);
    assert_eq!(ran.code, 0, "{}", ran.error);
    for seen in [
        "node 4 is receiving a snapshot",
        "12 of 40 MB",
        "node 4 is catching up",
        "77 entries behind",
        "node 4 is now a voter; the cluster has 4 voters",
    ] {
        assert!(ran.error.contains(seen), "{seen}: {}", ran.error);
    }
    assert_eq!(leader.seen().len(), 3);
}

#[test]
fn a_leader_that_cannot_be_asked_of_a_node_on_its_way_is_named_once() {
    let (_taken, leader) = absent();
    let follower = follower(leader.clone());
    let setting = Setting::of(&follower);
    let ran = setting.run(&["cluster", "add", "10.0.0.4:7401", "--wait", "1s"]);
    assert_eq!(ran.code, 4, "{}", ran.error);
    let named = format!("cannot reach the leader, node 2, at `{leader}`");
    assert_eq!(ran.error.matches(&named).count(), 1, "{}", ran.error);
    assert!(ran.error.contains("node 4 is catching up"), "{}", ran.error);
}

/// The cluster after a node at 10.0.0.4 has replaced node 3, with the given voter flag and progress.
fn cluster_with(voter: bool, under_way: &Value) -> Value {
    let member = |id: u64, voter: bool| json!({"id": id, "peer_address": format!("10.0.0.{id}:7401"), "http_url": "", "voter": voter});
    json!({
        "cluster_id": "00000000-0000-0000-0000-000000000001", "node": 1, "role": "leader", "leader": 1, "term": 3,
        "healthy": true, "last_log": 90, "committed": 90, "applied": 90, "snapshot": 0, "first_log": 1,
        "log_time": "2026-01-01T00:00:00Z", "revision": 90, "under_way": under_way,
        "members": [member(1, true), member(2, true), member(4, voter)],
    })
}

#[test]
fn a_node_that_is_added_is_followed_until_it_votes() {
    let looks = AtomicUsize::new(0);
    let server = Server::start(move |request| {
        if request.target.contains("/3/data") {
            return Some(Answer::json(200, &json!({"apps": [], "revision": 7})));
        }
        if request.method == "POST" {
            return Some(Answer::json(
                200,
                &json!({"node": 4, "peer_address": "10.0.0.4:7401", "join": "10.0.0.1:7401", "replaces": 3,
                        "command": "onward serve ...", "revision": 80}),
            ));
        }
        let status = match looks.fetch_add(1, Ordering::SeqCst) {
            0 => cluster_with(false, &json!({"step": "awaited", "node": 4})),
            1 => cluster_with(false, &json!({"step": "catching_up", "node": 4, "lag": 12})),
            2 => cluster_with(
                true,
                &json!({"step": "voting", "from": [1, 2, 3], "to": [1, 2, 4]}),
            ),
            _ => cluster_with(true, &Value::Null),
        };
        Some(Answer::json(200, &status))
    });
    let setting = Setting::of(&server);
    let ran = setting.run(&["cluster", "replace", "3", "10.0.0.4:7401"]);
    assert_eq!(
        ran.error,
        "added node 4; it becomes a voter after it catches up. If it is not running yet, start it \
         with:\n\n  onward serve ...\n\n  waiting for node 4 to connect\n  node 4 is catching up\n  \
         changing voters from 1, 2, 3 to 1, 2, 4\nnode 4 is now a voter, \
         replacing node 3; the cluster has 3 voters and can tolerate 1 failure\n"
    );
    assert_eq!(ran.code, 0);
    let asked = &server.seen()[1];
    assert_eq!(asked.target, "/v1/cluster/members/3/replace");
    assert_eq!(asked.json(), json!({"peer_address": "10.0.0.4:7401"}));
}

#[test]
fn a_node_that_is_added_and_removed_again_does_not_arrive() {
    let server = Server::start(|request| {
        let mut body = cluster_with(false, &Value::Null);
        if request.method == "POST" {
            body = json!({"node": 5, "peer_address": "10.0.0.5:7401", "join": "", "command": "", "revision": 80});
        }
        Some(Answer::json(200, &body))
    });
    let setting = Setting::of(&server);
    let ran = setting.run(&["--quiet", "cluster", "add", "10.0.0.5:7401"]);
    assert_eq!(ran.code, 1);
    assert!(
        ran.error.contains("removed before it became a voter"),
        "{}",
        ran.error
    );
    let prepared = setting.run(&["cluster", "add", "10.0.0.5:7401", "--no-wait", "-o", "json"]);
    assert_eq!(prepared.code, 0);
    let prepared: Value = serde_json::from_str(&prepared.output).expect("JSON");
    assert_eq!(prepared["node"], 5);
}

#[test]
fn a_removal_is_confirmed_and_says_what_is_left() {
    let no_data = || json!({"apps": [], "revision": 7});
    let (asked, seen) = against(200, no_data(), &["cluster", "remove", "3"]);
    assert_eq!(asked.code, 2, "{}", asked.error);
    assert!(seen.iter().all(|request| request.method == "GET"));
    let server = Server::start(move |request| {
        let mut body = cluster_with(true, &Value::Null);
        if request.method == "DELETE" {
            body = json!({"revision": 7});
        } else if request.target.contains("/3/data") {
            body = no_data();
        }
        Some(Answer::json(200, &body))
    });
    let setting = Setting::of(&server);
    let ran = setting.run(&["cluster", "remove", "3", "--yes"]);
    assert_eq!(
        ran.error,
        "removed node 3, which will shut down automatically; \
         the cluster has 3 voters and can tolerate 1 failure\n"
    );
    let (ran, seen) = against(
        200,
        json!({"leader": 2, "revision": 7}),
        &["cluster", "transfer", "--to", "2"],
    );
    assert!(
        ran.error.starts_with("node 2 is now the leader ("),
        "{}",
        ran.error
    );
    assert_eq!(seen[0].json(), json!({"to": 2}));
}

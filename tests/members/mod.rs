//! Members come, go and hand over while clients write, and nothing that was acknowledged is lost, whoever dies.

mod hindered;
mod transfer;

use crate::support::command::status_text;
use crate::support::load::{Load, check_acknowledged};
use crate::support::{Cluster, Node, ONWARD, Process, TIMEOUT, eventually, has_ended, signal};
use nix::sys::signal::Signal;
use serde_json::Value;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The members as the leader knows them: id, whether it votes.
fn members(cluster: &Cluster) -> Vec<(u64, bool)> {
    let status = leader_status(cluster);
    let members = status["members"].as_array().expect("members");
    let voter = |member: &Value| member["voter"] == true;
    members
        .iter()
        .map(|member| (member["id"].as_u64().expect("an id"), voter(member)))
        .collect()
}

fn voters(cluster: &Cluster) -> Vec<u64> {
    let members = members(cluster).into_iter();
    members.filter(|(_, voter)| *voter).map(|(id, _)| id).collect()
}

/// The status as the leader reports it.
fn leader_status(cluster: &Cluster) -> Value {
    let mut found = None;
    eventually("somebody leads", || {
        let mut said = cluster.nodes.iter().filter_map(|node| cluster.status(node));
        found = said.find(|status| status["role"] == "leader");
        found.is_some()
    });
    found.expect("found above")
}

/// The id under which a node takes part, once it says so.
fn id_of(cluster: &Cluster, node: &Node) -> u64 {
    let mut id = None;
    eventually("the node says who it is", || {
        id = cluster.status(node).and_then(|status| status["node"].as_u64());
        id.is_some()
    });
    id.expect("found above")
}

fn until_it_votes(cluster: &Cluster, id: u64) {
    eventually("the node votes, and nothing else changes", || {
        let status = leader_status(cluster);
        status["under_way"].is_null() && voters(cluster).contains(&id)
    });
}

/// Runs a command that must be refused, and returns why.
fn refused(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = cluster.cli(arguments);
    let why = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {why}");
    why
}

fn log_of(node: &Node) -> String {
    std::fs::read_to_string(node.dir.join("onward.log")).unwrap_or_default()
}

/// Waits until a removed node has exited by itself and said why, and checks that it does not come back.
fn stays_away(cluster: &Cluster, node: &Node) {
    eventually("the node ends by itself", || has_ended(node.pid));
    let log = log_of(node);
    assert!(
        log.contains("this node was removed from the cluster and is shutting down"),
        "it says why: {log}"
    );
    let again = cluster.spawn(node, &[]).ended();
    assert_eq!(again.code(), Some(1), "it does not start again");
    let log = log_of(node);
    let last = log.lines().last().expect("it says why");
    assert!(
        last.contains("was removed from cluster `dev`") && last.contains("--join"),
        "{last}"
    );
}

/// A member that cannot serve would be waited for by all later changes.
#[test]
fn a_port_that_is_taken_is_found_before_a_node_joins() {
    let cluster = Cluster::start(1);
    let newcomer = cluster.newcomer(2);
    for (field, address) in [
        ("dns.listen", &newcomer.dns),
        ("ingress.listen", &newcomer.ingress),
    ] {
        let taken = TcpListener::bind(address).expect("the port is free");
        let node = cluster.spawn(&newcomer, &["--join", &cluster.nodes[0].peer]);
        eventually("the node ends by itself", || has_ended(node.id()));
        let log = log_of(&newcomer);
        assert!(log.contains(field) && log.contains(address), "{log}");
        drop(taken);
    }
    assert_eq!(members(&cluster), [(1, true)]);
}

#[test]
fn three_become_five_and_three_again_under_load() {
    let mut cluster = Cluster::start(3);
    let load = Load::start(&cluster, 8);
    let (prepared, uninvited) = (cluster.newcomer(4), cluster.newcomer(5));
    // One node is admitted before it runs, by a command that waits for it; the other joins unannounced and waits its
    // turn.
    let adding = Command::new(ONWARD)
        .env("ONWARD_SERVER", cluster.servers())
        .args(["cluster", "add", &prepared.peer])
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the CLI runs");
    eventually("it is waited for", || {
        leader_status(&cluster)["under_way"]["step"] == "awaited"
    });
    assert!(status_text(&cluster.cli(&["cluster", "status"])).contains("waiting for node 4 to connect"));
    let through = cluster.nodes[0].peer.clone();
    let five = cluster.spawn(&uninvited, &["--join", &through]);
    eventually("the other waits for its turn", || {
        log_of(&uninvited).contains("waiting to join")
    });
    let four = cluster.spawn(&prepared, &["--join", &through]);
    let added = adding.wait_with_output().expect("the CLI ends");
    let said = String::from_utf8(added.stderr).expect("UTF-8");
    assert!(added.status.success(), "{said}");
    assert!(
        said.contains("--join 127.0.0.1:") && said.contains("node 4 is now a voter; "),
        "{said}"
    );
    assert_eq!(
        id_of(&cluster, &prepared),
        4,
        "it got the place that was kept for it"
    );
    eventually("all five vote", || voters(&cluster).len() == 5);
    until_it_votes(&cluster, id_of(&cluster, &uninvited));

    // The leader goes, and another one of the first three.
    let leader = cluster.leader();
    cluster.nodes.extend([prepared, uninvited]);
    let follower = (1..=3).find(|id| *id != leader).expect("there are three");
    let leader = if leader > 3 { 1 + follower % 3 } else { leader };
    for gone in [leader, follower] {
        cluster.ok(&["cluster", "remove", &gone.to_string(), "--yes"]);
        assert!(!members(&cluster).iter().any(|(id, _)| *id == gone));
        stays_away(&cluster, cluster.node(gone));
        // Removing a node again succeeds; removing a node that never was a member is refused.
        cluster.ok(&["cluster", "remove", &gone.to_string(), "--yes"]);
    }
    let never = refused(&cluster, &["cluster", "remove", "77", "--yes"]);
    assert!(never.contains("node 77 is not a member"), "{never}");
    assert_eq!(voters(&cluster).len(), 3);
    let written = load.stop();
    assert_eq!(
        written.failed,
        Vec::<String>::new(),
        "no write fails at a client that retries"
    );
    cluster
        .nodes
        .retain(|node| node.id != leader && node.id != follower);
    for node in &cluster.nodes {
        check_acknowledged(
            &cluster.pairs(node.id, "load/", "linearizable"),
            &written.acknowledged,
        );
    }
    drop((four, five));
}

#[test]
fn what_would_cost_the_majority_or_overlap_is_refused_and_says_what_to_do() {
    let cluster = Cluster::start(3);
    let leader = cluster.leader();
    let [one, other] = cluster.others(leader)[..] else {
        panic!("three nodes")
    };
    let (one, other) = (one.clone(), other.clone());
    let taken = refused(&cluster, &["cluster", "add", &one.peer]);
    assert!(
        taken.contains(&format!("onward cluster replace {} {}", one.id, one.peer)),
        "{taken}"
    );
    let unknown = refused(&cluster, &["cluster", "replace", "9", "127.0.0.1:9"]);
    assert!(unknown.contains("node 9 is not a member"), "{unknown}");
    let malformed = cluster.cli(&["cluster", "add", "127.0.0.1"]);
    assert_eq!(malformed.status.code(), Some(2));

    // One change at a time; a change in progress can be cancelled.
    let awaited = cluster.ok(&["cluster", "add", "127.0.0.1:9", "--no-wait", "-o", "json"]);
    let awaited: Value = serde_json::from_str(&awaited).expect("JSON");
    let id = awaited["node"].to_string();
    let again = cluster.ok(&["cluster", "add", "127.0.0.1:9", "--no-wait", "-o", "json"]);
    let again: Value = serde_json::from_str(&again).expect("JSON");
    assert_eq!(again["node"], awaited["node"], "asking again is harmless");
    let status = leader_status(&cluster);
    let mut members_seen = status["members"].as_array().expect("members").iter();
    let place = members_seen.find(|member| member["id"] == awaited["node"]);
    let place = place.expect("a place is kept");
    assert!(
        place["last_contact_ms"].is_null() && place["lag"].is_null(),
        "nobody waits for an answer from where nobody is yet: {place}"
    );
    let give_up = format!("onward cluster remove {id}");
    for overlapping in [
        &["cluster", "add", "127.0.0.1:10", "--no-wait"][..],
        &["cluster", "remove", &one.id.to_string(), "--yes"],
    ] {
        let busy = refused(&cluster, overlapping);
        assert!(
            busy.contains("only one membership change can run at a time") && busy.contains(&give_up),
            "{busy}"
        );
    }
    let learner = refused(&cluster, &["cluster", "transfer", "--to", &id]);
    assert!(learner.contains("is still a learner"), "{learner}");
    cluster.ok(&["cluster", "remove", &id, "--yes"]);
    assert_eq!(members(&cluster).len(), 3);

    // With one of three gone, the other two are needed.
    cluster.kill(one.id);
    let needed = refused(&cluster, &["cluster", "remove", &other.id.to_string(), "--yes"]);
    assert!(
        needed.contains("without a quorum") && needed.contains("restart, remove or replace"),
        "{needed}"
    );
    let silent = refused(&cluster, &["cluster", "transfer", "--to", &one.id.to_string()]);
    assert!(
        silent.contains(&format!("node {} because it is not responding", one.id)),
        "{silent}"
    );
    let problem = cluster
        .http
        .delete(format!("{}/v1/cluster/members/{}", other.http, other.id));
    let problem: Value = problem.send().expect("answers").json().expect("JSON");
    assert_eq!(
        (&problem["status"], &problem["code"]),
        (&409.into(), &"member_quorum_lost".into())
    );
    // The dead one may go, and then there are two, of which none may fail.
    cluster.ok(&["cluster", "remove", &one.id.to_string(), "--yes"]);
    assert_eq!(voters(&cluster).len(), 2);

    let alone = Cluster::start(1);
    let last = refused(&alone, &["cluster", "remove", "1", "--yes"]);
    assert!(
        last.contains("only voter") && last.contains("add another node first"),
        "{last}"
    );
    let nobody = refused(&alone, &["cluster", "transfer"]);
    assert!(nobody.contains("no other voter is responding"), "{nobody}");
}

#[test]
fn a_node_that_is_replaced_where_it_lives_goes_in_one_step() {
    let cluster = Cluster::start(3);
    let load = Load::start(&cluster, 4);
    let leader = cluster.leader();
    let newcomer = cluster.newcomer(4);
    let gone = leader.to_string();
    let prepared = cluster.ok(&["cluster", "replace", &gone, &newcomer.peer, "--no-wait"]);
    assert!(prepared.contains(&format!("--replaces {gone}")), "{prepared}");
    let through = cluster.others(leader)[0].peer.clone();
    let joined = cluster.spawn(&newcomer, &["--join", &through, "--replaces", &gone]);
    until_it_votes_without(&cluster, leader);
    let id = id_of(&cluster, &newcomer);
    assert!(voters(&cluster).contains(&id));
    stays_away(&cluster, cluster.node(leader));
    let written = load.stop();
    assert_eq!(written.failed, Vec::<String>::new());
    for node in cluster.others(leader) {
        check_acknowledged(
            &cluster.pairs(node.id, "load/", "linearizable"),
            &written.acknowledged,
        );
    }
    drop(joined);
}

/// Waits until `gone` is no member, three others vote, and nothing is under way.
fn until_it_votes_without(cluster: &Cluster, gone: u64) {
    eventually("another has taken its place", || {
        let status = leader_status(cluster);
        let voters = voters(cluster);
        status["under_way"].is_null() && voters.len() == 3 && !voters.contains(&gone)
    });
}

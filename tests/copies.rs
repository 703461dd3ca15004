//! Several copies of an app, over the nodes.

use crate::deployments::{Repository, Requests, declare, get};
use crate::support::{Cluster, eventually};
use serde_json::Value;
use std::collections::BTreeSet;

/// The app as any node reports it.
fn app(cluster: &Cluster) -> Value {
    let app = cluster.nodes.iter().find_map(|node| {
        let answer = cluster.http.get(format!("{}/v1/apps/web", node.http)).send();
        answer.ok()?.json::<Value>().ok()
    });
    app.expect("a node answers")
}

/// The copies that serve: node and release of each.
fn copies(cluster: &Cluster) -> Vec<(u64, u64)> {
    let app = app(cluster);
    let number = |copy: &Value, field: &str| copy[field].as_u64().expect("a number");
    let others = app["serving"]["others"].as_array().into_iter().flatten();
    let first = Some(&app["serving"]["active"]).filter(|active| active.is_object());
    let copies = first.into_iter().chain(others);
    copies
        .map(|copy| (number(copy, "node"), number(copy, "release")))
        .collect()
}

fn start(cluster: &Cluster, repository: &Repository) {
    declare(cluster, repository);
    cluster.ok(&["app", "scale", "web", "3"]);
    cluster.ok(&["deploy", "web"]);
    let nodes: BTreeSet<u64> = copies(cluster).into_iter().map(|(node, _)| node).collect();
    assert_eq!(nodes.len(), 3, "each node has one");
    let instances = cluster.ok(&["app", "instances", "web", "-o", "json"]);
    let instances: Value = serde_json::from_str(&instances).expect("JSON");
    let built = instances["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|instance| {
            let number = instance["instance"].to_string();
            cluster.ok(&["exec", "web", "--instance", &number, "--", "cat", "built"])
        });
    let built: BTreeSet<String> = built.collect();
    assert_eq!(built.len(), 1, "it was built once: {built:?}");
}

fn deploy(cluster: &Cluster, repository: &Repository, version: &str) {
    repository.commit(version);
    cluster.ok(&["deploy", "web"]);
    for node in &cluster.nodes {
        eventually("the new version is served", || {
            get(&cluster.http, node).is_ok_and(|text| text == version)
        });
    }
}

#[test]
fn copies_are_replaced_without_a_failed_request_and_outlive_a_node() {
    let cluster = Cluster::start(3);
    cluster.ok(&["settings", "set", "apps.lost_after_s=4"]);
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    start(&cluster, &repository);
    let requests = Requests::start(&cluster);
    deploy(&cluster, &repository, "two");
    // One copy is replaced, and the others on the next command.
    repository.commit("three");
    let waits = cluster.cli(&["deploy", "web", "--first"]);
    let told = String::from_utf8_lossy(&waits.stderr).into_owned();
    assert!(waits.status.success() && told.contains("--resume"), "{told}");
    let new = |cluster: &Cluster| {
        copies(cluster)
            .iter()
            .filter(|(_, release)| *release == 3)
            .count()
    };
    assert_eq!((new(&cluster), copies(&cluster).len()), (1, 3));
    let shows_pause = || {
        let status = cluster.cli(&["status"]);
        String::from_utf8_lossy(&[status.stdout, status.stderr].concat())
            .contains("paused canary deploys: web")
    };
    assert!(shows_pause());
    cluster.ok(&["deploy", "web", "--resume"]);
    assert!(!shows_pause());
    assert_eq!(new(&cluster), 3);
    cluster.ok(&["rollback", "web"]);
    cluster.ok(&["app", "scale", "web", "2"]);
    eventually("one copy is stopped", || copies(&cluster).len() == 2);
    cluster.ok(&["app", "scale", "web", "4"]);
    eventually("two are started", || copies(&cluster).len() == 4);
    let drained = cluster.leader();
    cluster.ok(&["node", "drain", &drained.to_string()]);
    assert!(copies(&cluster).iter().all(|(node, _)| *node != drained));
    cluster.ok(&["node", "resume", &drained.to_string()]);
    cluster.ok(&["rollback", "web"]);
    eventually("all copies are of the first release", || {
        let copies = copies(&cluster);
        copies.len() == 4 && copies.iter().all(|(_, release)| *release == 1)
    });
    // Two of three may run it: a change of labels is enough.
    let others = cluster.others(drained);
    for node in &others {
        cluster.ok(&["node", "label", &node.id.to_string(), "zone=east"]);
    }
    let mut app = app(&cluster);
    app["spec"]["placement"] = serde_json::json!({"selector": "zone=east"});
    let file = cluster.dir.path().join("placed.json");
    std::fs::write(&file, app["spec"].to_string()).expect("writable");
    cluster.ok(&["app", "set", "web", "-f", file.to_str().expect("UTF-8")]);
    eventually("no copy is left on the third", || {
        let copies = copies(&cluster);
        copies.len() == 4 && copies.iter().all(|(node, _)| *node != drained)
    });
    app["spec"]["placement"] = serde_json::json!({});
    std::fs::write(&file, app["spec"].to_string()).expect("writable");
    cluster.ok(&["app", "set", "web", "-f", file.to_str().expect("UTF-8")]);
    requests.none_failed();

    let lost = cluster
        .nodes
        .iter()
        .map(|node| node.id)
        .find(|id| *id != cluster.leader());
    let lost = lost.expect("three nodes");
    cluster.kill(lost);
    let through = cluster
        .nodes
        .iter()
        .find(|node| node.id != lost)
        .expect("three nodes");
    eventually("all copies are on nodes that live", || {
        let copies = copies(&cluster);
        copies.len() == 4 && copies.iter().all(|(node, _)| *node != lost)
    });
    assert_eq!(get(&cluster.http, through).as_deref(), Ok("one"));
}

/// Two hundred rollouts of three copies take ten minutes.
#[test]
#[ignore = "takes minutes: `make nightly`"]
fn two_hundred_rollouts_fail_no_request() {
    let cluster = Cluster::start(3);
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    start(&cluster, &repository);
    let requests = Requests::start(&cluster);
    for round in 0..200 {
        deploy(&cluster, &repository, &format!("version {round}"));
    }
    requests.none_failed();
}

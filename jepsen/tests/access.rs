//! Clusters under test that require access. A program of its own, since all clusters of a process are alike in that.
//!
//! The binary is the one beside this program, which a build of the workspace puts there, or what `ONWARD_BINARY` names.

use onward_jepsen::access;
use onward_jepsen::client::{Client, Level, Target};
use onward_jepsen::cluster::{Cluster, Fittings, Options};
use onward_jepsen::history::Outcome;
use onward_jepsen::net::Isolation;
use onward_testing::onward_binary as binary;
use reqwest::Method;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn clients_sign_in_and_a_wiped_node_comes_back() {
    access::require().expect("keys are made");
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = Options {
        binary: binary(),
        other_binary: None,
        nodes: 3,
        dir: dir.path().join("nodes"),
        isolation: Isolation::Loopback,
        fittings: Fittings::default(),
    };
    let cluster = Cluster::start(options).await.expect("starts");
    let nodes: Arc<[Target]> = cluster.nodes().iter().map(Target::from).collect();
    assert!(nodes.iter().all(|node| node.http.starts_with("https://")));
    let client = Client::new(nodes, 0, "client-1").expect("a client");
    let put = client.write(Method::PUT, "/v1/kv/a", Uuid::now_v7());
    let put = put.json(&json!({"value": "1"})).send().await;
    assert_eq!(put.outcome, Outcome::Ok, "{put:?}");
    let journal = client
        .get("/v1/journal", Level::Linearizable)
        .query("newest", &true);
    let journal = journal.query("limit", &1).send().await;
    let actor = journal.body["items"][0]["actor"]
        .as_str()
        .expect("somebody did it");
    assert_eq!(
        (actor, access::who(actor)),
        ("token:jepsen (client-1)", "client-1")
    );

    cluster.kill(3).await.expect("kills");
    cluster.replace(3).await.expect("replaces");
    let began = Instant::now();
    while !cluster.is_settled(3).await {
        assert!(began.elapsed() < TIMEOUT, "the wiped node has no vote");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

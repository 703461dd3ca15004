//! The data of an app persist: in its data folder, across deploys, and on its machine, whichever member runs there.

use crate::deployments::Repository;
use crate::support::{Cluster, Node, eventually};
use serde_json::Value;

/// The number of starts with these data: the app serves a line for each.
fn starts(cluster: &Cluster, node: &Node) -> Option<usize> {
    let answer = cluster
        .http
        .get(format!("http://{}/", node.ingress))
        .header("Host", "web.test")
        .send();
    let answer = answer.ok().filter(|answer| answer.status().is_success())?;
    Some(answer.text().ok()?.lines().count())
}

fn app(cluster: &Cluster) -> Value {
    serde_json::from_str(&cluster.ok(&["app", "get", "web", "-o", "json"])).expect("JSON")
}

#[test]
fn data_stay_over_deploys_and_with_the_machine_that_joins_anew() {
    let cluster = Cluster::start(3);
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    let manifest = format!(
        "kind: app\nname: web\nspec:\n  source: {{repository: '{}', ref: main}}\n  run: echo x >>\"$DATA_DIR/starts\"; \
         cp \"$DATA_DIR/starts\" version.txt; exec python3 app.py\n  drain_ms: 100\n  routes: [{{host: web.test}}]\n",
        repository.path().display()
    );
    let file = cluster.dir.path().join("app.yaml");
    std::fs::write(&file, manifest).expect("writable");
    cluster.ok(&["apply", "-f", file.to_str().expect("UTF-8")]);
    for _ in 0..2 {
        cluster.ok(&["deploy", "web"]);
    }
    // The node with the data was reported before the first instance served.
    let home = app(&cluster)["data"]["node"].as_u64().expect("a node");
    let others = cluster.others(home);
    eventually("the second instance has the data of the first", || {
        starts(&cluster, others[0]) == Some(2)
    });

    cluster.kill(home);
    let _again = cluster.replace(cluster.node(home), others[0]);
    eventually("the app is back with its data", || {
        starts(&cluster, others[0]) == Some(3)
    });
    let app = app(&cluster);
    assert!(app["data"]["node"].as_u64() > Some(3), "{app}");
    assert_eq!(app["data"]["node"], app["serving"]["active"]["node"]);
}

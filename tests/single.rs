//! Apps of which two instances never run at once, through deploys and killed nodes.

use crate::deployments::{Repository, Requests, get};
use crate::support::command::status_text;
use crate::support::engine::Engine;
use crate::support::{Cluster, eventually};
use serde_json::Value;

/// The node that an app serves on, if it does.
fn place(cluster: &Cluster, app: &str) -> Option<u64> {
    let app = cluster.cli(&["app", "get", app, "-o", "json"]);
    let app: Value = serde_json::from_slice(&app.stdout).ok()?;
    app["serving"]["active"]["node"].as_u64()
}

#[test]
fn two_instances_never_run_at_once() {
    let engine = Engine::start();
    engine.make_image("shop:1", "one");
    let host = engine.host();
    let cluster = Cluster::start_with(3, &[("DOCKER_HOST", &host)]);
    let cluster = cluster.restart_with(|text| text.replace("[apps]", "[apps]\nlost_after_s = 4"));
    let sources = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(sources.path());
    // An instance that is not alone fails.
    let lock = sources.path().join("lock");
    let run = format!("exec flock --nonblock {} python3 app.py", lock.display());
    let path = repository.path().to_str().expect("UTF-8");
    let build = ["--build", "cp source.txt version.txt"];
    let source = ["--repository", path, "--run", &run, "--route", "web.test"];
    cluster.ok(&[&["app", "set", "web", "--single"][..], &source, &build].concat());
    cluster.ok(&["deploy", "web"]);
    // Requests wait for the next instance.
    let requests = Requests::start(&cluster);
    repository.commit("two");
    cluster.ok(&["deploy", "web"]);
    cluster.ok(&["app", "restart", "web"]);
    eventually("requests go on", || requests.served() > 100);
    requests.none_failed();
    assert_eq!(get(&cluster.http, &cluster.nodes[0]).as_deref(), Ok("two"));
    let status = status_text(&cluster.cli(&["cluster", "status"]));
    assert!(!status.contains("web"), "{status}");

    // The killed node's instance ends on its own machine, and only then starts elsewhere.
    let first = place(&cluster, "web").expect("it serves");
    cluster.ok(&["app", "set", "shop", "--image", "shop:1", "--single"]);
    let on = format!("here={first}");
    cluster.ok(&["node", "label", &first.to_string(), &on]);
    cluster.ok(&["app", "set", "shop", "--image", "shop:1", "--single", "--on", &on]);
    cluster.ok(&["deploy", "shop"]);
    assert_eq!(place(&cluster, "shop"), Some(first));
    cluster.ok(&["app", "set", "shop", "--unset", "placement"]);
    let containers = || engine.docker(&["ps", "--quiet", "--filter", "name=-shop-"]);
    let container = containers();
    cluster.kill(first);
    eventually("its container ends", || !containers().contains(&container));
    for app in ["web", "shop"] {
        eventually("another node has it", || {
            place(&cluster, app).is_some_and(|node| node != first)
        });
    }
    let failures = cluster.ok(&["app", "failures", "web", "-o", "json"]);
    let failures: Value = serde_json::from_str(&failures).expect("JSON");
    assert_eq!(failures["items"], serde_json::json!([]));
}

//! Apps from a folder, without a repository.

use crate::deployments::{Repository, get};
use crate::support::alone::text;
use crate::support::{Cluster, eventually};
use serde_json::Value;
use std::fs;

/// The node that runs the app.
fn place(cluster: &Cluster) -> u64 {
    let app = cluster.ok(&["app", "get", "web", "-o", "json"]);
    let app: Value = serde_json::from_str(&app).expect("JSON");
    app["serving"]["active"]["node"].as_u64().expect("it runs")
}

/// The message of a failing deploy.
fn refused(cluster: &Cluster) -> String {
    let output = cluster.cli(&["deploy", "web"]);
    assert!(!output.status.success(), "it was deployed");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn is_served(cluster: &Cluster, version: &str) {
    for node in &cluster.nodes {
        eventually("the version is served", || {
            get(&cluster.http, node).is_ok_and(|text| text == version)
        });
    }
}

#[test]
fn a_folder_is_deployed_and_its_releases_keep_it() {
    let cluster = Cluster::start(3);
    let scratch = tempfile::tempdir().expect("a directory");
    let repository = Repository::create(scratch.path());
    let folder = text(repository.path());
    let declare = |archive: &str| {
        let build = "cp source.txt version.txt";
        cluster.ok(&[
            "app",
            "set",
            "web",
            "--archive",
            archive,
            "--build",
            build,
            "--run",
            "exec python3 app.py",
            "--health",
            "/",
            "--route",
            "web.test",
        ])
    };
    declare("apps/web.tar.gz");
    let refused = self::refused(&cluster);
    assert!(refused.contains("onward deploy APP --from DIR"), "{refused}");
    cluster.ok(&["deploy", "web", "--from", folder]);
    is_served(&cluster, "one");

    fs::write(repository.path().join("source.txt"), "two").expect("writable");
    cluster.ok(&["deploy", "web", "--from", folder]);
    is_served(&cluster, "two");
    cluster.ok(&["deploy", "web", "--from", folder]);
    let builds = cluster.ok(&["build", "list", "web", "-o", "json"]);
    let builds: Value = serde_json::from_str(&builds).expect("JSON");
    assert_eq!(builds["items"].as_array().map(Vec::len), Some(2), "{builds}");

    // A file that is not an archive is reported by name, and the running app is unaffected.
    let file = repository.path().join("source.txt");
    cluster.ok(&["file", "put", "apps/web.tar.gz", text(&file)]);
    let refused = self::refused(&cluster);
    assert!(refused.contains("not a valid tar archive"), "{refused}");
    is_served(&cluster, "two");

    // The first release moves to nodes that never had it, though its file is gone.
    cluster.ok(&["file", "remove", "apps/web.tar.gz", "--yes"]);
    cluster.ok(&["rollback", "web", "1"]);
    is_served(&cluster, "one");
    let first = place(&cluster);
    cluster.ok(&["node", "drain", &first.to_string()]);
    assert_ne!(place(&cluster), first);
    is_served(&cluster, "one");

    // With every node drained, the app has nowhere to go.
    let last = place(&cluster);
    for node in cluster.others(last) {
        cluster.ok(&["node", "drain", &node.id.to_string()]);
    }
    let refusal = cluster.refusal(&["node", "drain", &last.to_string(), "--wait", "1"]);
    assert!(
        refusal.contains("still running on it after 1 s (web)"),
        "{refusal}"
    );
}

//! Apps as people run them, day after day.

mod data;
mod directories;
mod failures;
mod figures;
mod health;
mod images;
mod limits;
mod neighbours;
mod operations;
mod ordinary;
mod private_names;
mod processes;
mod releases;
mod restores;
mod shop;
mod sites;
mod trash;

use crate::support::command::words;
use crate::support::{Cluster, Node, eventually};
use serde_json::Value;
use std::process::Output;

/// The source of `app.py`.
pub struct Source(tempfile::TempDir);

impl Source {
    pub fn new() -> Source {
        let source = Source(tempfile::tempdir().expect("a directory"));
        source.write("app.py", include_str!("app.py"));
        source.write("version", "one");
        source
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).expect("writable");
    }

    pub fn path(&self) -> &str {
        self.0.path().to_str().expect("UTF-8")
    }

    /// Deploys it, and returns all that the command said.
    pub fn deploy(&self, cluster: &Cluster, app: &str) -> String {
        told(cluster, &format!("deploy {app} --from {}", self.path()))
    }
}

/// The command that runs `app.py`, as a line of a declaration.
pub const RUN: &str = "run: exec python3 app.py";

/// Declares an app at `APP.test`, with these lines of YAML, and returns the manifest's path.
pub fn declare(cluster: &Cluster, app: &str, lines: &[&str]) -> String {
    let file = manifest(cluster, app, lines);
    cluster.ok(&["apply", "-f", &file]);
    file
}

pub fn manifest(cluster: &Cluster, app: &str, lines: &[&str]) -> String {
    let head =
        format!("kind: app\nname: {app}\nspec:\n  archive: {app}.tar.gz\n  routes: [{{host: {app}.test}}]");
    cluster.file(
        &format!("{app}.yaml"),
        &[&[head.as_str()], lines].concat().join("\n  "),
    )
}

/// Runs a command that has to succeed, and returns both of its outputs.
pub fn told(cluster: &Cluster, line: &str) -> String {
    let output = cluster.cli(&words(line));
    assert!(output.status.success(), "onward {line}: {}", both(&output));
    both(&output)
}

fn both(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

pub fn json(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_slice(&cluster.cli(&words(&format!("{line} -o json"))).stdout).unwrap_or_default()
}

/// What `APP.test` answers through a node, or why it does not. `place` is `APP/PATH`.
pub fn ask_through(cluster: &Cluster, node: &Node, place: &str) -> String {
    let (app, path) = place.split_once('/').unwrap_or((place, ""));
    let request = cluster.http.get(format!("http://{}/{path}", node.ingress));
    let answer = request.header("Host", format!("{app}.test")).send();
    answer
        .and_then(|answer| answer.text())
        .unwrap_or_else(|error| error.to_string())
}

pub fn ask(cluster: &Cluster, place: &str) -> String {
    ask_through(cluster, &cluster.nodes[0], place)
}

pub fn answers(cluster: &Cluster, place: &str, text: &str) {
    eventually(&format!("{place} answers {text}"), || ask(cluster, place) == text);
}

/// The instances of a process that serve.
pub fn copies(cluster: &Cluster, app: &str, process: &str) -> Vec<Value> {
    let mut all = json(cluster, &format!("app instances {app}"))["items"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    all.retain(|it| it["state"] == "active" && it["process"].as_str().unwrap_or("web") == process);
    all
}

/// The node that has the data of an app, once that is known.
pub fn home(cluster: &Cluster, app: &str) -> u64 {
    let node = || json(cluster, &format!("app get {app}"))["data"]["node"].as_u64();
    eventually("the data are found", || node().is_some());
    node().expect("a node")
}

pub fn alarms(cluster: &Cluster) -> String {
    both(&cluster.cli(&["cluster", "status"]))
}

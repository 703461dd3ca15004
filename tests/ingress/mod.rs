//! Ingress rules, with curl, through a server and through an agent.

mod access;
mod hosts;
mod ports;
mod responses;

use crate::running::{RUN, Source, declare};
use crate::support::command::{run, said};
use crate::support::{Cluster, ONWARD, eventually};
use std::process::Command;

/// Clients on loopback are trusted proxies unless a test says otherwise.
pub const STRANGER: &str = "127.0.0.9";

/// One server and one agent, which runs the app `shop` at `shop.test`.
pub fn shop(lines: &[&str]) -> (Cluster, Source) {
    let (cluster, source) = (Cluster::start_with_agents(1, 1), Source::new());
    source.write("app.py", include_str!("app.py"));
    std::fs::create_dir(format!("{}/static", source.path())).expect("writable");
    source.write("static/site.js", "// site");
    declare(
        &cluster,
        "shop",
        &[&[RUN, "volumes: {media: media}"], lines].concat(),
    );
    source.deploy(&cluster, "shop");
    (cluster, source)
}

pub fn ingresses(cluster: &Cluster) -> Vec<&str> {
    let servers = cluster.nodes.iter().map(|it| it.ingress.as_str());
    servers
        .chain(cluster.agents.iter().map(|it| it.ingress.as_str()))
        .collect()
}

/// The head and the body of the response for `HOST/PATH`.
pub fn curl(ingress: &str, place: &str, options: &[&str]) -> String {
    let output = Command::new("curl")
        .args([
            "--disable",
            "--silent",
            "--include",
            "--path-as-is",
            "--noproxy",
            "*",
            "--max-time",
            "60",
        ])
        .args([
            "--connect-to",
            &format!("::{ingress}"),
            &format!("http://{place}"),
        ])
        .args(options)
        .output();
    String::from_utf8_lossy(&output.expect("curl is installed").stdout).into_owned()
}

/// Waits until every ingress responds with all of `parts`. Use it after a change.
pub fn becomes(cluster: &Cluster, place: &str, options: &[&str], parts: &[&str]) {
    for ingress in ingresses(cluster) {
        eventually(&format!("{place} {options:?} has {parts:?} at {ingress}"), || {
            let response = curl(ingress, place, options);
            parts.iter().all(|part| response.contains(part))
        });
    }
}

/// Checks that every ingress responds with all of `parts` the first time, and with none of those that begin with `!`.
#[track_caller]
pub fn responds(cluster: &Cluster, place: &str, options: &[&str], parts: &[&str]) {
    for ingress in ingresses(cluster) {
        let response = curl(ingress, place, options);
        let matches = |part: &&str| {
            part.strip_prefix('!')
                .map_or(response.contains(part), |it| !response.contains(it))
        };
        assert!(
            parts.iter().all(matches),
            "{place} {options:?} at {ingress}, expected {parts:?}:\n{response}"
        );
    }
}

/// Runs a command with this input.
pub fn with_input(cluster: &Cluster, arguments: &[&str], input: &str) {
    let mut command = Command::new(ONWARD);
    said(&run(
        command.env("ONWARD_SERVER", cluster.servers()).args(arguments),
        input,
    ));
}

pub fn upload(cluster: &Cluster, path: &str, content: &str) {
    let options = ["--request", "PUT", "--data-binary", content];
    let response = curl(ingresses(cluster)[0], &format!("shop.test/{path}"), &options);
    assert!(response.contains("200 OK"), "{response}");
}

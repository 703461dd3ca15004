//! The console, in Chromium.

mod alarms;
mod apps;
mod browser;
mod class;
mod deploys;
mod ingress;
mod large;
mod members;
mod modules;
mod pages;
mod pictures;
mod reviews;
mod sso;
mod time;

use crate::support::{Cluster, Node};
use browser::Browser;
use serde_json::Value;

/// A browser at the console of a node, which is live.
pub fn console_of(node: &Node) -> Browser {
    let browser = Browser::start();
    browser.open(&node.http);
    browser.shows("Live at rev.");
    browser
}

/// Posts to the first node, and returns the revision.
fn post(cluster: &Cluster, route: &str, body: &Value) -> u64 {
    let answer = cluster
        .http
        .post(format!("{}/v1/{route}", cluster.nodes[0].http))
        .json(body)
        .send();
    let answer: Value = answer
        .and_then(reqwest::blocking::Response::json)
        .expect("an answer");
    assert_eq!(answer["code"], Value::Null, "{answer}");
    answer["revision"].as_u64().expect("a revision")
}

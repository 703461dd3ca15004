//! Node pools and `onward cloud`, against a simulator of EC2.

mod account;
mod hook;
mod pools;
mod proxy;
mod site;

use crate::support::agents::{self, OwnAgent};
use crate::support::command::{run, said};
use crate::support::{Cluster, eventually};
use serde_json::Value;
use std::process::Command;

/// Joins and starts an agent with the token and the URLs in a machine's user data. `site.sh` runs the whole script.
fn boot(cluster: &Cluster, name: &str, user_data: &str) -> OwnAgent {
    let (variables, _) = user_data
        .split_once("\nset -eu\n")
        .expect("the end of the assignments");
    let values = said(&run(
        &mut Command::new("sh"),
        &format!("{variables}\necho \"$token $*\" | sed 's/ /,/2g'"),
    ));
    let (token, urls) = values.trim().split_once(' ').expect("a token and URLs");
    let dir = cluster.agent_dir(name);
    said(&agents::join(&dir, urls, token));
    agents::run(&dir)
}

/// The pool `burst`; null if it does not exist or no server responds.
fn pool(cluster: &Cluster) -> Value {
    serde_json::from_slice(
        &cluster
            .cli(&["node", "pool", "get", "burst", "-o", "json"])
            .stdout,
    )
    .unwrap_or_default()
}

/// Waits until the pool's machines have these states, and returns the machines.
fn await_machines(cluster: &Cluster, states: &[&str]) -> Vec<Value> {
    let mut machines = None;
    eventually(&format!("the machines are {states:?}"), || {
        machines = pool(cluster)["machines"].as_array().cloned();
        machines
            .as_ref()
            .is_some_and(|machines| machines.iter().map(|it| &it["state"]).eq(states))
    });
    machines.expect("found above")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("text")
}

fn status(cluster: &Cluster) -> String {
    String::from_utf8_lossy(&cluster.cli(&["status"]).stdout).into_owned()
}

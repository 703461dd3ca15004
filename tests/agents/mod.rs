//! Apps on agents, with real processes on loopback.

mod failures;
mod features;
mod joining;
mod scale;

use crate::running::copies;
use crate::support::Cluster;
use crate::support::agents::Agent;

/// The nodes of an app's serving `web` replicas, in order.
fn nodes_of(cluster: &Cluster, app: &str) -> Vec<u64> {
    let mut nodes = Vec::from_iter(
        copies(cluster, app, "web")
            .iter()
            .filter_map(|it| it["node"].as_u64()),
    );
    nodes.sort_unstable();
    nodes
}

/// The body of a successful response from `APP.test` through an agent's ingress. `place` is `APP/PATH`.
fn get(cluster: &Cluster, agent: &Agent, place: &str) -> Option<String> {
    let (app, path) = place.split_once('/').unwrap_or((place, ""));
    let request = cluster.http.get(format!("http://{}/{path}", agent.ingress));
    let response = request.header("Host", format!("{app}.test")).send().ok()?;
    response.error_for_status().ok()?.text().ok()
}

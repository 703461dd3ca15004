//! A site with many agents.

use crate::running::json;
use crate::support::agents::{join, run};
use crate::support::{Cluster, eventually};
use std::time::Duration;

/// Two cores cannot run many more unoptimized agents beside other tests.
const AGENTS: usize = 100;
/// Twice the default of `apps.lost_after_s`.
const IDLE: Duration = Duration::from_secs(30);

fn ready_agents(cluster: &Cluster) -> usize {
    let list = json(cluster, "node list");
    let nodes = list["nodes"].as_array().expect("a list").iter();
    nodes
        .filter(|node| node["agent"]["state"] == "ready" && node["offer"].is_object())
        .count()
}

#[test]
#[ignore = "starts 100 processes and waits for half a minute"]
fn a_hundred_idle_agents_write_nothing() {
    let cluster = Cluster::start_with_keys(1);
    let dirs = Vec::from_iter((0..AGENTS).map(|number| cluster.agent_dir(&format!("agent-{number}"))));
    for dir in &dirs {
        let joined = join(dir, &cluster.nodes[0].http, &cluster.join_token(&[]));
        assert!(joined.status.success(), "{joined:?}");
    }
    let mut agents = Vec::new();
    for batch in dirs.chunks(25) {
        agents.extend(batch.iter().map(|dir| run(dir)));
        eventually("the agents are ready", || ready_agents(&cluster) == agents.len());
    }

    let applied = || {
        json(&cluster, "cluster status")["applied"]
            .as_u64()
            .expect("a revision")
    };
    let before = applied();
    std::thread::sleep(IDLE);
    assert_eq!((applied(), ready_agents(&cluster)), (before, AGENTS));
}

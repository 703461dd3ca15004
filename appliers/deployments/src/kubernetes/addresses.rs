//! The addresses of Onward's nodes, from which the network policies admit connections to pods.

use ipnet::IpNet;
use onward_node::Live;
use onward_node::applier::Pass;
use onward_statemachine::deployments::agents;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Addresses {
    current: Live<BTreeSet<IpNet>>,
    refreshed: Option<Instant>,
}

/// `None` if the host of this URL or `host:port` has a name that cannot be resolved.
async fn resolve(address: String) -> Option<Vec<IpNet>> {
    let uri: http::Uri = address.parse().ok()?;
    let host = uri.host()?.trim_matches(['[', ']']);
    let found = timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, 0)))
        .await
        .ok()?
        .ok()?;
    Some(found.map(|address| address.ip().into()).collect())
}

impl Addresses {
    pub(super) fn current(&self) -> Live<BTreeSet<IpNet>> {
        self.current.clone()
    }

    pub(super) async fn refresh(&mut self, pass: &Pass) {
        if self.refreshed.is_some_and(|at| at.elapsed() < REFRESH_INTERVAL) {
            return;
        }
        self.refreshed = Some(Instant::now());
        let (mut agents, clusters) =
            pass.read(|view| Ok((agents::list(view)?, agents::kubernetes::list(view)?)));
        agents.retain(|node, _| !clusters.contains_key(node));
        let of_agents = agents
            .into_values()
            .filter_map(|agent| Some(agent.registration?.address));
        let mut all = Vec::from_iter(pass.status.members.iter().map(|member| member.http_url.clone()));
        all.extend(of_agents);
        let resolved = futures::future::join_all(all.into_iter().map(resolve)).await;
        let mut addresses = BTreeSet::from_iter(resolved.iter().flatten().flatten().copied());
        // A DNS failure must not lock a node out.
        if resolved.contains(&None) {
            addresses.extend(self.current.get().iter());
        }
        if addresses != *self.current.get() {
            self.current.set(addresses);
        }
    }
}

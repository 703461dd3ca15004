//! Runs the apps of Kubernetes clusters. The leader hosts one runner for each cluster (docs/design/scheduling.md).

mod addresses;
mod host;
mod logins;

pub(crate) use host::Host;
pub(crate) use logins::Logins;

use addresses::Addresses;
use host::Hosted;
use onward_node::Live;
use onward_node::alarms::SiteAlarm;
use onward_node::applier::{Applier, Next, Pass, PassError, Reach, Scope};
use onward_runner::Runner;
use onward_statemachine::deployments::agents;
use onward_statemachine::deployments::agents::kubernetes::{self, KubernetesCluster};
use onward_statemachine::{Command, Fault, NodeId, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The runners that this server hosts, by their nodes.
pub type HostedRunners = Live<BTreeMap<NodeId, Arc<Runner>>>;

pub(crate) struct KubernetesClusters {
    host: Host,
    hosted: BTreeMap<NodeId, Hosted>,
    runners: HostedRunners,
    unreachable: Live<BTreeSet<NodeId>>,
    addresses: Addresses,
}

/// The clusters with their names, except those that have not been added again since a restore.
fn declared(view: &dyn View) -> Result<BTreeMap<NodeId, (String, KubernetesCluster)>, Fault> {
    let mut declared = BTreeMap::new();
    for (node, cluster) in kubernetes::list(view)? {
        if let Some(agent) = agents::get(view, node)?.filter(agents::Agent::is_ready) {
            declared.insert(node, (agent.name, cluster));
        }
    }
    Ok(declared)
}

impl KubernetesClusters {
    pub(crate) fn new(host: Host, runners: HostedRunners) -> Self {
        KubernetesClusters {
            host,
            hosted: BTreeMap::new(),
            runners,
            unreachable: Live::default(),
            addresses: Addresses::default(),
        }
    }

    /// The clusters that get no new work. They never count as lost, because their pods outlive their API servers.
    pub(crate) fn unreachable(&self) -> Live<BTreeSet<NodeId>> {
        self.unreachable.clone()
    }

    /// Starts or replaces the runner of a cluster, and returns why it cannot work.
    fn ensure(&mut self, node: NodeId, name: &str, cluster: &KubernetesCluster) -> Result<(), String> {
        let login = logins::stored(&self.host.context, name).map_err(|error| error.to_string())?;
        if !self
            .hosted
            .get(&node)
            .is_some_and(|hosted| hosted.has(cluster, &login))
        {
            self.hosted.remove(&node);
            let hosted = self.host.start(node, cluster, login, self.addresses.current())?;
            self.hosted.insert(node, hosted);
        }
        self.hosted[&node].driver.error().map_or(Ok(()), Err)
    }

    /// Logs changes, so that every server reports the same state.
    async fn record_reachability(
        &self,
        pass: &Pass,
        nodes: impl Iterator<Item = NodeId>,
    ) -> Result<(), PassError> {
        for node in nodes {
            let is_unreachable = self.unreachable.get().contains(&node);
            // A new runner has no error until its first request has failed.
            let is_known = is_unreachable || self.hosted[&node].driver.has_listed();
            let logged = pass.read(|view| agents::get(view, node));
            if is_known && logged.is_some_and(|agent| agent.is_unreachable != is_unreachable) {
                pass.propose(Command::Agents(agents::Command::SetUnreachable {
                    node,
                    is_unreachable,
                }))
                .await?;
            }
        }
        Ok(())
    }

    fn publish(&self) {
        let runners = self
            .hosted
            .iter()
            .map(|(node, hosted)| (*node, Arc::clone(&hosted.runner)));
        self.runners.set(runners.collect());
    }
}

impl Applier for KubernetesClusters {
    const NAME: &'static str = "kubernetes";
    const ACTOR: &'static str = crate::ACTOR;
    const SCOPE: Scope = Scope::Leader;
    const REACH: Reach = Reach::Outside;
    const INTERVAL: Duration = Duration::from_millis(500);

    async fn run_once(&mut self, pass: &Pass) -> Result<Next, PassError> {
        let declared = pass.read(declared);
        if !declared.is_empty() {
            self.addresses.refresh(pass).await;
        }
        for (node, hosted) in self.hosted.extract_if(.., |node, _| !declared.contains_key(node)) {
            drop(hosted);
            self.host.remove_files(node);
        }
        let mut alarms = BTreeMap::new();
        for (&node, (name, cluster)) in &declared {
            if let Err(error) = self.ensure(node, name, cluster) {
                alarms.insert(
                    node,
                    SiteAlarm::KubernetesUnavailable {
                        name: name.clone(),
                        error,
                    },
                );
            }
        }
        self.publish();
        self.unreachable.set(alarms.keys().copied().collect());
        pass.set_alarms(alarms.into_values());
        self.record_reachability(pass, declared.keys().copied()).await?;
        Ok(Next::new(match declared.len() {
            0 => "no clusters".to_owned(),
            1 => "running apps on 1 cluster".to_owned(),
            count => format!("running apps on {count} clusters"),
        }))
    }

    fn step_down(&mut self) {
        self.hosted.clear();
        self.publish();
        self.unreachable.set(BTreeSet::new());
    }
}

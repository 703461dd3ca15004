//! All apps and nodes, with totals per node that are updated app by app.

use crate::state::App;
use onward_statemachine::deployments::agents::{self, Agent};
use onward_statemachine::deployments::apps::{Name, Reserve};
use onward_statemachine::deployments::instances::Step;
use onward_statemachine::deployments::nodes::{self, Capacity, Exclusion, NodeProfile, Offer, Requirements};
use onward_statemachine::machines::registry::Selector;
use onward_statemachine::{Fault, NodeId, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All that the log desires. Cloning it copies no app and no node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Desired {
    pub(crate) feature_level: u32,
    pub(crate) nodes: Arc<Nodes>,
    apps: BTreeMap<Name, Arc<App>>,
    usage: BTreeMap<NodeId, Usage>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Nodes {
    /// Drained nodes, which are to run no apps.
    pub(crate) drained: BTreeSet<NodeId>,
    /// The nodes whose disk is nearly full, which get replicas last.
    pub(crate) full: BTreeSet<NodeId>,
    pub(crate) profiles: BTreeMap<NodeId, NodeProfile>,
    pub(crate) capacities: BTreeMap<NodeId, Capacity>,
    pub(crate) agents: Arc<BTreeMap<NodeId, Agent>>,
    /// The agents that are Kubernetes clusters.
    pub(crate) kubernetes: BTreeSet<NodeId>,
}

/// What the apps on one node add up to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Live instances, and rollouts that are about to place one.
    pub(crate) instances: usize,
    /// The sum of their memory limits.
    pub(crate) limits_mib: u64,
    pub(crate) reserved: Reserve,
    pub(crate) rollouts: usize,
    pub(crate) runs: usize,
}

impl Usage {
    pub(crate) fn add(&mut self, other: Usage) {
        self.instances += other.instances;
        self.limits_mib += other.limits_mib;
        self.reserved = self.reserved.plus(other.reserved);
        self.rollouts += other.rollouts;
        self.runs += other.runs;
    }

    fn subtract(&mut self, other: Usage) {
        self.instances -= other.instances;
        self.limits_mib -= other.limits_mib;
        self.reserved = self.reserved.minus(other.reserved);
        self.rollouts -= other.rollouts;
        self.runs -= other.runs;
    }
}

impl Nodes {
    pub(crate) fn read(view: &dyn View) -> Result<Self, Fault> {
        Ok(Nodes {
            drained: nodes::drained(view)?.into_keys().collect(),
            full: nodes::full(view)?,
            profiles: nodes::places(view)?,
            capacities: nodes::capacities(view)?,
            agents: Arc::new(agents::list(view)?),
            kubernetes: agents::kubernetes::list(view)?.into_keys().collect(),
        })
    }

    pub(crate) fn fit(
        &self,
        node: NodeId,
        needs: Requirements,
        selector: &Selector,
    ) -> Result<(), Exclusion> {
        let unknown = NodeProfile::default();
        let profile = self.profiles.get(&node).unwrap_or(&unknown);
        needs.fit(selector, profile, self.kubernetes.contains(&node))
    }

    pub(crate) fn is_outdated_for(&self, node: NodeId, app: &App) -> bool {
        let is_outdated = |node| self.agents.get(&node).is_some_and(Agent::is_outdated);
        // Such an agent deletes the files that a new volume should get, wherever the next replica starts.
        (app.needs_current_agent && is_outdated(node))
            || (app.needs_level_13_agent && self.agents.get(&node).is_some_and(Agent::predates_level_13))
            || (app.adds_volume && app.serving.active.iter().any(|it| is_outdated(it.node)))
    }

    pub(crate) fn offer(&self, node: NodeId) -> Option<Offer> {
        self.profiles.get(&node).and_then(|profile| profile.offer)
    }

    pub(crate) fn labels(&self, node: NodeId) -> &BTreeMap<String, String> {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        self.profiles.get(&node).map_or(&NONE, |profile| &profile.labels)
    }
}

impl Desired {
    pub(crate) fn apps(&self) -> &BTreeMap<Name, Arc<App>> {
        &self.apps
    }

    pub(crate) fn usage(&self) -> &BTreeMap<NodeId, Usage> {
        &self.usage
    }

    /// Replaces or removes an app, and returns what it was before.
    pub(crate) fn set(&mut self, name: &Name, app: Option<Arc<App>>) -> Option<Arc<App>> {
        for (node, usage) in app.iter().flat_map(|app| shares(app)) {
            self.usage.entry(node).or_default().add(usage);
        }
        let old = match app {
            Some(app) => self.apps.insert(name.clone(), app),
            None => self.apps.remove(name),
        };
        for (node, usage) in old.iter().flat_map(|app| shares(app)) {
            let total = self.usage.entry(node).or_default();
            total.subtract(usage);
            if *total == Usage::default() {
                self.usage.remove(&node);
            }
        }
        old
    }
}

/// What each instance, run and rollout of an app adds to its node.
fn shares(app: &App) -> impl Iterator<Item = (NodeId, Usage)> {
    let instances = app.live.iter().map(|(id, row)| {
        let usage = Usage {
            instances: 1,
            limits_mib: app.process(&row.process_name).memory_mib.into(),
            reserved: app.reserved_by(id.ordinal),
            ..Usage::default()
        };
        (row.node, usage)
    });
    let runs = app.runs.iter().map(|(_, node)| {
        (
            *node,
            Usage {
                runs: 1,
                ..Usage::default()
            },
        )
    });
    let rollout = app
        .rollout
        .as_ref()
        .filter(|(_, rollout)| rollout.step != Step::Draining)
        .and_then(|(_, rollout)| {
            let usage = Usage {
                instances: usize::from(rollout.instance.is_none()),
                reserved: app.promised().map(|(_, reserve)| reserve).unwrap_or_default(),
                rollouts: 1,
                ..Usage::default()
            };
            Some((rollout.node?, usage))
        });
    instances.chain(runs).chain(rollout)
}

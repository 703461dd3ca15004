//! Chooses the node for the next replica of an app.

use super::plan::Observed;
use crate::state::{App, Demand, Desired, Runtime};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::instances::{Instance, Kind, State};
use onward_statemachine::deployments::nodes::Offer;
use std::collections::BTreeMap;

impl Desired {
    /// Whether a node is one that the app may run on.
    fn suits(&self, app: &App, node: NodeId) -> bool {
        let runs = self.offer(node).is_none_or(|offer| match app.runtime {
            Runtime::Container => offer.containers,
            Runtime::Process => offer.processes,
            Runtime::Static | Runtime::Undetected => true,
        });
        runs && app.selector.matches_labels(&self.labels(node))
    }

    /// Whether a node may be given new work. An agent must first have reported what it can run.
    pub(super) fn takes_work(&self, observed: &Observed, node: NodeId) -> bool {
        observed.in_contact(node)
            && !observed.unresponsive.contains(&node)
            && !self.drained.contains(&node)
            && (self.offer(node).is_some() || !self.agents.contains_key(&node))
    }

    /// Whether a node is a server that is to run no apps.
    pub(super) fn is_spared(&self, observed: &Observed, node: NodeId) -> bool {
        observed.spares_servers && !self.agents.contains_key(&node)
    }

    pub(super) fn offer(&self, node: NodeId) -> Option<Offer> {
        self.profiles.get(&node).and_then(|place| place.offer)
    }

    /// Whether a node has the memory for one more copy of a process, if all copies use their limits.
    fn has_capacity(&self, process: &Demand, node: NodeId) -> bool {
        let Some(offer) = self.offer(node).filter(|_| process.memory_mib > 0) else {
            return true;
        };
        let promised = self.apps.values().flat_map(|app| {
            let here = app.live.iter().filter(|(_, row)| row.node == node);
            here.map(|(_, row)| u64::from(app.process(&row.process_name).memory_mib))
        });
        promised.sum::<u64>() + u64::from(process.memory_mib) <= u64::from(offer.memory_mib)
    }

    pub(super) fn labels(&self, node: NodeId) -> BTreeMap<String, String> {
        self.profiles
            .get(&node)
            .map(|place| place.labels.clone())
            .unwrap_or_default()
    }
}

/// The nodes that would take a copy of an app that had no data.
pub(super) fn candidates<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
    app: &'a App,
) -> impl Iterator<Item = NodeId> + 'a {
    let nodes = observed.contacts.keys().copied();
    nodes.filter(move |node| {
        desired.takes_work(observed, *node)
            && !desired.is_spared(observed, *node)
            && desired.suits(app, *node)
    })
}

/// The node for a rollout: the one that has the app's data, and no other; without data, the best of all.
pub(super) fn choose(desired: &Desired, observed: &Observed, app: &App) -> Option<NodeId> {
    match &app.data {
        Some(data) => Some(data.node).filter(|node| observed.in_contact(*node)),
        None => best(desired, observed, app),
    }
}

/// Where the app runs or was built, since its files are there; else the node with the fewest instances, this one first among
/// equals. Several copies of a process are spread: the node with the fewest of them comes first.
pub(super) fn best(desired: &Desired, observed: &Observed, app: &App) -> Option<NodeId> {
    let process = app.process(&app.next);
    let mut candidates = Vec::from_iter(candidates(desired, observed, app));
    // The source may have a Dockerfile. An app that already runs outside of containers stays where its runtime is.
    let has_containers = |node: &NodeId| desired.offer(*node).is_some_and(|offer| offer.containers);
    if app.runtime == Runtime::Undetected
        && app.serving.active.is_empty()
        && candidates.iter().any(has_containers)
    {
        candidates.retain(has_containers);
    }
    if process.replicas <= 1 && !process.every_node {
        let active = app.serving.copies_of(&process.name).chain(&app.serving.active);
        // A delegated build says nothing about where the app is to run.
        let built_on = app
            .built_on
            .filter(|node| app.delegation.is_none_or(|it| it.builder != *node));
        let mut near = active.map(|active| active.node).chain(built_on);
        if let Some(node) = near.find(|node| candidates.contains(node)) {
            return Some(node);
        }
    }
    // Instances from before a deploy will be stopped, so they do not count.
    let coming = app
        .rollout
        .as_ref()
        .filter(|(_, rollout)| !matches!(rollout.kind, Kind::Fill { .. } | Kind::Add { .. }));
    let stays = |row: &Instance| {
        row.state != State::Draining && coming.is_none_or(|(number, _)| row.rollout == *number)
    };
    let copies = |node: NodeId| {
        let here = app
            .live
            .iter()
            .filter(|(_, row)| row.node == node && row.process_name == process.name);
        here.filter(|(_, row)| stays(row)).count()
    };
    // Among nodes that are alike in the label, or all have none.
    let alike = |node: NodeId| {
        let Some(label) = app.spread.as_ref().filter(|_| !process.every_node) else {
            return 0;
        };
        let value = |node: NodeId| {
            desired
                .profiles
                .get(&node)
                .and_then(|place| place.labels.get(label))
        };
        let known = observed
            .contacts
            .keys()
            .filter(|other| value(**other) == value(node));
        known.map(|other| copies(*other)).sum()
    };
    let load = |node: NodeId| {
        let live = desired.apps.values().flat_map(|app| &app.live);
        let running = live.filter(|(_, instance)| instance.node == node).count();
        let rollouts = desired.apps.values().filter_map(|app| app.rollout.as_ref());
        running
            + rollouts
                .filter(|(_, rollout)| rollout.node == Some(node) && rollout.instance.is_none())
                .count()
    };
    candidates.into_iter().min_by_key(|node| {
        let is_full = !process.every_node && !desired.has_capacity(&process, *node);
        (
            is_full,
            alike(*node),
            copies(*node),
            load(*node),
            *node != observed.node,
            *node,
        )
    })
}

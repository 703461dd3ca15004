//! Chooses the node that builds for an agent that may not build.

use super::placement::Placer;
use crate::desired::Nodes;
use crate::state::App;
use onward_statemachine::NodeId;
use onward_statemachine::deployments::instances::Step;

fn may_build(nodes: &Nodes, node: NodeId) -> bool {
    nodes.agents.get(&node).is_none_or(|agent| agent.roles.builder)
}

/// Whether a builder must work on an app's rollout before `node` can. For an existing release, the node first tries its own
/// disk and the nodes that should have the build, so that replicas can be replaced while no builder is available.
pub(super) fn is_needed(nodes: &Nodes, app: &App, node: NodeId) -> bool {
    let Some((number, rollout)) = &app.rollout else {
        return false;
    };
    let is_built = app.delegation.is_some_and(|it| it.is_fresh(*number, rollout));
    !may_build(nodes, node) && !is_built && (rollout.release.is_none() || rollout.failures > 0)
}

/// Whether the rollout's node has failed to get the build.
pub(super) fn is_stuck(nodes: &Nodes, app: &App, node: NodeId) -> bool {
    let is_fetching = app
        .rollout
        .as_ref()
        .is_some_and(|(_, rollout)| rollout.step == Step::Fetching);
    is_fetching && is_needed(nodes, app, node)
}

/// The builder for `target`: one with the same drivers if possible, an agent rather than a server, and then the least busy.
pub(super) fn choose(placer: &Placer<'_>, app: &App, target: NodeId) -> Option<NodeId> {
    let Placer { nodes, observed, .. } = *placer;
    let has_builders = nodes.agents.values().any(|agent| agent.roles.builder);
    let is_server = |node: NodeId| !nodes.agents.contains_key(&node);
    let drivers = |node: NodeId| nodes.offer(node).map(|offer| (offer.containers, offer.processes));
    observed
        .contacts
        .keys()
        .copied()
        .filter(|node| may_build(nodes, *node) && placer.takes_work(*node).is_ok())
        .filter(|node| !nodes.is_outdated_for(*node, app))
        .filter(|node| !(is_server(*node) && observed.spares_servers && has_builders))
        .min_by_key(|node| {
            let builds_images = drivers(*node).is_some_and(|(containers, _)| containers);
            (
                nodes.kubernetes.contains(&target) && !builds_images,
                drivers(*node) != drivers(target),
                is_server(*node),
                placer.usage(*node).rollouts,
                *node,
            )
        })
}

//! Chooses the node that builds for an agent that may not build.

use super::plan::Observed;
use crate::state::{App, Desired};
use onward_statemachine::NodeId;
use onward_statemachine::deployments::instances::Step;

fn may_build(desired: &Desired, node: NodeId) -> bool {
    desired.agents.get(&node).is_none_or(|agent| agent.roles.builder)
}

/// Whether a builder must work on an app's rollout before `node` can. For an existing release, the node first tries its own
/// disk and the nodes that should have the build, so that replicas can be replaced while no builder is available.
pub(super) fn is_needed(desired: &Desired, app: &App, node: NodeId) -> bool {
    let Some((number, rollout)) = &app.rollout else {
        return false;
    };
    let is_built = app.delegation.is_some_and(|it| it.is_fresh(*number, rollout));
    !may_build(desired, node) && !is_built && (rollout.release.is_none() || rollout.failures > 0)
}

/// Whether the rollout's node has failed to get the build.
pub(super) fn is_stuck(desired: &Desired, app: &App, node: NodeId) -> bool {
    let is_fetching = app
        .rollout
        .as_ref()
        .is_some_and(|(_, rollout)| rollout.step == Step::Fetching);
    is_fetching && is_needed(desired, app, node)
}

/// The builder for `target`: one with the same drivers if possible, an agent rather than a server, and then the least busy.
pub(super) fn choose(desired: &Desired, observed: &Observed, target: NodeId) -> Option<NodeId> {
    let has_builders = desired.agents.values().any(|agent| agent.roles.builder);
    let is_server = |node: NodeId| !desired.agents.contains_key(&node);
    let drivers = |node: NodeId| {
        desired
            .offer(node)
            .map(|offer| (offer.containers, offer.processes))
    };
    let load = |node: NodeId| {
        let rollouts = desired.apps.values().filter_map(|app| app.rollout.as_ref());
        rollouts.filter(|(_, rollout)| rollout.node == Some(node)).count()
    };
    observed
        .contacts
        .keys()
        .copied()
        .filter(|node| may_build(desired, *node) && desired.takes_work(observed, *node))
        .filter(|node| !(is_server(*node) && observed.spares_servers && has_builders))
        .min_by_key(|node| {
            (
                drivers(*node) != drivers(target),
                is_server(*node),
                load(*node),
                *node,
            )
        })
}

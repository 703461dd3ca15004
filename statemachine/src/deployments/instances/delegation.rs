//! Builds that a builder runs for a node that may not build.
//!
//! The rollout is first assigned to the builder, which fetches and builds, and then hands the rollout back to the scheduler.
//! The next node copies the result from the builder. Release commands therefore run where the app's data is, and a builder needs
//! no runtime secrets.

use super::command::{Fence, Refusal, refuse};
use super::types::*;
use super::{Event, report};
use crate::core::{Accepted, Decision, Fault, NodeId, Table, View};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};

/// The last delegated build of an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    pub rollout: RolloutNumber,
    pub builder: NodeId,
    /// How often the rollout had failed when the builder handed it back; `None` until then.
    pub done_after_failures: Option<u32>,
}

impl Delegation {
    /// Whether the rollout's node is only to build.
    pub fn is_running(&self, number: RolloutNumber, rollout: &Rollout) -> bool {
        self.rollout == number && rollout.node == Some(self.builder) && self.done_after_failures.is_none()
    }

    /// Whether the builder has finished since the rollout last failed.
    pub fn is_fresh(&self, number: RolloutNumber, rollout: &Rollout) -> bool {
        self.rollout == number && self.done_after_failures == Some(rollout.failures)
    }
}

pub(super) const DELEGATIONS: Table<Name, Delegation> =
    Table::new(keys::DELEGATED_BUILDS, "delegated builds");

pub fn delegation(view: &dyn View, app: &Name) -> Result<Option<Delegation>, Fault> {
    DELEGATIONS.get(view, app)
}

pub(super) fn delegate(
    view: &dyn View,
    app: &Name,
    rollout: RolloutNumber,
    builder: NodeId,
    instead_of: Option<NodeId>,
) -> Decision<Event, Refusal, Reply> {
    let mut accepted = report::assign(view, app, rollout, builder, instead_of)?;
    if !accepted.events.is_empty() {
        let app = app.clone();
        accepted.events.push(Event::Delegated {
            app,
            rollout,
            builder,
        });
    }
    Ok(accepted)
}

pub(super) fn hand_back(view: &dyn View, fence: &Fence) -> Decision<Event, Refusal, Reply> {
    let row = report::fenced(view, fence)?;
    let (app, rollout) = (fence.app.clone(), fence.rollout);
    let is_delegated = delegation(view, &app)?.is_some_and(|it| it.is_running(rollout, &row));
    if !is_delegated || !matches!(row.step, Step::Fetching | Step::Building) {
        let step = row.step;
        return refuse(Refusal::OutOfPlace { app, rollout, step });
    }
    Ok(Accepted::event(Event::HandedBack { app, rollout }))
}

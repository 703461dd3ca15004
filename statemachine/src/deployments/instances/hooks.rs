//! Records which rollouts the site's post-deploy hook has run for, so that a new leader continues where the last one stopped.

use super::command::Refusal;
use super::types::*;
use super::{Event, report};
use crate::core::{Accepted, Decision, Fault, Table, View};
use crate::deployments::apps::Name;
use crate::keys;
use serde::{Deserialize, Serialize};

/// The last run of the post-deploy hook for an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookRun {
    pub rollout: RolloutNumber,
    pub failure: Option<String>,
}

pub(super) const HOOK_RUNS: Table<Name, HookRun> = Table::new(keys::POST_DEPLOY_HOOKS, "post-deploy hooks");

pub fn last_hook_run(view: &dyn View, app: &Name) -> Result<HookRun, Fault> {
    Ok(HOOK_RUNS.get(view, app)?.unwrap_or_default())
}

pub(super) fn report(
    view: &dyn View,
    app: &Name,
    rollout: RolloutNumber,
    failure: Option<&str>,
) -> Decision<Event, Refusal, Reply> {
    report::existing(view, app, rollout)?;
    if last_hook_run(view, app)?.rollout >= rollout {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::HookRan {
        app: app.clone(),
        rollout,
        failure: failure.map(|reason| bounded(reason, REASON_BYTES_MAX)),
    }))
}

//! The state of an app for display. The CLI and the console both show it, so that they never disagree.

use crate::wire::latest::apps::{App, AppState};
use onward_statemachine::deployments::addons;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{self, Serving, Trouble};
use onward_statemachine::wording::reword_reason;
use onward_statemachine::{Fault, View};

/// Fills in `state` and `id`, which the client of the first release would reject.
pub(super) fn with_state(mut app: App, view: &dyn View) -> Result<App, Fault> {
    let name = Name(app.name.clone());
    let serving = instances::serving(view, &name)?.unwrap_or_default();
    let earlier = serving
        .good
        .iter()
        .rev()
        .filter(|good| Some(**good) < serving.release);
    app.id = onward_statemachine::deployments::apps::get(view, &name)?.map(|row| row.id(&name).to_string());
    let (text, severity) = app.condition();
    app.state = Some(AppState {
        text,
        severity,
        reason: reason(view, &name, &serving)?.as_deref().map(reword_reason),
        rollback_targets: earlier.map(|release| release.0).collect(),
        addon_of: addons::served_by(view, &name)?.map(|addon| addon.app.0),
    });
    Ok(app)
}

fn reason(view: &dyn View, name: &Name, serving: &Serving) -> Result<Option<String>, Fault> {
    let Some(app) = onward_statemachine::deployments::apps::get(view, name)? else {
        return Ok(None);
    };
    Ok(match instances::trouble(view, name, &app, serving)? {
        None => None,
        Some(Trouble::Pending { reason }) => Some(reason),
        Some(Trouble::NodeLost { node }) => Some(format!("agent {node} is lost or removed")),
        Some(Trouble::NeverServed { rollout } | Trouble::DeployFailed { rollout }) => {
            instances::rollout(view, name, rollout)?.and_then(|rollout| rollout.reason)
        }
        Some(Trouble::Down { .. }) if let Some(reason) = instances::pending(view, name)? => Some(reason),
        // It was stopped and started again, or lost its node: an old failure is not the cause.
        Some(Trouble::Down { crashes: 0 }) => match serving.rollout {
            Some(rollout) => instances::rollout(view, name, rollout)?.and_then(|rollout| rollout.reason),
            None => None,
        },
        Some(_) => {
            let mut failures = instances::failures(view, name, None, 1)?.items;
            failures.pop().map(|(_, failure)| failure.reason)
        }
    })
}

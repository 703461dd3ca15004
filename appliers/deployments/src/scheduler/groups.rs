//! Makes the apps of a group wait for its data directory and for each other.

use super::plan::Planner;
use crate::state::App;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{Code, Command, Kind, Step};

/// Whether nothing of a running app may be placed now.
pub(super) fn holds_back(planner: &mut Planner<'_>, name: &Name, app: &App) -> bool {
    if let Some(group) = app.group.as_ref().filter(|group| group.home.is_none()) {
        if !group.is_rolling_out && (app.rollout.is_some() || app.serving.release.is_some()) {
            planner.pending.push(format!(
                "its group has no node yet; run `onward deploy {}`",
                group.name
            ));
        }
        return true;
    }
    // Its data was given up. A deploy creates a new directory, and runs the one-off services on it.
    // A rollback would wait forever for services that have no node.
    let is_rolling_back = app
        .rollout
        .as_ref()
        .is_some_and(|(_, it)| !matches!(it.kind, Kind::Deploy { .. }));
    if app
        .services
        .as_ref()
        .is_some_and(|it| it.are_deployed || is_rolling_back)
        && app.home().is_none()
        && app.backups.restoring.is_none()
    {
        planner.push_instances(
            name,
            Command::Release {
                app: name.clone(),
                code: Code::Present,
            },
        );
        return true;
    }
    // A deploy builds first, and then waits on its node.
    let queued = app
        .rollout
        .as_ref()
        .filter(|(_, it)| it.step == Step::Queued && it.release.is_some());
    let Some(((rollout, _), obstacle)) = queued.zip(app.obstacle.as_ref()) else {
        return false;
    };
    if let Some(reason) = obstacle.failure() {
        planner.push_instances(
            name,
            Command::Abandon {
                app: name.clone(),
                rollout: *rollout,
                reason,
            },
        );
    }
    true
}

//! Rollouts of apps, and the instances that they run.

pub(crate) mod convert;
pub(super) mod plan;
mod routes;

use crate::convert::{ConvertFrom, shown};
use crate::deployments::PARTS_MAX;
use crate::server::access::Kind;
use crate::server::app::App;
use crate::server::problem::{Problem, codes};
use crate::server::request::Fresh;
use crate::subjects::{HistoryObject, InstanceOf, RolloutOf, Subject};
use crate::wire::rollouts::{Instance, Queued};
use convert::wire_rollout;
use onward_access::AuthorizedView;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::{self, InstanceCursor, Ordinal, RolloutNumber};
use onward_statemachine::deployments::releases;
use onward_statemachine::{Command, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(instances::Refusal {
    /// The app does not exist.
    AppNotFound => 404 "rollout_app_not_found",
    /// The app is stopped or being deleted.
    AppStopped => 409 "rollout_app_stopped",
    /// The app has not been stopped or deleted.
    AppRunning => 409 "rollout_app_running",
    /// The ref to deploy is invalid.
    Reference => 400 "rollout_reference",
    /// The release does not exist.
    ReleaseNotFound => 404 "rollout_release_not_found",
    /// The app has no earlier successful release to roll back to.
    NoEarlierRelease => 409 "rollout_no_earlier_release",
    /// The app has no release to run.
    NoRelease => 409 "rollout_no_release",
    /// A route of the release now belongs to another app.
    RouteTaken => 409 "rollout_route_taken",
    /// Another rollout of the app is in progress.
    Busy => 409 "rollout_busy",
    /// The instance to replace is not active.
    NotActive => 409 "rollout_not_active",
    /// The rollout does not exist.
    NotFound => 404 "rollout_not_found",
    /// A progress report for the rollout is outdated.
    Stale => 409 "rollout_stale",
    /// A reported result does not apply to the rollout's current step.
    OutOfPlace => 409 "rollout_out_of_place",
    /// The app instance does not exist.
    InstanceNotFound => 404 "rollout_instance_not_found",
    /// An active instance cannot be marked as lost.
    StillActive => 409 "rollout_still_active",
    /// An app's rollouts cannot be removed until the app is deleted and has no instances.
    Kept => 409 "rollout_kept",
    /// The app has no rollout to cancel.
    NothingUnderWay => 409 "rollout_nothing_under_way",
    /// The rollout is already live and cannot be canceled.
    ServesAlready => 409 "rollout_serves_already",
    /// The rollout restarts an app that is down, and cannot be canceled.
    Restarts => 409 "rollout_restarts",
    /// No node meets the app's requirements.
    NoPlace => 409 "rollout_no_place",
    /// A build cannot be shared between a container app and an app without a container.
    Unlike => 409 "rollout_unlike",
});

/// A command's reply, as its own route would return it.
pub(crate) fn reply(instances::Reply::Rollout(number): &instances::Reply) -> Value {
    shown(&Queued { rollout: number.0 })
}

/// Names the serving instance in each restart, so that a restart requested twice is done once. Returns whether the
/// batch has a restart.
pub(crate) async fn name_replaced(app: &App, batch: &mut Command) -> Result<bool, Problem> {
    let Command::Batch(commands) = batch else {
        return Ok(false);
    };
    let mut restarts = Vec::new();
    for command in commands {
        if let Command::Instances(instances::Command::Restart { app, replaces, .. }) = command {
            restarts.push((app, replaces));
        }
    }
    if restarts.is_empty() {
        return Ok(false);
    }
    let name = |view: &AuthorizedView<'_>| {
        for (app, replaces) in restarts {
            *replaces = active(view, app)?;
        }
        Ok(())
    };
    app.read(Fresh::default(), name).await?;
    Ok(true)
}

/// The instance of an app that serves.
fn active(view: &dyn View, app: &Name) -> Result<Option<Ordinal>, Fault> {
    let serving = instances::serving(view, app)?;
    Ok(serving.and_then(|serving| Some(serving.active.first()?.ordinal)))
}

impl HistoryObject for RolloutOf {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rollout/{}/{}", self.0, self.1)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::App, self.0.0.as_bytes().into())
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let (app, number) = (&self.0, RolloutNumber(self.1));
        Ok(instances::rollout(view, app, number)?.map(|row| shown(&wire_rollout(app, number, row))))
    }
}

impl HistoryObject for InstanceOf {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "instance/{}/{}/{}", self.0, self.1, self.2)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::App, self.0.0.as_bytes().into())
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        let key: InstanceCursor = (self.0.clone(), releases::Number(self.1), Ordinal(self.2));
        let row = instances::instance(view, &key.0, key.1, key.2)?;
        Ok(row.map(|row| shown(&Instance::convert_from((key, row)))))
    }
}

/// Finds the rollouts and instances of an app.
pub(crate) fn find(view: &dyn View, app: &Name, found: &mut BTreeSet<Subject>) -> Result<(), Fault> {
    let rollouts = instances::rollouts(view, app, None, PARTS_MAX)?.items;
    let numbers = rollouts.into_iter().map(|(number, _)| number.0);
    found.extend(numbers.map(|number| Subject::Rollout(RolloutOf(app.clone(), number))));
    let instances = instances::instances(view, Some(app), None, PARTS_MAX)?.items;
    found.extend(
        instances
            .into_iter()
            .map(|((app, release, ordinal), _)| Subject::Instance(InstanceOf(app, release.0, ordinal.0))),
    );
    Ok(())
}

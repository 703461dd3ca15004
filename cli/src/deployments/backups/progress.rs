//! Waits for the work on an app's data, also on servers that have no operations.

use super::LOOK_EVERY;
use crate::deployments::operation;
use crate::deployments::reason::with_quoted;
use crate::shell::{Failure, Result, Session, printable};
use onward_api_client::client::Consistency;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_data::{Backups, RestoreStep};
use onward_api_client::wire::operations::Receipt;
use std::time::{Duration, Instant};

/// How long one step lasts before the command prints a hint about the delay.
const HINT_AFTER: Duration = Duration::from_secs(30);

/// The step in progress.
pub(super) fn step(backups: &Backups) -> Option<String> {
    let Some(restoring) = &backups.restoring else {
        return backups.backing_up.then(|| "backup in progress".to_owned());
    };
    Some(match (restoring.backup, restoring.node) {
        _ if restoring.step == Some(RestoreStep::Reverting) => "returning to the previous data".to_owned(),
        _ if restoring.step == Some(RestoreStep::Switching) => "switching data directories".to_owned(),
        (_, Some(node)) if restoring.loaded => format!("starting the app on node {node}"),
        (Some(backup), _) if restoring.step == Some(RestoreStep::Loading) => {
            format!("loading backup {backup}")
        }
        _ if restoring.step == Some(RestoreStep::Loading) => "loading the dump".to_owned(),
        (_, None) if restoring.step == Some(RestoreStep::Saving) => "backing up the present data".to_owned(),
        (None, _) => "stopping the app and copying its data".to_owned(),
        (_, None) => "stopping the app and selecting a node".to_owned(),
        (Some(backup), Some(node)) => {
            format!("restoring backup {backup} on node {node} once the app has stopped")
        }
    })
}

/// Waits for a request, and fails unless it succeeds. After a backup, the result begins with that one.
pub(super) async fn follow(
    session: &mut Session<'_>,
    app: &str,
    requested: &Stamped<Receipt>,
) -> Result<Stamped<Backups>> {
    if let Some(id) = requested.value.operation {
        let ended = operation::follow(session, id, requested.revision, None).await?;
        operation::check(&ended.value)?;
        let client = session
            .client
            .clone()
            .with_consistency(Consistency::AtLeast(ended.revision));
        let mut found = client.app_backups(app).await?;
        if ended.value.kind == "backup" {
            found
                .value
                .backups
                .retain(|it| Some(it.backup) <= ended.value.backup);
        }
        return Ok(found);
    }
    // Below feature level 13, all requests share one result.
    let found = wait(session, app, requested.revision).await?;
    match &found.value.failure {
        Some(failure) => Err(Failure::Refused(format!(
            "the requested operation on the data of app `{app}` did not succeed: {}",
            with_quoted(failure)
        ))),
        None => Ok(found),
    }
}

/// Prints each step until nothing is in progress on the app's data.
pub(in crate::deployments) async fn wait(
    session: &mut Session<'_>,
    app: &str,
    asked: u64,
) -> Result<Stamped<Backups>> {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(asked));
    let mut said = None;
    let mut hint_at = None;
    loop {
        let found = client.app_backups(app).await?;
        let Some(step) = step(&found.value) else {
            return Ok(found);
        };
        if said.as_ref() != Some(&step) {
            session.output.step(&format!("{app}: {step}"));
            said = Some(step);
            hint_at = Some(Instant::now() + HINT_AFTER);
        } else if hint_at.take_if(|at| *at < Instant::now()).is_some() {
            session.output.message(&format!("{app}: {step}; still waiting. If a node is down, this continues once it returns or counts as lost: see `onward alarm list`"));
        }
        if found
            .value
            .restoring
            .is_some_and(|restoring| restoring.loaded && restoring.step.is_none())
            && let Some(number) = client.app_get(app).await?.value.serving.rollout
            && let Some(reason) = client.rollout_get(app, number).await?.value.reason
        {
            return Err(Failure::Unknown(format!(
                "the data was restored, but app `{app}` failed to start: {}; Onward will retry",
                printable(&reason)
            )));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

//! `onward addon rotate-password`.

use super::lifecycle::{Waiting, follow_rollout, rollout_after, settle};
use super::{POLL_INTERVAL, Target};
use crate::deployments::reason::with_quoted;
use crate::shell::{Failure, Result, Session, printable};
use clap::Args;
use onward_api_client::client::{Client, Consistency};
use onward_api_client::wire::{Nothing, Stamped};
use std::time::{Duration, Instant};

/// Arguments of `addon rotate-password`.
#[derive(Debug, Args)]
pub struct Rotate {
    #[command(flatten)]
    target: Target,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
}

pub(super) async fn rotate(session: &mut Session<'_>, Rotate { target, yes, waiting }: Rotate) -> Result {
    let Target { app, kind } = &target;
    super::refuse_if_stuck(&target, &target.get(&session.client).await?)?;
    session.output.confirm(
        &format!("change the password of {target}, which interrupts the app's connections"),
        yes,
    )?;
    let requested = session.client.addon_rotate_password(app, kind).await?;
    follow(session, &target, requested, &waiting).await
}

/// Waits for a new password, and for the rollouts that give it to the apps.
pub(super) async fn follow(
    session: &mut Session<'_>,
    target: &Target,
    requested: Stamped<Nothing>,
    waiting: &Waiting,
) -> Result {
    let Target { app, kind } = target;
    if waiting.no_wait {
        return session.output.done(&requested, |it| {
            format!("{target}: new password requested at revision {}", it.revision)
        });
    }
    let Some(addon) = settle(session, target, requested.revision, waiting.wait).await? else {
        return Err(Failure::Refused(format!("{target} was removed meanwhile")));
    };
    if let Some(reason) = &addon.value.failure {
        return Err(Failure::Refused(format!(
            "cannot change the password of {target}: {}\nretry with `onward addon add {app} {kind}`",
            with_quoted(reason)
        )));
    }
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(addon.revision));
    let name = format!("{}/{kind}", addon.value.app);
    let credentials = client.credential_list().await?.value.items;
    let password = credentials
        .iter()
        .find(|it| it.kind == "addon_password" && it.name == name);
    if password.and_then(|it| it.changed) < Some(requested.revision) {
        return Err(Failure::Refused(format!(
            "{target} keeps its password, because its hook does not implement `rotate`; export its data, remove and add it, \
             and import the data"
        )));
    }
    let changed = format!("{target} has a new password");
    let mut failures = Vec::new();
    for other in addon.value.shared_with.keys() {
        let failure = rollout_failure(&client, other, requested.revision, waiting.wait).await;
        let failure = failure.unwrap_or_else(|error| Some(error.to_string()));
        failures.extend(failure.map(|why| {
            format!(
                "app {} may still have the old one: {}",
                printable(other),
                with_quoted(&why)
            )
        }));
    }
    // An add-on outlives its app.
    let rollout = match client.app_get(app).await {
        Err(error) if error.is_not_found() => None,
        _ => rollout_after(&client, app, requested.revision).await?,
    };
    match rollout {
        Some(rollout) => follow_rollout(session, (app, rollout), addon.revision, &changed, waiting).await?,
        None => session.output.done(&addon, |_| changed.clone())?,
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "{changed}, but {}\n`onward app restart` gives an app the new password",
        failures.join("\n")
    )))
}

/// Why the rollout that followed `revision` has not succeeded, if there was one.
async fn rollout_failure(
    client: &Client,
    app: &str,
    revision: u64,
    timeout: Duration,
) -> Result<Option<String>> {
    let Some(number) = rollout_after(client, app, revision).await? else {
        return Ok(None);
    };
    let started = Instant::now();
    while started.elapsed() < timeout {
        let rollout = client.rollout_get(app, number).await?.value;
        if rollout.ended {
            return Ok((rollout.step != "done").then(|| rollout.reason.unwrap_or(rollout.step)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(Some(format!("rollout {number} has not finished yet")))
}

//! `onward addon rotate-password`.

use super::Target;
use super::lifecycle::{Waiting, follow_rollout, rollout_after, settle};
use crate::deployments::reason::with_quoted;
use crate::shell::{Failure, Result, Session};
use clap::Args;
use onward_api_client::client::Consistency;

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
    if waiting.no_wait {
        return session.output.done(&requested, |it| {
            format!("{target}: new password requested at revision {}", it.revision)
        });
    }
    let Some(addon) = settle(session, &target, requested.revision, waiting.wait).await? else {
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
    let Some(rollout) = rollout_after(&client, app, requested.revision).await? else {
        return session.output.done(&addon, |_| changed);
    };
    follow_rollout(session, (app, rollout), addon.revision, &changed, &waiting).await
}

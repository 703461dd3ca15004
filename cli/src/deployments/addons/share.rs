//! `onward addon share`.

use super::lifecycle::{Waiting, follow_rollout, rollout_after};
use super::{Target, password};
use crate::shell::{Failure, Result, Session, printable};
use clap::Args;
use onward_api_client::client::Consistency;
use onward_api_client::wire::addons::{Addon, AddonAccess, ShareAddon};

/// Arguments of `addon share`.
#[derive(Debug, Args)]
pub struct Share {
    #[command(flatten)]
    target: Target,
    /// The app that is to use the add-on
    other_app: String,
    /// Give it only the read-only user of a managed PostgreSQL server
    #[arg(long)]
    read_only: bool,
    /// End its access, which changes the add-on's password
    #[arg(long, conflicts_with = "read_only")]
    revoke: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
}

pub(super) async fn share(session: &mut Session<'_>, arguments: Share) -> Result {
    let Share {
        target,
        other_app,
        read_only,
        revoke,
        yes,
        waiting,
    } = arguments;
    let Target { app, kind } = &target;
    let before = target.get(&session.client).await?.shared_with;
    let other = printable(&other_app);
    if before
        .get(&other_app)
        .is_some_and(|it| revoke || (read_only && *it == AddonAccess::ReadWrite))
    {
        let what = format!(
            "{} the access of app {other}, which changes the password of {target} and interrupts all connections",
            if revoke { "end" } else { "reduce" }
        );
        session.output.confirm(&what, yes)?;
    }
    let mut request = ShareAddon::default();
    request.app.clone_from(&other_app);
    request.access = (!revoke).then_some(if read_only {
        AddonAccess::ReadOnly
    } else {
        AddonAccess::ReadWrite
    });
    let done = session.client.addon_share(app, kind, &request).await?;
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(done.revision));
    let after = target.get(&client).await?.shared_with;
    let message = match request.access {
        None if before == after => {
            return Err(Failure::Refused(format!(
                "{target} is not shared with app {other}; see `onward addon list {app} -o wide`"
            )));
        }
        None => format!("app {other} has no access to {target}"),
        Some(AddonAccess::ReadOnly) => format!("app {other} can only read {target}"),
        Some(AddonAccess::ReadWrite) => format!("app {other} can read and write {target}"),
    };
    let is_reduced = |(app, access)| {
        after
            .get(app)
            .is_none_or(|it| it != access && *it == AddonAccess::ReadOnly)
    };
    if before.iter().any(is_reduced) {
        session
            .output
            .message(&format!("{message} once the password has changed"));
        return password::follow(session, &target, done, &waiting).await;
    }
    let rollout = rollout_after(&client, &other_app, done.revision - 1).await?;
    match rollout.filter(|_| !waiting.no_wait) {
        Some(rollout) => {
            follow_rollout(session, (&other_app, rollout), done.revision, &message, &waiting).await
        }
        None => session.output.done(&done, |_| message.clone()),
    }
}

/// Describes the shares that end because `lapses(owner, other_app)`. There are none if the request fails.
pub(crate) async fn lapsing_shares(
    session: &Session<'_>,
    lapses: impl Fn(&str, &str) -> bool,
) -> Vec<String> {
    let listed = session.client.addon_list(None).await;
    let mut shares = Vec::new();
    for addon in listed.map(|it| it.value.addons).unwrap_or_default() {
        let others = addon.shared_with.keys().filter(|it| lapses(&addon.app, it));
        shares.extend(others.map(|other| {
            let share = format!(
                "app {other} loses its access to add-on {} of app {}",
                addon.addon, addon.app
            );
            format!("{}, which gets a new password and restarts", printable(&share))
        }));
    }
    shares
}

/// The other apps that use an add-on, if any do.
pub(super) fn users(addon: &Addon) -> Option<String> {
    let describe = |(app, access): (&String, &AddonAccess)| match access {
        AddonAccess::ReadOnly => format!("{} (read-only)", printable(app)),
        AddonAccess::ReadWrite => printable(app).to_string(),
    };
    let apps = Vec::from_iter(addon.shared_with.iter().map(describe));
    (!apps.is_empty()).then(|| apps.join(", "))
}

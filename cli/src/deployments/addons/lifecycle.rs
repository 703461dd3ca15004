//! `onward addon add`, `set` and `remove`.

use super::options::{OptionFlags, describe};
use super::{POLL_INTERVAL, Target};
use crate::deployments::create;
use crate::deployments::declare::{first_deploy_hint, is_too_old};
use crate::deployments::follow::{Wait, follow};
use crate::deployments::reason::with_quoted;
use crate::shell::{Failure, MORE, Result, Session, duration, printable};
use clap::Args;
use onward_api_client::client::{Client, Consistency, Paging};
use onward_api_client::wire::addons::{Addon, AddonOptions, AddonState};
use onward_api_client::wire::rollouts::{Kind, Queued, Rollout};
use onward_api_client::wire::{Nothing, Stamped};
use std::time::{Duration, Instant};

const CREATION_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Arguments of `addon add`.
#[derive(Debug, Args)]
pub struct Add {
    #[command(flatten)]
    target: Target,
    /// Do not roll out a new release; the app receives the add-on's variables at its next deploy
    #[arg(long)]
    no_deploy: bool,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    options: OptionFlags,
}

/// Arguments of `addon set`.
#[derive(Debug, Args)]
pub struct Set {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    options: OptionFlags,
}

/// Arguments of `addon remove`.
#[derive(Debug, Args)]
pub struct Remove {
    #[command(flatten)]
    target: Target,
    /// Forget the add-on without contacting its server; use this if the server is permanently unavailable
    #[arg(long)]
    abandon: bool,
    /// Delete its data and backups immediately, instead of keeping them in the trash
    #[arg(long)]
    permanent: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
}

#[derive(Debug, Args)]
pub(super) struct Waiting {
    /// Return as soon as the cluster has accepted the request
    #[arg(long)]
    pub(super) no_wait: bool,
    /// How long to wait for the result; after this time, the work continues in the background
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = duration, help_heading = MORE)]
    pub(super) wait: Duration,
}

pub(super) async fn add(session: &mut Session<'_>, arguments: Add) -> Result {
    let Add {
        target,
        no_deploy,
        options,
        waiting,
    } = arguments;
    let Target { app, kind } = &target;
    let existing = target.find(&session.client).await?;
    if let Some(addon) = &existing {
        if session.typed.verb == "create" {
            return Err(Failure::Refused(format!(
                "{target} already exists; change it with `onward addon set {app} {kind}`, or repair it with `onward addon add {app} {kind}`"
            )));
        }
        super::refuse_if_stuck(&target, &addon.value)?;
    }
    let is_new = existing.is_none();
    let options = options.applied_to(existing.map(|it| it.value.options).unwrap_or_default())?;
    let is_new_app = create::find(session, app).await?.is_none();
    if is_new_app {
        session.confirm_if_similar(crate::shell::Kind::App, app).await?;
        create::create(session, app, None).await?;
    }
    let deploys = !no_deploy && !waiting.no_wait;
    let requested = match request(session, &target, options.as_ref(), deploys).await {
        Ok(requested) => requested,
        Err(failure) => {
            if is_new_app && !matches!(failure, Failure::Unknown(_)) {
                delete_new_app(session, app).await;
            }
            return Err(failure);
        }
    };
    if waiting.no_wait {
        return session.output.done(&requested, |requested| {
            format!(
                "{target} requested at revision {}; the app receives its variables at the next deploy",
                requested.revision
            )
        });
    }
    let Some(addon) = settle(session, &target, requested.revision, waiting.wait).await? else {
        return Err(Failure::Refused(format!(
            "{target} was removed before it became ready"
        )));
    };
    if let Some(reason) = &addon.value.failure {
        let action = if is_new { "create" } else { "repair" };
        let mut message = format!("cannot {action} {target}: {}", with_quoted(reason));
        if is_new && addon.value.database.is_none() {
            undo(session, &target, is_new_app).await;
        } else {
            message += &format!(
                "\nretry with `onward addon add {app} {kind}`, or delete the add-on with `onward addon remove \
                 {app} {kind}`"
            );
        }
        return Err(Failure::Refused(message));
    }
    if let Some(options) = &options {
        check_applied(&target, &addon.value, options)?;
    }
    let ready = format!(
        "{target} {}; it sets {}",
        if is_new {
            "is ready"
        } else {
            "already existed, and is ready with its data"
        },
        printable(&addon.value.variables.join(", "))
    );
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(addon.revision));
    let current = client.app_get(app).await?.value;
    if deploys && let Some(rollout) = rollout_after(&client, app, requested.revision).await? {
        return follow_rollout(session, (app, rollout), addon.revision, &ready, &waiting).await;
    }
    let next_step = if current.serving.release.is_none() {
        first_deploy_hint(app, &current.spec)
    } else {
        format!("run `onward deploy {app}` to roll out these variables")
    };
    session.output.done(&addon, |_| format!("{ready}\n{next_step}"))
}

/// Adds an add-on to an existing app as a step of another command, and waits until it is ready.
pub(super) async fn create_quietly(
    session: &mut Session<'_>,
    target: &Target,
    options: Option<&AddonOptions>,
) -> Result {
    let options = options.filter(|it| **it != AddonOptions::default());
    let requested = request(session, target, options, false).await?;
    let Some(addon) = settle(session, target, requested.revision, CREATION_TIMEOUT).await? else {
        return Err(Failure::Refused(format!("{target} was removed meanwhile")));
    };
    match addon.value.failure.or(addon.value.options_error) {
        Some(reason) => Err(Failure::Refused(format!(
            "cannot create {target}: {}",
            with_quoted(&reason)
        ))),
        None => Ok(()),
    }
}

/// Shows `message`, and follows the rollout that gives an app the variables of its add-on.
pub(super) async fn follow_rollout(
    session: &mut Session<'_>,
    (app, rollout): (&str, u64),
    revision: u64,
    message: &str,
    waiting: &Waiting,
) -> Result {
    session.output.message(message);
    let queued = Stamped {
        value: Queued { rollout },
        revision,
        age_ms: None,
    };
    follow(session, app, queued, &Wait::up_to(waiting.wait)).await
}

pub(super) async fn set(
    session: &mut Session<'_>,
    Set {
        target,
        waiting,
        options,
    }: Set,
) -> Result {
    let addon = target.get(&session.client).await?;
    super::refuse_if_stuck(&target, &addon)?;
    let Some(options) = options.applied_to(addon.options.clone())? else {
        return Err(Failure::usage(
            "specify an option to change; see `onward addon set --help`",
        ));
    };
    let requested = request(session, &target, Some(&options), false).await?;
    if let Some(mib) = options
        .archive_budget_mib
        .filter(|_| listed(&options) == addon.options)
    {
        return session.output.done(&requested, |_| {
            format!("{target}: the WAL archive is limited to {mib} MiB")
        });
    }
    if waiting.no_wait {
        return session.output.done(&requested, |requested| {
            format!(
                "{target}: new options requested at revision {}",
                requested.revision
            )
        });
    }
    let Some(addon) = settle(session, &target, requested.revision, waiting.wait).await? else {
        return Err(Failure::Refused(format!("{target} was removed meanwhile")));
    };
    check_applied(&target, &addon.value, &options)?;
    session
        .output
        .done(&addon, |_| match describe(&options).as_str() {
            "" => format!("{target} is ready with the default options"),
            options => format!("{target} is ready with {options}"),
        })
}

/// The options as an add-on lists them. The archive's budget takes effect with the request, and is listed with the backups.
fn listed(options: &AddonOptions) -> AddonOptions {
    let mut options = options.clone();
    options.archive_budget_mib = None;
    options
}

fn check_applied(target: &Target, addon: &Addon, options: &AddonOptions) -> Result {
    match addon.options_error.as_ref().or(addon.failure.as_ref()) {
        Some(reason) => Err(Failure::Refused(format!(
            "{target} keeps its previous options: {}",
            with_quoted(reason)
        ))),
        None if addon.options == listed(options) => Ok(()),
        None => Err(Failure::Refused(format!(
            "another request has changed the options of {target}"
        ))),
    }
}

pub(super) async fn request(
    session: &Session<'_>,
    Target { app, kind }: &Target,
    options: Option<&AddonOptions>,
    deploys: bool,
) -> Result<Stamped<Nothing>> {
    if let Some(options) = options {
        return Ok(session
            .client
            .addon_configure(app, kind, options, deploys)
            .await?);
    }
    if deploys {
        match session.client.addon_add_and_deploy(app, kind).await {
            Err(error) if is_too_old(&error) => {}
            requested => return Ok(requested?),
        }
    }
    Ok(session.client.addon_add(app, kind).await?)
}

/// The rollout that the servers started for an add-on that was requested at `revision`.
pub(super) async fn rollout_after(client: &Client, app: &str, revision: u64) -> Result<Option<u64>> {
    let newest = client
        .rollout_list(
            app,
            Paging {
                limit: Some(1),
                cursor: None,
            },
        )
        .await?
        .value
        .items
        .pop();
    let is_new = |rollout: &Rollout| {
        rollout.created > revision && matches!(rollout.what, Kind::Deploy { .. } | Kind::Restart { .. })
    };
    Ok(newest.filter(is_new).map(|rollout| rollout.rollout))
}

/// Removes an add-on that never got a database, and the app if this command created it.
async fn undo(session: &mut Session<'_>, target: &Target, is_new_app: bool) {
    let Target { app, kind } = target;
    if let Err(error) = session.client.addon_remove(app, kind, false).await {
        session.output.message(&format!(
            "warning: cannot remove the failed add-on: {error}; run `onward addon remove {app} {kind}`"
        ));
    } else if is_new_app {
        delete_new_app(session, app).await;
    }
}

/// Deletes the app that this command created, unless somebody has deployed it in the meantime.
async fn delete_new_app(session: &mut Session<'_>, app: &str) {
    let deleted = match session.client.app_get(app).await.map(|found| found.value) {
        Ok(found) if found.serving.release.is_some() || found.serving.rollout.is_some() => return,
        Ok(found) => session.client.app_delete(app, Some(found.modified)).await,
        Err(error) => Err(error),
    };
    session.output.message(&match deleted {
        Ok(_) => format!("deleted the new app {app}"),
        Err(error) => format!("warning: cannot delete the new app: {error}; run `onward app delete {app}`"),
    });
}

pub(super) async fn remove(session: &mut Session<'_>, arguments: Remove) -> Result {
    let Remove {
        target,
        abandon,
        permanent,
        yes,
        waiting,
    } = arguments;
    let Target { app, kind } = &target;
    let addon = target.get(&session.client).await?;
    let verb = if permanent { "permanently delete" } else { "delete" };
    let mut what = if abandon && addon.external {
        format!("forget {target} and {verb} its backups, leaving its data on the external server")
    } else {
        format!("{verb} {target} with all its data and backups")
    };
    if let Some(users) = super::share::users(&addon) {
        what += &format!(", although it is shared with {users}");
    }
    session.output.confirm(&what, yes)?;
    let requested = if permanent {
        session
            .client
            .addon_remove_permanently(app, kind, abandon)
            .await?
    } else {
        session.client.addon_remove(app, kind, abandon).await?
    };
    if waiting.no_wait {
        return session.output.done(&requested, |requested| {
            format!("{target}: removal requested at revision {}", requested.revision)
        });
    }
    let remaining = settle(session, &target, requested.revision, waiting.wait).await?;
    if let Some(reason) = remaining.and_then(|addon| addon.value.failure) {
        return Err(Failure::Refused(format!(
            "cannot remove {target}: {}\nif its server is permanently unavailable, run `onward addon remove \
             {app} {kind} --abandon`",
            with_quoted(&reason)
        )));
    }
    let mut message = format!("{target} removed");
    if let Ok(found) = session.client.app_get(app).await
        && found.value.serving.release.is_some()
        && !found.value.deleting
    {
        message += &format!("; running replicas keep its variables until you run `onward deploy {app}`");
    }
    session.output.done(&requested, |_| message.clone())?;
    crate::deployments::trash::show_undo(session, app, Some(kind), requested.revision).await;
    Ok(())
}

/// Waits until an add-on that has returned from the trash at `revision` is ready.
pub(crate) async fn await_restored(
    session: &mut Session<'_>,
    app: &str,
    kind: &str,
    revision: u64,
    timeout: Duration,
) -> Result {
    let target = Target {
        app: app.to_owned(),
        kind: kind.to_owned(),
    };
    let reason = match settle(session, &target, revision, timeout).await? {
        Some(addon) => addon.value.failure,
        None => Some("it was removed again".to_owned()),
    };
    reason.map_or(Ok(()), |reason| {
        Err(Failure::Refused(format!(
            "{target} is out of the trash, but does not work: {}",
            with_quoted(&reason)
        )))
    })
}

/// Prints an add-on's progress until it is ready, has failed or no longer exists.
pub(super) async fn settle(
    session: &mut Session<'_>,
    target: &Target,
    revision: u64,
    timeout: Duration,
) -> Result<Option<Stamped<Addon>>> {
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(revision));
    let started = Instant::now();
    let mut printed = String::new();
    let mut obstacle = None;
    loop {
        let step = match target.find(&client).await {
            Ok(Some(addon)) if addon.value.state != AddonState::Ready && addon.value.failure.is_none() => {
                if let Some(reason) = addon
                    .value
                    .health_reason
                    .as_ref()
                    .filter(|_| addon.value.state == AddonState::Creating)
                    && obstacle.as_ref() != Some(reason)
                {
                    session
                        .output
                        .message(&format!("{target}: waiting, because {}", printable(reason)));
                    obstacle = Some(reason.clone());
                }
                step(&addon.value)
            }
            // The work continues without this command.
            Err(Failure::Unreachable(_)) => "the cluster is unreachable; retrying".to_owned(),
            settled => return settled,
        };
        if step != printed {
            session.output.step(&format!("{target}: {}", printable(&step)));
            printed = step;
        }
        if started.elapsed() > timeout {
            return Err(Failure::Unknown(format!(
                "timed out after {} s waiting for {target}; the work continues in the background; check its \
                 state with `onward addon list {}`",
                timeout.as_secs(),
                target.app
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn step(addon: &Addon) -> String {
    let roles = addon.members.iter().map(|member| member.role.as_str());
    let roles = Vec::from_iter(roles.filter(|role| *role != "retired"));
    match (addon.state, &addon.database) {
        (AddonState::Removing, _) => "removing".to_owned(),
        _ if !roles.is_empty() => format!("starting its members ({})", roles.join(", ")),
        _ if !addon.variables.is_empty() => "applying its configuration".to_owned(),
        (_, None) => "selecting a server".to_owned(),
        (_, Some(database)) if addon.external => format!("setting up {database} on the site's server"),
        (_, Some(database)) => format!("starting its server and setting up {database}"),
    }
}

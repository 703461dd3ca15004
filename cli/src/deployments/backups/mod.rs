//! `onward app backup`, `backups`, `restore` and `move`: the data of an app.

use super::reason::with_quoted;
use super::{backup_files, operation, plan, single_file};
use crate::shell::{Cell, Failure, Result, Session, Table, age, exact, printable, size};
use clap::Args;
use onward_api_client::client::{Consistency, DataRequest, Planned};
use onward_api_client::wire::app_data::{self, Backups, Import, RestoreStep};
use onward_api_client::wire::operations::Receipt;
use onward_api_client::wire::{Stamped, Time};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How long one step lasts before the command prints a hint about the delay.
const HINT_AFTER: Duration = Duration::from_secs(30);

/// The app whose data are meant.
#[derive(Debug, Args)]
pub struct Which {
    /// The name of the app
    pub(super) app: String,
}

/// Arguments of `app backup`.
#[derive(Debug, Args)]
pub struct BackUp {
    /// The name of the app
    pub(super) app: String,
    /// Read and store all data again, instead of sharing unchanged data with earlier backups
    #[arg(long)]
    pub(super) full: bool,
}

/// Arguments of `app restore`.
#[derive(Debug, Args)]
pub struct Restore {
    /// The name of the app
    app: String,
    #[command(flatten)]
    options: RestoreOptions,
    /// Restore a backup of this other app
    #[arg(long, value_name = "OTHER_APP", conflicts_with_all = ["undo", "dry_run"])]
    from: Option<String>,
    /// Restore a backup file that `onward app download` saved
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "backup", "undo", "dry_run"])]
    file: Option<PathBuf>,
    /// Restore only this file of the data directory, while the app keeps running
    #[arg(long, value_parser = single_file::relative_path, conflicts_with_all = ["from", "file", "undo", "node", "dry_run"])]
    path: Option<String>,
}

/// Which backup to restore, and where.
#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// The backup number [default: the latest backup of data that was not discarded]
    backup: Option<u64>,
    /// The ID or the name of the node to restore to [default: the node that holds the data, or any node if that one is lost]
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Return to the data from before the last restore, or cancel the restore in progress
    #[arg(long, conflicts_with_all = ["backup", "node"])]
    pub(super) undo: bool,
    /// Show the steps and which writes would be lost, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub(super) yes: bool,
}

impl RestoreOptions {
    pub(super) async fn node(&self, session: &Session<'_>) -> Result<Option<u64>> {
        super::node::resolve_optional(session, self.node.as_deref()).await
    }
}

/// Arguments of `app delete-backup`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the app
    app: String,
    /// The backup number
    backup: u64,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `app move`.
#[derive(Debug, Args)]
pub struct Move {
    /// The name of the app
    app: String,
    /// The ID or the name of the destination node
    node: String,
    /// Check the node and show the steps, and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn list(session: &mut Session<'_>, Which { app }: Which) -> Result {
    let found = session.client.app_backups(&app).await?;
    if let Some(step) = step(&found.value) {
        session.output.message(&format!("{app}: {step}"));
    }
    if let Some(failure) = &found.value.failure {
        session.output.message(&format!(
            "{app}: the last attempt to back up or restore the app's data did not succeed: {}",
            with_quoted(failure)
        ));
    }
    let mut tested = found
        .value
        .backups
        .iter()
        .filter_map(|it| Some((it.backup, it.verification.as_ref()?)));
    if let Some((number, result)) = tested.next().filter(|(_, it)| it.outcome != "verified") {
        session.output.message(&not_verified(&app, number, result));
    }
    for period in found.value.recoverable.iter().rev() {
        session.output.message(&format!(
            "{app}: recoverable to any time {}",
            describe_period(period)
        ));
    }
    if let Some(archived) = found.value.archive_size {
        let budget = found
            .value
            .archive_budget
            .map(|it| format!(" of its budget of {}", size(it)));
        session.output.message(&format!(
            "{app}: the archived WAL takes {}{}",
            size(archived),
            budget.unwrap_or_default()
        ));
    }
    let total: u64 = found.value.backups.iter().map(|it| it.size).sum();
    if let Some(stored) = found.value.stored_size.filter(|stored| *stored < total) {
        session.output.message(&format!(
            "{app}: the backups share their unchanged data, and take {} together",
            size(stored)
        ));
    }
    session.output.show_list(&found, &found.value.backups, |found| {
        let mut table = Table::new(
            &["BACKUP", "CREATED", "SIZE", "METHOD", "NODE", "VERIFIED", "NOTE"],
            &["CONTENTS"],
        );
        let is_default_older = found.value.backups.first().map(|it| it.backup) != found.value.default_backup;
        for backup in &found.value.backups {
            table.push(vec![
                Cell::from(backup.backup),
                Cell::from(exact(backup.made_at)),
                Cell::from(size(backup.size)),
                Cell::from(if backup.by_command {
                    "backup command"
                } else {
                    "file copy"
                }),
                // An upload comes from no node.
                Cell::maybe((backup.node != 0).then_some(backup.node)),
                match &backup.verification {
                    _ if found.value.verifying == Some(backup.backup) => Cell::from("in progress"),
                    Some(it) if it.outcome == "verified" => Cell::from(exact(it.at)),
                    other => Cell::maybe(other.as_ref().map(|it| &it.outcome)),
                },
                Cell::maybe(if found.value.undo_backup == Some(backup.backup) {
                    Some("restored by --undo")
                } else if found.value.default_backup == Some(backup.backup) && is_default_older {
                    Some("restored by default")
                } else if backup.rejected && backup.node == 0 {
                    Some("upload whose restore failed or was undone")
                } else if backup.rejected {
                    Some("discarded by a restore or an undo")
                } else {
                    backup.protected.then_some("last backup of replaced data")
                }),
                Cell::maybe(
                    backup
                        .verification
                        .as_ref()
                        .filter(|it| it.outcome == "verified")
                        .map(|it| &it.details),
                ),
            ]);
        }
        table
    })
}

pub(super) fn describe_period(period: &app_data::RecoverablePeriod) -> String {
    format!("from {} until {}", exact(period.from), exact(period.until))
}

fn not_verified(app: &str, number: u64, result: &app_data::Verification) -> String {
    let verdict = match result.outcome.as_str() {
        "failed" => "failed its verification",
        "corrupt" => "restores, but its data is corrupt, and so may be the live database",
        "replay_stopped" => "restores, but not all of its WAL replays",
        _ => "cannot be verified",
    };
    format!(
        "backup {number} of app `{app}` {verdict}: {}",
        with_quoted(&result.details)
    )
}

pub(super) async fn verify(session: &mut Session<'_>, app: &str, backup: Option<u64>) -> Result {
    // The default backup may be the one in progress.
    let listed = session.client.app_backups(app).await?;
    wait(session, app, listed.revision).await?;
    let before = backup_files::find(session, app, backup).await?;
    let number = before.backup;
    let requested = session
        .client
        .operation_begin(app, DataRequest::Verify(number))
        .await?;
    if let Some(id) = requested.value.operation {
        let ended = operation::follow(session, id, requested.revision, None)
            .await?
            .value;
        // The result of a test is reported with the backup.
        if ended.state != "failed" {
            operation::check(&ended)?;
        }
    }
    let client = session
        .client
        .clone()
        .with_consistency(Consistency::AtLeast(requested.revision));
    let mut found = client.app_backups(app).await?.value;
    while found.verifying == Some(number) {
        tokio::time::sleep(LOOK_EVERY).await;
        found = client.app_backups(app).await?.value;
    }
    let after = found
        .backups
        .into_iter()
        .find(|it| it.backup == number && it.verification != before.verification);
    match after.and_then(|it| it.verification) {
        Some(result) if result.outcome == "verified" => session.output.done(&result, |result| {
            format!("{app}: backup {number} restores: {}", printable(&result.details))
        }),
        Some(result) => Err(Failure::Refused(not_verified(app, number, &result))),
        None => Err(Failure::Refused(format!(
            "the verification of backup {number} did not finish; run the command again"
        ))),
    }
}

/// Takes a backup, which is the first in the result.
pub(crate) async fn take(session: &mut Session<'_>, app: &str, full: bool) -> Result<Stamped<Backups>> {
    let newest = |found: &Stamped<Backups>| found.value.backups.first().map(|it| it.backup);
    let before = newest(&session.client.app_backups(app).await?);
    let request = if full {
        DataRequest::BackUpInFull
    } else {
        DataRequest::BackUp
    };
    let requested = session.client.operation_begin(app, request).await?;
    let done = follow(session, app, &requested).await?;
    // Below feature level 13, a restore that someone requests meanwhile ends the backup, and leaves no failure behind.
    if newest(&done) <= before {
        return Err(Failure::Refused(format!(
            "the backup of app `{app}` was interrupted, and no backup was stored; run the command again"
        )));
    }
    Ok(done)
}

pub(super) async fn back_up(session: &mut Session<'_>, BackUp { app, full }: BackUp) -> Result {
    let taken = take(session, &app, full).await;
    let done = suggest_addon(session, &app, "backup", taken).await?;
    session.output.done(&done, |done| {
        let made = &done.value.backups[0];
        format!(
            "{app}: backup {} stored in the cluster ({})",
            made.backup,
            size(made.size)
        )
    })
}

pub(super) async fn delete(session: &mut Session<'_>, Delete { app, backup, yes }: Delete) -> Result {
    if !session
        .client
        .app_backups(&app)
        .await?
        .value
        .recoverable
        .is_empty()
    {
        session.output.message("warning: if a recoverable period begins with this backup, it will begin with the next one, or be lost");
    }
    session
        .output
        .confirm(&format!("permanently delete backup {backup} of app {app}"), yes)?;
    let done = session.client.app_backup_delete(&app, backup).await?;
    session
        .output
        .done(&done, |_| format!("{app}: backup {backup} deleted"))
}

pub(super) async fn restore(session: &mut Session<'_>, arguments: Restore) -> Result {
    let Restore {
        app,
        options,
        from,
        file,
        path,
    } = arguments;
    if let Some(path) = path {
        return single_file::restore(session, &app, options.backup, &path, options.yes).await;
    }
    if !options.undo {
        super::addons::warn_of_members(session, &app).await;
    }
    match (file, from) {
        (Some(file), _) => restore_file(session, &app, &file, options).await,
        (None, Some(from)) if from != app => restore_other(session, &app, from, options).await,
        (None, _) => {
            let result = restore_own(session, app.clone(), options).await;
            suggest_addon(session, &app, "restore", result).await
        }
    }
}

/// Restores an app's data directory from one of its backups.
pub(crate) async fn restore_files(session: &mut Session<'_>, app: String, options: RestoreOptions) -> Result {
    restore(
        session,
        Restore {
            app,
            options,
            from: None,
            file: None,
            path: None,
        },
    )
    .await
}

/// An app without files of its own was probably named for its database.
async fn suggest_addon<T>(session: &Session<'_>, app: &str, verb: &str, result: Result<T>) -> Result<T> {
    if matches!(result, Err(Failure::Refused(_)))
        && session
            .client
            .app_get(app)
            .await
            .is_ok_and(|found| found.value.data.is_none())
        && let Some(addon) = super::addons::of_app(session, app).await.first()
    {
        let hint = format!(
            "\nfor the app's database, run `onward addon {verb} {app} {}`",
            printable(&addon.addon)
        );
        return result.map_err(|failure| failure.and(&hint));
    }
    result
}

async fn restore_file(session: &mut Session<'_>, app: &str, file: &Path, options: RestoreOptions) -> Result {
    let node = options.node(session).await?;
    let by_command = backup_files::is_by_command(file)?;
    let what = format!("stop app {app} and replace its data with {}", file.display());
    session.output.confirm(&what, options.yes)?;
    let import = Import {
        by_command,
        node,
        ..Import::default()
    };
    let requested = backup_files::import(session, app, file, import).await?;
    arrive(session, app, &requested).await
}

/// As `app restore --file`, without a prompt or a result.
pub(crate) async fn restore_silently(session: &mut Session<'_>, app: &str, file: &Path) -> Result {
    let import = Import {
        by_command: backup_files::is_by_command(file)?,
        ..Import::default()
    };
    let requested = backup_files::import(session, app, file, import).await?;
    follow(session, app, &requested).await.map(drop)
}

async fn restore_other(
    session: &mut Session<'_>,
    app: &str,
    from: String,
    options: RestoreOptions,
) -> Result {
    let node = options.node(session).await?;
    let backup = backup_files::find(session, &from, options.backup).await?;
    let what = format!(
        "stop app {app} and replace its data with backup {} of app {from} from {}",
        backup.backup,
        exact(backup.made_at)
    );
    session.output.confirm(&what, options.yes)?;
    let import = Import {
        app: Some(from),
        backup: Some(backup.backup),
        node,
        ..Import::default()
    };
    let requested = session
        .client
        .operation_begin(app, DataRequest::Import(&import))
        .await?;
    arrive(session, app, &requested).await
}

/// The time to which a restore without a backup number recovers, if it does. Only a plan knows of a node that has just failed.
async fn default_time(session: &Session<'_>, app: &str, kept: &Backups, node: Option<u64>) -> Option<Time> {
    if kept.default_time.is_some() || kept.recoverable.is_empty() {
        return kept.default_time;
    }
    let plan = session
        .client
        .operation_plan(app, Planned::Restore(None), node)
        .await;
    // The request itself reports a refusal.
    plan.ok().filter(|it| it.value.replays_wal)?.value.as_of
}

/// Restores one of the app's own backups.
pub(super) async fn restore_own(session: &mut Session<'_>, app: String, options: RestoreOptions) -> Result {
    let node = options.node(session).await?;
    let RestoreOptions {
        backup,
        undo,
        yes,
        dry_run,
        ..
    } = options;
    if dry_run {
        let planned = if undo {
            Planned::Undo
        } else {
            Planned::Restore(backup)
        };
        return plan::show(session, &app, planned, node).await;
    }
    if undo {
        return undo_restore(session, &app, yes).await;
    }
    let kept = session.client.app_backups(&app).await?.value;
    if backup.is_none()
        && let Some(time) = default_time(session, &app, &kept, node).await
    {
        session.output.confirm(
            &format!(
                "recover the lost data of app {app} up to its last archived write, at {}",
                exact(time)
            ),
            yes,
        )?;
        session.output.message(&format!(
            "{app}: later writes were not archived; if a failed node returns, its copy in `onward app data list {app}` may have them"
        ));
        let mut latest = app_data::Recover::default();
        (latest.to, latest.node) = (None, node);
        let requested = session
            .client
            .operation_begin(&app, DataRequest::Recover(&latest))
            .await?;
        return arrive(session, &app, &requested).await;
    }
    let backup = backup.or(kept.default_backup);
    let chosen = kept
        .backups
        .iter()
        .find(|it| backup.is_none_or(|number| it.backup == number));
    if let Some(it) = chosen {
        if let Some(result) = it.verification.as_ref().filter(|it| it.outcome == "failed") {
            session
                .output
                .message(&format!("warning: {}", not_verified(&app, it.backup, result)));
        }
        if let Some(period) = kept
            .recoverable
            .last()
            .filter(|period| period.until.0 > it.made_at.0)
        {
            session.output.message(&format!(
                "warning: backup {} lacks the writes that were archived until {}; `onward addon restore --to` recovers them",
                it.backup, exact(period.until)
            ));
        }
        let what = format!(
            "replace the data of app {app} with backup {} from {}",
            it.backup,
            exact(it.made_at)
        );
        session.output.confirm(&what, yes)?;
        let age = age(it.made_at, session.now);
        session
            .output
            .message(&format!("{app}: backup {} was taken {age} ago", it.backup));
    }
    let backup = chosen.map(|it| it.backup).or(backup);
    let asked = session
        .client
        .operation_begin(&app, DataRequest::Restore(&app_data::Restore { backup, node }))
        .await?;
    arrive(session, &app, &asked).await
}

pub(super) async fn move_to(session: &mut Session<'_>, Move { app, node, dry_run }: Move) -> Result {
    let node = super::node::resolve(session, &node).await?;
    if dry_run {
        return plan::show(session, &app, Planned::Move, Some(node)).await;
    }
    let asked = session
        .client
        .operation_begin(&app, DataRequest::Move(node))
        .await?;
    arrive(session, &app, &asked).await
}

async fn undo_restore(session: &mut Session<'_>, app: &str, yes: bool) -> Result {
    let before = session.client.app_backups(app).await?.value;
    let is_canceled = before.restoring.is_some() || before.awaits_start;
    if is_canceled {
        session
            .output
            .confirm(&format!("cancel the restore or move of app {app}"), yes)?;
        // If the restore ends during the prompt, this must not undo it instead.
        if let Some(id) = before.operation {
            return operation::cancel_and_wait(session, id).await;
        }
    } else if before.can_undo {
        session.output.confirm(
            &format!("return app {app} to its data from before the last restore"),
            yes,
        )?;
    }
    let requested = session.client.operation_begin(app, DataRequest::Undo).await?;
    if !is_canceled {
        return arrive(session, app, &requested).await;
    }
    let found = wait(session, app, requested.revision).await?;
    if found.value.failure.is_none() {
        return Err(Failure::Refused(format!(
            "the restore of app `{app}` finished before it could be canceled; run this command again to undo it"
        )));
    }
    session.output.done(&found, |_| {
        format!("{app}: canceled; the app keeps its previous data")
    })
}

/// Follows a restore or a move, and reports where the new and the previous data are.
pub(super) async fn arrive(session: &mut Session<'_>, app: &str, requested: &Stamped<Receipt>) -> Result {
    let backups = follow(session, app, requested).await?.value;
    let found = session.client.app_get(app).await?;
    session.output.done(&found, |found| {
        let undo = format!("; to return to it, run `onward app restore {app} --undo`");
        if let Some(saved) = backups.undo_backup {
            return format!("{app}: the database is restored; its previous data was saved as backup {saved}{undo}");
        }
        let Some(data) = &found.value.data else {
            return format!("{app}: the app has no data directory");
        };
        let mut text = format!("{app}: data is now in {} on node {}", data.path, data.node);
        if let Some(time) = backups.recovered_to {
            text += &format!("\nthe database is as of {}; any unlogged tables are empty", exact(time));
        }
        if let Some(details) = &backups.recovery_details {
            text += &format!("\n{}", printable(details.trim()));
        }
        if let Some(time) = backups.unrecovered_until {
            text += &format!("\nwarning: the writes from then until {} are missing, because the WAL archive has a gap", exact(time));
        }
        if backups.awaits_start {
            text += &format!(
                "\nthe app is not running, so the dump is not loaded yet; run `onward app start {app}`. If the dump fails to \
                 load, the app returns to its previous data"
            );
        } else if !found.value.running {
            text += "\nthe app is stopped, so Onward has not checked that it starts on this data";
        }
        if let Some(member) = &backups.member_ahead {
            text += &format!(
                "\nwarning: this data may lack commits that the retired member {} has; see \"Recover a retired member\" in the replication guide",
                printable(member)
            );
        } else if backups.can_undo && !backups.awaits_start {
            text += &format!("\nthe previous data is kept as a copy{undo}");
        }
        text + &format!("\nlist all copies with `onward app data list {app}`")
    })
}

/// What is under way.
fn step(backups: &Backups) -> Option<String> {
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
async fn follow(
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
pub(super) async fn wait(session: &mut Session<'_>, app: &str, asked: u64) -> Result<Stamped<Backups>> {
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

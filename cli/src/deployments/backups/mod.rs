//! `onward app backup`, `backups` and `delete-backup`: the backups of an app's data.

mod progress;
mod restore;

pub(super) use progress::wait;
pub use restore::{Move, Restore, RestoreOptions};
pub(super) use restore::{arrive, move_to, restore, restore_own};
pub(crate) use restore::{restore_files, restore_silently};

use super::reason::with_quoted;
use super::{backup_files, operation};
use crate::shell::{Cell, Failure, Result, Session, Table, exact, printable, size};
use clap::Args;
use onward_api_client::client::{Consistency, DataRequest};
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_data::{self, Backups};
use progress::{follow, step};
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_millis(200);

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

/// As `app backup`, without a result. Returns the backup's number.
pub(super) async fn back_up_silently(session: &mut Session<'_>, app: &str) -> Result<u64> {
    Ok(take(session, app, false).await?.value.backups[0].backup)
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

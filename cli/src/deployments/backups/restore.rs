//! `onward app restore` and `move`.

use super::progress::{follow, wait};
use super::{not_verified, suggest_addon};
use crate::deployments::{addons, backup_files, node, operation, plan, single_file};
use crate::shell::{Failure, Result, Session, age, exact, printable};
use clap::Args;
use onward_api_client::client::{DataRequest, Planned};
use onward_api_client::wire::app_data::{self, Backups, Import};
use onward_api_client::wire::operations::Receipt;
use onward_api_client::wire::{Stamped, Time};
use std::path::{Path, PathBuf};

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
    pub(in crate::deployments) undo: bool,
    /// Show the steps and which writes would be lost, and change nothing
    #[arg(long)]
    pub(in crate::deployments) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub(in crate::deployments) yes: bool,
}

impl RestoreOptions {
    /// Whether an option is set that applies only to data directories.
    pub(in crate::deployments) fn needs_directory(&self) -> bool {
        self.backup.is_some() || self.node.is_some() || self.dry_run
    }

    pub(in crate::deployments) async fn node(&self, session: &Session<'_>) -> Result<Option<u64>> {
        node::resolve_optional(session, self.node.as_deref()).await
    }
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

pub(in crate::deployments) async fn restore(session: &mut Session<'_>, arguments: Restore) -> Result {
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
        addons::warn_of_members(session, &app).await;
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
pub(in crate::deployments) async fn restore_own(
    session: &mut Session<'_>,
    app: String,
    options: RestoreOptions,
) -> Result {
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

pub(in crate::deployments) async fn move_to(
    session: &mut Session<'_>,
    Move { app, node, dry_run }: Move,
) -> Result {
    let node = node::resolve(session, &node).await?;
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
pub(in crate::deployments) async fn arrive(
    session: &mut Session<'_>,
    app: &str,
    requested: &Stamped<Receipt>,
) -> Result {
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
                "\nthe retired member {} keeps its data, and may have other commits; see `onward addon copies`",
                printable(member)
            );
        } else if backups.can_undo && !backups.awaits_start {
            text += &format!("\nthe previous data is kept as a copy{undo}");
        }
        text + &format!("\nlist all copies with `onward app data list {app}`")
    })
}

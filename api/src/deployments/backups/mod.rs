//! `/v1/apps/{app}/backups`: backups of an app's data, their way back, and moves to another node.

mod download;
mod import;

pub(super) use import::may_read_data;

use super::data::copies::Servers;
use super::data::plan;
use super::{missing, number};
use crate::convert::time;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Read, query};
use crate::server::problem::{Coded, Problem};
use crate::server::request::{Call, Json, MaybeJson, OptionalParams, Params, Path};
use crate::wire::app_data::{
    Backup, Backups, Import, Imported, Move, Recover, RecoverablePeriod, Restore, RestoreStep, Restoring,
    Verification,
};
use crate::wire::latest::apps::Event;
use crate::wire::operations::Receipt;
use download::{DownloadBackup, download};
use import::{import, recover};
use onward_statemachine::access::Action;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::data::{
    self, BackupCommand, BackupEvent, DirectoryCommand, Operation, Undo,
};
use onward_statemachine::{Fault, NodeId, View};

fn restoring(row: &data::Backups, operation: Option<&Operation>) -> Option<Restoring> {
    let step = operation.map(|operation| match operation {
        Operation::SaveCopy(_) => RestoreStep::Saving,
        Operation::Unpack { .. } if row.asked.is_some() => RestoreStep::Saving,
        Operation::Unpack { .. } => RestoreStep::Unpacking,
        Operation::Switch { .. } => RestoreStep::Switching,
        Operation::Trial { .. } => RestoreStep::Checking,
        Operation::Revert { .. } => RestoreStep::Reverting,
        Operation::Load(load) if load.step == data::LoadStep::Saving => RestoreStep::Saving,
        Operation::Load(_) => RestoreStep::Loading,
    });
    if let Some(Operation::Load(load)) = operation {
        return Some(Restoring {
            backup: load.backup(),
            node: None,
            loaded: false,
            step,
        });
    }
    row.restoring.as_ref().map(|it| Restoring {
        backup: it.backup,
        node: it.node.map(|node| node.0),
        loaded: it.is_loaded,
        step,
    })
}

fn verification(result: &data::Verification) -> Verification {
    let outcome = match result.outcome {
        data::VerifyOutcome::Verified => "verified",
        data::VerifyOutcome::Failed => "failed",
        data::VerifyOutcome::Corrupt => "corrupt",
        data::VerifyOutcome::ReplayStopped => "replay_stopped",
        _ => "skipped",
    };
    Verification {
        outcome: outcome.to_owned(),
        details: match result.outcome {
            data::VerifyOutcome::Unsupported => {
                "the add-on's hook cannot verify backups; if it is from an earlier release, update it with \
                 `onward addon add`, which restarts a managed server"
                    .to_owned()
            }
            _ => result.details.clone(),
        },
        at: time(result.at),
    }
}

pub(super) fn recoverable(directories: &data::Directories) -> Vec<RecoverablePeriod> {
    let period = |(from, until)| RecoverablePeriod {
        from: time(from),
        until: time(until),
    };
    directories.recoverable().into_iter().map(period).collect()
}

fn described(
    view: &dyn View,
    name: &Name,
    home: Option<&data::Data>,
    directories: &data::Directories,
) -> Result<Backups, Fault> {
    let row = &data::backups(view, name)?;
    let archive = data::archive(view, name)?;
    let recovery = directories.replay.as_ref().map(|_| &archive.recovery);
    let backup = |it: &data::Backup| Backup {
        backup: it.number,
        size: it.size,
        by_command: it.is_dump,
        node: it.node.0,
        made_at: time(it.at),
        verification: directories.verifications.get(&it.number).map(verification),
        protected: directories.final_backups.contains(&it.number),
        rejected: directories.rejected_backups.contains(&it.number),
    };
    let operation = directories.operation.as_ref();
    let (can_undo, undo_backup) = match directories.undo {
        Some(Undo::Directory(_) | Undo::AfterRetirement(_)) => (directories.undo_copy().is_some(), None),
        Some(Undo::Backup(number)) => (true, Some(number)),
        Some(Undo::Member(id)) => {
            let holders = data::copy_holders(view, name)?;
            (holders.iter().any(|(_, row)| row.copy(id).is_some()), None)
        }
        None => (false, None),
    };
    Ok(Backups {
        backups: row.kept.iter().rev().map(backup).collect(),
        default_backup: directories.default_backup(home, row),
        backing_up: row.asked.is_some(),
        restoring: restoring(row, operation),
        awaits_start: row.restoring.is_none() && matches!(operation, Some(Operation::Trial { .. })),
        failure: directories.describe_failure(row),
        last_import: directories.last_import.as_ref().map(|it| Imported {
            revision: it.since.0,
            loaded: it.end.outcome == data::LoadOutcome::Loaded,
            unchanged: it.end.outcome.is_unchanged(),
            details: it.end.to_string(),
        }),
        verifying: directories.verifying.map(|it| it.backup),
        recoverable: recoverable(directories),
        default_time: data::default_time(view, name, directories)?.map(time),
        recovered_to: directories.replay.as_ref().map(|it| time(it.until)),
        recovery_details: recovery.map(|it| it.notes.clone()).filter(|it| !it.is_empty()),
        unrecovered_until: recovery.and_then(|it| it.missing_until).map(time),
        archive_size: (!directories.chains.is_empty()).then_some(archive.bytes),
        archive_budget: archive.budget.filter(|_| !archive.is_unbounded),
        stored_size: None,
        operation: None,
        member_ahead: None,
        can_undo,
        undo_backup,
    })
}

pub(super) fn event(app: Name, event: BackupEvent) -> Event {
    let (step, backup, node, reason) = match event {
        BackupEvent::Asked => ("asked", None, None, None),
        BackupEvent::Made { backup, .. } => ("made", Some(backup.number), Some(backup.node), None),
        BackupEvent::Restoring { backup, node } => ("restoring", backup, node, None),
        BackupEvent::Loaded => ("loaded", None, None, None),
        BackupEvent::Resumed => ("resumed", None, None, None),
        BackupEvent::Failed { reason } => ("failed", None, None, Some(reason)),
        BackupEvent::Forgotten => ("forgotten", None, None, None),
    };
    Event::Backups {
        app: app.0,
        step: step.to_owned(),
        backup,
        node: node.map(|node| node.0),
        reason,
    }
}

endpoints! {
    tag "deployments";

    /// List the backups of an app's data
    APP_BACKUPS => list,
        Named(Read, App), query<Read>, answer<Backups>;

    /// Back up an app's data
    APP_BACK_UP => back_up,
        Named(Write, App), writes, query<BackUp>, answer<Receipt>;

    /// Restore an app's data from a backup (stops and restarts the app)
    APP_DATA_RESTORE => restore,
        Named(Write, App), writes, body<Restore>, answer<Receipt>;

    /// Download a backup of an app's data, as a gzip-compressed tar archive
    APP_BACKUP_GET => download, Named(Write, App), audited(Action::AppDownload), query<DownloadBackup>, document("application/octet-stream");
    /// Test whether a backup of an add-on restores
    APP_BACKUP_VERIFY => verify, Named(Write, App), writes, answer<Receipt>;
    /// Delete a backup of an app's data
    APP_BACKUP_DELETE => delete, Named(Write, App), writes, done;
    /// Restore another app's backup, or an uploaded one, into an app (stops and restarts the app)
    APP_BACKUP_IMPORT => import, Named(Write, App), writes, body<Import>, answer<Receipt>;
    /// Recover an add-on's database to a time (stops and restarts its server)
    APP_DATA_RECOVER => recover, Named(Write, App), writes, body<Recover>, answer<Receipt>;
    /// Move an app and its data to another node (stops and restarts the app)
    APP_DATA_MOVE => move_to,
        Named(Write, App), writes, body<Move>, answer<Receipt>;
}

async fn list(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let (name, servers) = (Name(name), Servers::of(&app));
    let found = app.read(read.fresh, |view| {
        let directories = data::directories(view, &name)?;
        let home = data::get(view, &name)?;
        let mut backups = described(view, &name, home.as_ref(), &directories)?;
        let files = data::with_sizes(view, data::backup_files(view, &name, |_| true)?)?;
        backups.stored_size = files
            .iter()
            .map(|(_, size)| *size)
            .chain(backups.archive_size)
            .reduce(u64::saturating_add);
        backups.operation = data::replacement(view, &name)?.map(|id| id.0);
        backups.member_ahead = data::member_ahead(view, &name)?.map(|member| member.0);
        if let Some(copy) = directories.undo_copy() {
            backups.can_undo = backups.member_ahead.is_none() && servers.is_in_service(view, copy.node)?;
        }
        Ok(apps::get(view, &name)?.map(|_| backups))
    });
    found.await?.or_else(|| missing(&name))?.answer()
}

async fn replace(app: &App, call: Call, name: String, command: BackupCommand) -> Answer {
    let name = Name(name);
    plan::begin(app, call, &name, command.on(&name)).await
}

async fn delete(app: App, Path((name, text)): Path<(String, String)>, call: Call) -> Answer {
    let command = DirectoryCommand::DeleteBackup {
        backup: number(&text)?,
    };
    app.propose(call, command.on(&Name(name))).await?.answer()
}

async fn verify(app: App, Path((name, text)): Path<(String, String)>, call: Call) -> Answer {
    let command = DirectoryCommand::Verify {
        backup: number(&text)?,
    };
    app.propose(call, command.on(&Name(name))).await?.answer_receipt()
}

query! {
    BackUp {
        /// Read and store all data again, instead of sharing unchanged data with earlier backups.
        full: Option<bool>,
    }
}

async fn back_up(
    app: App,
    Path(name): Path<String>,
    call: Call,
    OptionalParams(BackUp { full }): OptionalParams<BackUp>,
) -> Answer {
    let name = Name(name);
    let command = if full == Some(true) {
        DirectoryCommand::AskForFullBackup.on(&name)
    } else {
        BackupCommand::Ask.on(&name)
    };
    app.propose(call, command).await?.answer_receipt()
}

async fn restore(
    app: App,
    Path(name): Path<String>,
    call: Call,
    MaybeJson(Restore { backup, node }): MaybeJson<Restore>,
) -> Answer {
    let name = Name(name);
    let command = plan::restore(&app, &name, backup, node.map(NodeId)).await?;
    plan::begin(&app, call, &name, command).await
}

fn no_backup(app: &Name) -> Problem {
    let refusal = data::Refusal::BackupNotFound { app: app.clone() };
    refusal.code().because(refusal.to_string())
}

async fn move_to(app: App, Path(name): Path<String>, call: Call, Json(Move { node }): Json<Move>) -> Answer {
    replace(&app, call, name, BackupCommand::Move { node: NodeId(node) }).await
}

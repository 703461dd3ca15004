//! `/v1/apps/{app}/data`: the location of an app's data, and running an app without the data that it waits for.

mod alarms;
pub(crate) mod copies;
pub(crate) mod plan;
pub(crate) mod stranded;

pub(crate) use alarms::{archive, awaits_clone, critical, stray_data};

use crate::convert::{Convert, ConvertFrom, time};
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::problem::codes;
use crate::server::request::{Call, Path};
use crate::wire::app_data::{Data, GiveUp};
use crate::wire::latest::apps::Event;
use onward_statemachine::Command as AnyCommand;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, DirectoryEvent, Operation, Order};

codes!(data::Refusal {
    /// The app does not exist.
    AppNotFound => 404 "app_data_app_not_found",
    /// The app's persistent data is on another node.
    Elsewhere => 409 "app_data_elsewhere",
    /// The app has no recorded persistent data.
    NotFound => 404 "app_data_not_found",
    /// The app has not written any persistent data.
    Empty => 409 "app_data_empty",
    /// The app backup does not exist.
    BackupNotFound => 404 "app_data_backup_not_found",
    /// The app's data is being restored.
    Restoring => 409 "app_data_restoring",
    /// The node does not exist or does not run apps.
    NodeNotFound => 404 "app_data_node_not_found",
    /// A backup or restore of the app is in progress.
    Busy => 409 "app_data_busy",
    /// The copy of the app's data does not exist.
    CopyNotFound => 404 "app_data_copy_not_found",
    /// The app's current data cannot be deleted.
    CopyInUse => 409 "app_data_copy_in_use",
    /// The copy is empty, is being deleted, has only temporary files, or is on an unavailable node.
    CopyUnusable => 409 "app_data_copy_unusable",
    /// The app has no restore that can be undone.
    NothingToUndo => 409 "app_data_nothing_to_undo",
    /// The app's latest backup cannot be deleted.
    LatestBackup => 409 "app_data_latest_backup",
    /// A member of a replicated database cannot give up its data while there is no primary.
    NoPrimary => 409 "app_data_no_primary",
    /// The app is running with its data, so the data cannot be abandoned.
    Available => 409 "app_data_available",
    /// An external database can be restored only while its service app is running.
    NotRunning => 409 "app_data_not_running",
    /// Only a running add-on can verify the backups that its hook has taken.
    NotVerifiable => 409 "app_data_not_verifiable",
    /// No backup and archived log cover the requested time.
    NotRecoverable => 409 "app_data_not_recoverable",
    /// A database can be recovered only into a managed add-on of the same type.
    OtherKind => 409 "app_data_other_kind",
    /// A part of an incremental backup expired while the backup was being added.
    PackMissing => 409 "app_data_pack_missing",
    /// Only the service app of a replicated database can be restored.
    IsMember => 409 "app_data_is_member",
    /// A replicated database cannot be restored while its service app lacks the latest commits.
    MemberBehind => 409 "app_data_member_behind",
    /// The node already has a member of the same database.
    MemberOnNode => 409 "app_data_member_on_node",
    /// Only a standby that has fallen behind a running primary can be rebuilt.
    NotRebuildable => 409 "app_data_not_rebuildable",
    /// Only a managed PostgreSQL server that is ready has a WAL archive.
    NoArchive => 409 "app_data_no_archive",
    /// The WAL archive has reached its budget.
    ArchiveFull => 409 "app_data_archive_full",
    /// A running database uses the copy.
    CopyServes => 409 "app_data_copy_serves",
    /// The agent that has the copy must be upgraded before it can save it.
    CopyOnOldAgent => 409 "app_data_copy_on_old_agent",
    /// An undo would not bring back the commits that only a retired member of the database has.
    UndoIncomplete => 409 "app_data_undo_incomplete",
    /// The app is a service, whose data belongs to its group.
    InGroup => 409 "app_data_in_group",
    /// The backup is a dump, and the app has no backup commands.
    DumpUnusable => 409 "app_data_dump_unusable",
    /// The operation has already ended.
    Ended => 409 "operation_ended",
    /// The operation is at a step that cannot be canceled.
    NotCancelable => 409 "operation_not_cancelable",
});

impl ConvertFrom<data::Data> for Data {
    fn convert_from(data: data::Data) -> Self {
        Data {
            node: data.node.0,
            path: data.path,
            waiting_since: data.waiting_since.map(time),
        }
    }
}

impl ConvertFrom<GiveUp> for data::Command {
    fn convert_from(GiveUp { app }: GiveUp) -> Self {
        data::Command::GiveUp { app: Name(app) }
    }
}

impl ConvertFrom<data::Event> for Event {
    fn convert_from(event: data::Event) -> Self {
        match event {
            data::Event::Found { app, node, path, .. } => Event::DataFound {
                app: app.0,
                node: node.0,
                path,
            },
            data::Event::Backups { app, event } => super::backups::event(app, event),
            data::Event::Directories { app, event } => directory_event(app, event),
            data::Event::Operation { app, event } => crate::operations::event(app, event),
            data::Event::Gone { app } => Event::DataGone { app: app.0 },
            data::Event::Awaited { app, waits } => Event::DataAwaited { app: app.0, waits },
            data::Event::GivenUp { app } => Event::DataGivenUp { app: app.0 },
        }
    }
}

fn directory_event(app: Name, event: DirectoryEvent) -> Event {
    let mut node = None;
    let mut reason = None;
    let (step, backup) = match event {
        DirectoryEvent::Reported { node: reporter, .. } => {
            node = Some(reporter.0);
            ("directories_reported", None)
        }
        DirectoryEvent::Adopted { .. } => ("directory_adopted", None),
        DirectoryEvent::Switched { .. } => ("switched", None),
        DirectoryEvent::Advanced { operation } => match *operation {
            Operation::SaveCopy(_) => ("saving", None),
            Operation::Unpack { .. } => ("unpacking", None),
            Operation::Switch { .. } => ("switching", None),
            Operation::Trial { .. } => ("checking", None),
            Operation::Revert { reason: why, .. } => {
                reason = Some(why.to_string());
                ("reverting", None)
            }
            Operation::Load(load) if load.step == data::LoadStep::Started => ("loading", load.backup()),
            Operation::Load(load) => ("saving", load.backup()),
        },
        DirectoryEvent::Failed(failure) => {
            reason = Some(failure.to_string());
            ("failed", None)
        }
        DirectoryEvent::PacksAdded { backup, .. } => ("stored_incrementally", Some(backup)),
        DirectoryEvent::BaseAdded(base) => ("recoverable", Some(base.backup)),
        DirectoryEvent::WalArchived(_) => ("log_archived", None),
        DirectoryEvent::PacksDistrusted { .. } => ("full_backup_due", None),
        DirectoryEvent::Unshelved(_) => ("restored_from_trash", None),
        DirectoryEvent::Rebuilding => ("rebuilding", None),
        DirectoryEvent::Archive(event) => {
            let step;
            (step, reason) = archive_step(event);
            (step, None)
        }
        DirectoryEvent::VersionChanging(change) => {
            reason = Some(format!("from {} to {}", change.from.version, change.to.version));
            ("changing_version", None)
        }
        DirectoryEvent::ChainClosed => ("log_ended", None),
        DirectoryEvent::WalExpired { .. } => ("log_expired", None),
        DirectoryEvent::ReplayPlanned(replay) => {
            reason = Some(format!("app `{}` as of {}", replay.source, time(replay.until).0));
            ("recovering", None)
        }
        DirectoryEvent::Abandoned => ("abandoned", None),
        DirectoryEvent::Committed { failover: None, .. } => ("committed", None),
        DirectoryEvent::Committed {
            failover: Some(failover),
            ..
        } => {
            node = Some(failover.node.0);
            ("failed_over", Some(failover.backup))
        }
        DirectoryEvent::Ordered { id, order } => {
            reason = Some(format!("copy {id}"));
            match order {
                Order::SetAside => ("copy_set_aside", None),
                Order::Delete => ("copy_deletion_requested", None),
            }
        }
        DirectoryEvent::Forgotten { id } => {
            reason = Some(format!("copy {id}"));
            ("copy_forgotten", None)
        }
        DirectoryEvent::BackedUp { backup } => ("latest_of_generation", Some(backup)),
        DirectoryEvent::GenerationEnded => ("generation_ended", None),
        DirectoryEvent::RestoredFrom { backup } => ("generation_started", Some(backup)),
        DirectoryEvent::GenerationResumed { .. } => ("generation_resumed", None),
        DirectoryEvent::BackupDeleted { backup } => ("deleted", Some(backup)),
        DirectoryEvent::Acknowledged { .. } => ("acknowledged", None),
        DirectoryEvent::Emptied(emptied) => ("directory_emptied", emptied.backup),
        DirectoryEvent::BackupRejected { backup } => ("rejected", Some(backup)),
        DirectoryEvent::Overwritten { backup } => ("overwritten", backup),
        DirectoryEvent::ImportEnded(imported) => match imported.end.outcome {
            data::LoadOutcome::Loaded => ("imported", None),
            outcome if outcome.is_unchanged() => ("import_rejected", None),
            _ => ("import_failed", None),
        },
        DirectoryEvent::BackupQueued(true) => ("queued", None),
        DirectoryEvent::BackupQueued(false) => ("dequeued", None),
        DirectoryEvent::VerificationBegan(verifying) => ("verifying", Some(verifying.backup)),
        DirectoryEvent::VerificationEnded { backup, result } => {
            reason = Some(result.details);
            let is_verified = result.outcome == data::VerifyOutcome::Verified;
            (
                if is_verified { "verified" } else { "not_verified" },
                Some(backup),
            )
        }
        DirectoryEvent::EvacuationRequested => ("move_requested", None),
        DirectoryEvent::EvacuationWithdrawn => ("move_withdrawn", None),
        DirectoryEvent::AbsenceSet { absence: Some(_) } => ("node_left", None),
        DirectoryEvent::AbsenceSet { absence: None } => ("node_returned", None),
        DirectoryEvent::Interrupted => ("interrupted", None),
    };
    Event::Backups {
        app: app.0,
        step: step.to_owned(),
        backup,
        node,
        reason,
    }
}

fn archive_step(event: data::ArchiveEvent) -> (&'static str, Option<String>) {
    use data::ArchiveEvent;
    match event {
        ArchiveEvent::Extended { segments, .. } => {
            ("log_extended", segments.last().map(|it| it.position.to_string()))
        }
        ArchiveEvent::Unproven => ("log_unchecked", None),
        ArchiveEvent::Checked { .. } => ("log_checked", None),
        ArchiveEvent::BaseAwaited { end, .. } => ("log_awaited", Some(end.to_string())),
        ArchiveEvent::GapFound(gap) => ("log_gap", Some(gap.cause.to_string())),
        ArchiveEvent::FellBehind(_) => ("behind_log", None),
        ArchiveEvent::BudgetSet { bytes, .. } => ("log_budget_set", Some(format!("{} MiB", bytes >> 20))),
        ArchiveEvent::Shortened => ("log_shortened", None),
        ArchiveEvent::FlushRequested => ("log_flush_requested", None),
        ArchiveEvent::Flushed => ("log_flushed", None),
        ArchiveEvent::RecoveryPlanned { .. } => ("recovery_planned", None),
        ArchiveEvent::Replayed(notes) => ("replayed", Some(notes)),
    }
}

endpoints! {
    tag "deployments";

    /// Abandon an app's unavailable data so that the app can start without it
    APP_DATA_GIVE_UP => give_up,
        Named(Write, App), writes, done;
}

async fn give_up(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let command = GiveUp { app: name }.convert();
    app.propose(call, AnyCommand::AppData(command)).await?.answer()
}

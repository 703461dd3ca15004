//! Commands on the directories of an app, and the decisions that need no switch.

use super::directories::*;
use super::draft::{Draft, Verdict};
use super::{ArchiveCommand, BackupCommand, Layout, WalBatch, archive};
use super::{
    DirectoryEvent, Event, Failure, LoadOutcome, PATH_BYTES_MAX, Refusal, StartFailure, VerifyOutcome,
};
use crate::core::mutant::{self, Mutant};
use crate::core::{Millis, NodeId, Range, Revision, check_label};
use crate::deployments::apps;
use crate::deployments::instances::bounded;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The maximum number of directories that are recorded for one app.
const COPIES_MAX: usize = 500;
/// The maximum number of rows, beyond which directories that belong to no app are not recorded.
const ROWS_MAX: usize = 20_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryCommand {
    /// Make a copy the current directory.
    Use {
        id: Uuid,
    },
    /// Return to the data from before the last restore, or cancel the restore in progress.
    Undo,
    /// Delete a copy. If its node `has_left` the cluster, only the record is deleted.
    Delete {
        id: Uuid,
        has_left: bool,
    },
    DeleteBackup {
        backup: u64,
    },
    /// End the alarms about a failover, a failed restore, unexpected copies and a directory that the app has emptied.
    Acknowledge,
    /// Move the data as soon as its node is drained or an observer.
    Evacuate,
    /// A node has these directories of the app.
    Report {
        store: Uuid,
        node: NodeId,
        directories: Vec<Observation>,
    },
    /// A node has unpacked the backup of a restore into this directory.
    Unpacked {
        since: Revision,
        node: NodeId,
        id: Uuid,
    },
    /// The app has stopped for the switch or the revert that began at this revision.
    Stopped {
        since: Revision,
    },
    /// The app has served from the new directory, or is not to run.
    Commit {
        since: Revision,
    },
    /// The app does not start on the new directory.
    Revert {
        since: Revision,
        reason: StartFailure,
    },
    /// Restore the latest backup on this node, because the node with the data has failed.
    FailOver {
        node: NodeId,
    },
    SetAbsence {
        absence: Option<Absence>,
    },
    /// The hook is about to load the dump that was requested at this revision.
    StartLoad {
        since: Revision,
    },
    FinishLoad {
        since: Revision,
        outcome: LoadOutcome,
        details: String,
    },
    /// End that load unless its hook has started.
    ExpireLoad {
        since: Revision,
    },
    /// Cancel all that was in progress when the cluster's backup was taken.
    Interrupt,
    /// Load a dump that is in the replica of an add-on's service app. `saves` backs up the present data first.
    Import {
        path: String,
        saves: bool,
    },
    /// Test whether a backup of an add-on restores.
    Verify {
        backup: u64,
    },
    FinishVerification {
        since: Revision,
        outcome: VerifyOutcome,
        details: String,
    },
    /// As [`BackupCommand::Made`] or [`BackupCommand::Import`].
    AddBackup {
        command: BackupCommand,
        layout: Layout,
    },
    /// The WAL in this directory is among the cluster's files.
    ArchiveWal {
        directory: Identity,
        batch: WalBatch,
    },
    /// The database stops archiving, or is about to be replaced within its directory.
    CloseChain,
    /// As [`BackupCommand::Ask`], for a backup that reads and stores everything again.
    AskForFullBackup,
    /// Restore the data that `source` had at a time, by default the latest that is archived.
    Recover {
        source: apps::Name,
        target: Option<Millis>,
        node: Option<NodeId>,
    },
    /// Have a member of a replicated database clone the primary into a new directory.
    Rebuild,
    /// Unpack the restore that was requested at this revision on this node. From feature level 13 on.
    ChooseNode {
        since: Revision,
        node: NodeId,
    },
    /// Unlike [`Undo`](DirectoryCommand::Undo), this does nothing once the operation has ended. From feature level 13 on.
    Cancel {
        operation: crate::operations::Id,
    },
    /// From feature level 13 on.
    Archive(ArchiveCommand),
    /// Change the major version of the database whose replica became active at `instance`. From feature level 13 on.
    Upgrade {
        change: Box<super::VersionChange>,
        instance: Revision,
    },
    /// Restore a directory that `holder` has of the database whose service app is `source`. From feature level 13 on.
    RestoreCopy {
        source: apps::Name,
        holder: apps::Name,
        id: Uuid,
    },
}

impl DirectoryCommand {
    /// This command for an app.
    pub fn on(self, app: &apps::Name) -> crate::Command {
        crate::Command::AppData(super::Command::Directories {
            app: app.clone(),
            command: self,
        })
    }

    /// Whether write access to the app is enough.
    pub(super) fn is_of_user(&self) -> bool {
        use DirectoryCommand::*;
        matches!(
            self,
            Use { .. }
                | Undo
                | Delete { .. }
                | DeleteBackup { .. }
                | Acknowledge
                | Import { .. }
                | Verify { .. }
                | Recover { .. }
                | RestoreCopy { .. }
                | AskForFullBackup
                | Cancel { .. }
                | Archive(ArchiveCommand::SetBudget { .. } | ArchiveCommand::Expire)
        )
    }
}

impl Draft<'_> {
    pub(super) fn decide_directories(&mut self, command: &DirectoryCommand) -> Verdict {
        match *command {
            DirectoryCommand::Use { id } => self.use_copy(id),
            DirectoryCommand::Undo => self.undo(),
            DirectoryCommand::Delete { id, has_left } => self.delete(id, has_left),
            DirectoryCommand::DeleteBackup { backup } => self.delete_backup(backup),
            DirectoryCommand::Acknowledge => self.acknowledge(),
            DirectoryCommand::Import { ref path, saves } => self.begin_import(path, saves),
            DirectoryCommand::Evacuate => {
                if self.data.is_some() && !self.row.is_leaving {
                    self.record(DirectoryEvent::EvacuationRequested);
                }
                Ok(())
            }
            DirectoryCommand::Report {
                store,
                node,
                ref directories,
            } => self.report(store, node, directories),
            DirectoryCommand::Unpacked { since, node, id } => self.unpacked(since, node, id),
            DirectoryCommand::Stopped { since } => self.stopped(since),
            DirectoryCommand::Commit { since } => self.end_trial(since, None),
            DirectoryCommand::Revert { since, ref reason } => self.end_trial(since, Some(reason.bounded())),
            DirectoryCommand::FailOver { node } => self.fail_over(node),
            DirectoryCommand::SetAbsence { absence } => {
                if self.data.is_some() && self.row.absence != absence {
                    self.record(DirectoryEvent::AbsenceSet { absence });
                }
                Ok(())
            }
            DirectoryCommand::StartLoad { since } => self.start_load(since),
            DirectoryCommand::FinishLoad {
                since,
                outcome,
                ref details,
            } => {
                self.finish_load(since, outcome, details);
                Ok(())
            }
            DirectoryCommand::ExpireLoad { since } => {
                self.expire_load(since);
                Ok(())
            }
            DirectoryCommand::Verify { backup } => self.begin_verification(backup),
            DirectoryCommand::FinishVerification {
                since,
                outcome,
                ref details,
            } => {
                self.finish_verification(since, outcome, details);
                Ok(())
            }
            DirectoryCommand::AddBackup {
                ref command,
                ref layout,
            } => self.add_backup(command, layout),
            DirectoryCommand::ArchiveWal { directory, batch } => self.archive_wal(directory, batch),
            DirectoryCommand::AskForFullBackup => {
                self.distrust_packs(self.backups.asked.is_some());
                self.decide_backups(&BackupCommand::Ask)
            }
            DirectoryCommand::CloseChain => {
                if !self.row.chains.is_empty() {
                    self.record(DirectoryEvent::ChainClosed);
                }
                Ok(())
            }
            DirectoryCommand::Recover {
                ref source,
                target,
                node,
            } => self.begin_recovery(source, target, node),
            DirectoryCommand::RestoreCopy {
                ref source,
                ref holder,
                id,
            } => self.restore_copy(source, holder, id),
            DirectoryCommand::Rebuild => self.rebuild(),
            DirectoryCommand::ChooseNode { since, node } => self.choose_node(since, node),
            DirectoryCommand::Cancel { operation } => self.cancel(operation),
            DirectoryCommand::Archive(ref command) => self.decide_archive(command),
            DirectoryCommand::Upgrade { ref change, instance } => self.begin_upgrade(change, instance),
            DirectoryCommand::Interrupt => {
                self.interrupt();
                Ok(())
            }
        }
    }

    fn report(&mut self, store: Uuid, node: NodeId, reported: &[Observation]) -> Verdict {
        let exists = apps::get(self.view, &self.app)?.is_some();
        let is_known = exists || self.data.is_some() || self.row != Directories::default();
        if !is_known
            && (check_label("app", &self.app.0).is_err()
                || DIRECTORIES.list(self.view, &Range::all(), ROWS_MAX)?.len() == ROWS_MAX)
        {
            return self.refuse(|app| Refusal::AppNotFound { app });
        }
        let (own, others): (Vec<_>, Vec<_>) = self
            .row
            .copies
            .iter()
            .partition(|copy| copy.store == store || copy.node == node);
        let is_home = self.data.as_ref().is_some_and(|data| data.store == store);
        // Other nodes must not be able to crowd out the current directory.
        let space = if is_home {
            REPORTED_MAX
        } else {
            COPIES_MAX.saturating_sub(others.len()).min(REPORTED_MAX)
        };
        let mut directories: Vec<Observation> = Vec::new();
        for observed in reported.iter().take(space) {
            let id = observed.identity.id;
            let is_taken = others.iter().any(|copy| copy.id() == id)
                || directories.iter().any(|earlier| earlier.identity.id == id)
                || (self.row.is_current(id) && !is_home);
            if !is_taken {
                directories.push(shortened(observed));
            }
        }
        let is_unchanged = own.len() == directories.len()
            && own.iter().zip(&directories).all(|(copy, observed)| {
                (copy.store, copy.node) == (store, node) && copy.observed.matches(observed)
            });
        let in_place = directories.iter().find(|it| it.kind == Kind::InPlace);
        let adopted = in_place
            .map(|it| it.identity)
            .filter(|_| is_home && self.row.current.is_none());
        let is_installed = self.row.is_installing && in_place.map(|it| it.identity) == self.row.current;
        // The app was deleted on request, and then its directory too.
        let is_gone = is_home
            && !exists
            && directories
                .iter()
                .all(|it| it.is_empty || it.kind != Kind::InPlace);
        let is_emptied = exists
            && !(self.row.may_be_empty || self.row.was_found_empty() || self.row.is_installing)
            && self.row.problem().is_none()
            && in_place.is_some_and(|it| it.is_empty && Some(it.identity) == self.row.current)
            && !super::is_external(self.view, &self.app)?;
        if is_emptied {
            let backup = self.row.latest_own_backup(&self.backups).map(|it| it.number);
            self.record(DirectoryEvent::Emptied(Emptied {
                backup: backup.or_else(|| self.row.emptied?.backup),
                is_requested: false,
            }));
        }
        if !is_unchanged || is_installed {
            self.record(DirectoryEvent::Reported {
                store,
                node,
                directories,
            });
        }
        if let Some(identity) = adopted {
            self.record(DirectoryEvent::Adopted { identity });
        }
        if is_gone && !self.row.is_installing {
            self.drop_data(Event::Gone {
                app: self.app.clone(),
            });
        }
        Ok(())
    }

    fn delete(&mut self, id: Uuid, has_left: bool) -> Verdict {
        let copy = self.copy(id)?;
        let exists = apps::get(self.view, &self.app)?.is_some();
        if self.row.is_current(id) {
            if exists {
                return self.refuse(|app| Refusal::CopyInUse { app });
            }
            self.drop_data(Event::GivenUp {
                app: self.app.clone(),
            });
        }
        let previous = self.row.previous().and_then(|previous| previous.identity);
        let is_needed = self.is_busy() || previous.is_some_and(|previous| previous.id == id);
        if is_needed && !mutant::on(Mutant::UndoTargetDeleted) {
            return self.refuse(|app| Refusal::Busy { app });
        }
        if has_left {
            self.record(DirectoryEvent::Forgotten { id });
        } else if copy.order != Some(Order::Delete) {
            let order = Order::Delete;
            self.record(DirectoryEvent::Ordered { id, order });
        }
        Ok(())
    }

    fn delete_backup(&mut self, backup: u64) -> Verdict {
        if self.backups.get(backup).is_none() {
            return self.refuse(|app| Refusal::BackupNotFound { app });
        }
        if self.is_busy() {
            return self.refuse(|app| Refusal::Busy { app });
        }
        // The next backup would reuse its number.
        if self.backups.kept.last().is_some_and(|last| last.number == backup) {
            return self.refuse(|app| Refusal::LatestBackup { app, backup });
        }
        self.record(DirectoryEvent::BackupDeleted { backup });
        Ok(())
    }

    fn acknowledge(&mut self) -> Verdict {
        if self.row == Directories::default() {
            self.declared()?;
        }
        let row = &self.row;
        let is_alarming = |copy: &&Directory| {
            row.is_unexpected(copy)
                || (matches!(copy.observed.kind, Kind::Temporary { .. }) && copy.order.is_none())
        };
        for id in Vec::from_iter(row.copies.iter().filter(is_alarming).map(Directory::id)) {
            let order = Order::SetAside;
            self.record(DirectoryEvent::Ordered { id, order });
        }
        // A database server never empties its own directory.
        let was_emptied = self.row.was_found_empty();
        let is_emptied = (was_emptied || self.row.problem() == Some(Problem::Empty))
            && crate::deployments::addons::served_by(self.view, &self.app)?.is_none();
        if is_emptied && !was_emptied {
            self.end_generation();
        }
        let archive = archive(self.view, &self.app)?;
        let has_alarm = self.row.emptied.is_some()
            || self.row.failover.is_some()
            || self.backups.failure.is_some()
            || archive.gap.is_some()
            || archive.is_shortened;
        if is_emptied || has_alarm {
            let may_be_empty = is_emptied || self.row.may_be_empty;
            self.record(DirectoryEvent::Acknowledged { may_be_empty });
        }
        Ok(())
    }

    fn interrupt(&mut self) {
        if self.is_busy() {
            self.record_failure(Failure::ClusterRestored);
        }
        if self.data.is_some() || self.row != Directories::default() {
            self.record(DirectoryEvent::Interrupted);
        }
    }

    /// A user no longer waits for the data. All copies are set aside, so that no node offers one of them instead.
    pub(super) fn give_up(&mut self) -> Verdict {
        let Some(data) = &self.data else {
            return self.refuse(|app| Refusal::NotFound { app });
        };
        if self.is_busy() {
            return self.refuse(|app| Refusal::Busy { app });
        }
        let node = data.node;
        if self.can_rebuild()? {
            return self.rebuild();
        }
        self.check_has_primary()?;
        if data.waiting_since.is_none()
            && self.row.problem().is_some()
            && super::is_external(self.view, &self.app)?
        {
            self.restart_without_directory();
            return Ok(());
        }
        let serving = self.serving()?;
        // A late report may have claimed a directory that was given up before. No replica can start on that one.
        let mut own = self.row.copies.iter().filter(|it| it.node == node).peekable();
        let is_set_aside = own.peek().is_some() && own.all(|it| it.observed.kind != Kind::InPlace);
        // A replica that is starting would then serve from the directory that was given up.
        let is_starting = !serving.live.is_empty()
            && self.row.problem().is_none()
            && !is_set_aside
            && self.has_level(SAFEGUARDS_FEATURE_LEVEL)?
            && apps::get(self.view, &self.app)?.is_some_and(|it| it.running);
        let serves = is_starting || serving.active.iter().any(|active| active.node == node);
        if serves && data.waiting_since.is_none() {
            return self.refuse(|app| Refusal::Available { app, node });
        }
        let row = &self.row;
        let unexpected = row.copies.iter().filter(|copy| row.is_unexpected(copy));
        for id in Vec::from_iter(unexpected.map(Directory::id)) {
            let order = Order::SetAside;
            self.record(DirectoryEvent::Ordered { id, order });
        }
        self.drop_data(Event::GivenUp {
            app: self.app.clone(),
        });
        let undo = self.row.current.map(|former| Undo::Directory(former.id));
        self.record(DirectoryEvent::Committed { undo, failover: None });
        let backup = (self.row.emptied.and_then(|it| it.backup))
            .or_else(|| self.row.failover_backup(&self.backups).map(|it| it.number));
        let is_external = super::is_external(self.view, &self.app)?;
        self.record(DirectoryEvent::Emptied(Emptied {
            backup: backup.filter(|_| !is_external),
            is_requested: true,
        }));
        Ok(())
    }

    /// `event` removes the app's [`Data`](super::Data).
    pub(super) fn drop_data(&mut self, event: Event) {
        self.events.push(event);
        self.end_generation();
        self.record(DirectoryEvent::Switched {
            to: None,
            is_installing: false,
        });
    }
}

fn shortened(observed: &Observation) -> Observation {
    let mut observed = observed.clone();
    observed.path = bounded(&observed.path, PATH_BYTES_MAX);
    if let Kind::Temporary { files } = &mut observed.kind {
        files.truncate(FILE_NAMES_MAX);
        for name in files {
            *name = bounded(name, PATH_BYTES_MAX);
        }
    }
    observed
}

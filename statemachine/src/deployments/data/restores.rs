//! Backups and restores from [`DIRECTORIES_FEATURE_LEVEL`] on: retention by generation, and the start of each operation.

use super::directories::*;
use super::draft::{Draft, Verdict};
use super::{
    Backup, BackupCommand, BackupEvent, Base, DirectoryEvent, Event, Failure, Layout, Refusal, UPLOADED,
    backups, default_time, is_external,
};
use crate::core::{NodeId, Revision};
use crate::files;

impl Draft<'_> {
    pub(super) fn decide_backups(&mut self, command: &BackupCommand) -> Verdict {
        match *command {
            BackupCommand::Restore { backup, .. } if is_external(self.view, &self.app)? => {
                self.begin_load(backup)
            }
            BackupCommand::Restore { backup: None, node }
                if default_time(self.view, &self.app, &self.row)?.is_some() =>
            {
                self.begin_recovery(&self.app.clone(), None, node)
            }
            BackupCommand::Restore { backup, node } => self.begin_restore(backup, node),
            BackupCommand::Move { node } => self.begin_move(command, node),
            BackupCommand::Ask if self.row.load().is_some() => self.refuse(|app| Refusal::Busy { app }),
            BackupCommand::Ask => {
                self.check_is_declared()?;
                self.check_is_not_loading()?;
                let is_queued = !self.decide_as_before(command)?;
                if is_queued != self.row.is_backup_queued {
                    self.record(DirectoryEvent::BackupQueued(is_queued));
                }
                Ok(())
            }
            BackupCommand::Made { .. } | BackupCommand::Import { .. } => {
                self.add_backup(command, &Layout::Archive)
            }
            BackupCommand::Loaded { .. } => self.loaded_in_place(command),
            BackupCommand::Fail { .. } => {
                let is_prepared = matches!(
                    self.row.operation,
                    Some(
                        Operation::SaveCopy(_)
                            | Operation::Unpack { .. }
                            | Operation::Switch { .. }
                            | Operation::Load(_)
                    )
                );
                let is_reverting = matches!(self.row.operation, Some(Operation::Revert { .. }));
                if is_reverting || !self.decide_as_before(command)? {
                    return Ok(());
                }
                self.ask_for_queued();
                if is_prepared {
                    // The backup may have failed to unpack because it is damaged.
                    self.distrust_packs(false);
                    self.reject_upload(self.backups.restoring.as_ref().and_then(|it| it.backup));
                    self.record(DirectoryEvent::Abandoned);
                }
                Ok(())
            }
            BackupCommand::Forget if self.declared()?.deleting => {
                self.forget();
                self.decide_as_before(command).map(drop)
            }
            BackupCommand::Resumed | BackupCommand::Forget => self.decide_as_before(command).map(drop),
        }
    }

    /// Adds the events that the command has at earlier levels, and returns whether there are any.
    fn decide_as_before(&mut self, command: &BackupCommand) -> Verdict<bool> {
        let events = backups::decide(self.view, self.ctx, &self.app, command)?.events;
        let has_effect = !events.is_empty();
        self.events.extend(events);
        Ok(has_effect)
    }

    pub(super) fn begin_restore(&mut self, backup: Option<u64>, node: Option<NodeId>) -> Verdict {
        let backup = backup.or_else(|| self.default_backup());
        let command = &BackupCommand::Restore { backup, node };
        let restoring = self.backups.restoring.as_ref();
        // Below feature level 13, the scheduler repeats a request to add the node that it has chosen.
        if restoring.is_some_and(|it| it.node.is_none() && it.backup.is_some() && it.backup == backup) {
            return self.decide_as_before(command).map(drop);
        }
        self.make_way()?;
        self.decide_as_before(command)?;
        self.reject_backups_after(self.default_backup());
        let chosen = backup.map_or(self.backups.kept.last(), |number| self.backups.get(number));
        let is_dump = chosen.is_some_and(|backup| backup.is_dump);
        if let Some(backup) = chosen.filter(|it| it.is_dump).map(|it| it.number)
            && self.has_level(SAFEGUARDS_FEATURE_LEVEL)?
            && !self.declared()?.spec.backup.uses_dumps()
        {
            return self.refuse(|app| Refusal::DumpUnusable { app, backup });
        }
        let purpose = Purpose::Restore { is_dump };
        self.advance(Operation::Unpack { purpose });
        Ok(())
    }

    /// Unlike a repeated request, this cannot begin a restore that was canceled meanwhile.
    pub(super) fn choose_node(&mut self, since: Revision, node: NodeId) -> Verdict {
        let waiting = self
            .backups
            .restoring
            .as_ref()
            .filter(|it| it.since == since && it.node.is_none());
        let Some(backup) = waiting.map(|it| it.backup) else {
            return Ok(());
        };
        self.decide_as_before(&BackupCommand::Restore {
            backup,
            node: Some(node),
        })
        .map(drop)
    }

    fn begin_move(&mut self, command: &BackupCommand, node: NodeId) -> Verdict {
        if self.data.as_ref().is_none_or(|data| data.node == node) {
            return self.decide_as_before(command).map(drop);
        }
        self.check_is_free_of_members(node)?;
        self.check_is_not_loading()?;
        self.make_way_for_move()?;
        if is_external(self.view, &self.app)? {
            self.restart_without_directory();
        } else {
            self.decide_as_before(command)?;
            let purpose = Purpose::Move;
            self.advance(Operation::Unpack { purpose });
        }
        Ok(())
    }

    /// The directory of an external database's client has only the last dump, so the client can start anywhere without it.
    pub(super) fn restart_without_directory(&mut self) {
        let purpose = Purpose::Move;
        self.hold(None, Operation::Switch { purpose, to: None });
    }

    /// Records that a restore from this backup has failed or is undone, if a user uploaded it.
    pub(super) fn reject_upload(&mut self, backup: Option<u64>) {
        let found = backup.and_then(|number| self.backups.get(number));
        if let Some(backup) = found.filter(|it| it.node == UPLOADED).map(|it| it.number) {
            self.record(DirectoryEvent::BackupRejected { backup });
        }
    }

    pub(super) fn fail_over(&mut self, node: NodeId) -> Verdict {
        // If the WAL did not replay in the last attempt, the backup alone is better than nothing.
        let has_failed = if self.has_level(SAFEGUARDS_FEATURE_LEVEL)? {
            self.row.unusable_at(&self.backups).is_some()
        } else {
            self.backups.failure.is_some() && matches!(self.row.last_failure, Some(Failure::Reverted(_)))
        };
        let replay = if has_failed {
            None
        } else {
            super::plan_replay(self.view, &self.app, None)?
        };
        let base = replay.as_ref().and_then(|it| self.backups.get(it.backup));
        let backup = base.or_else(|| self.row.failover_backup(&self.backups)).cloned();
        let (Some(data), Some(backup)) = (self.data.clone(), backup) else {
            return self.refuse(|app| Refusal::BackupNotFound { app });
        };
        let Some(lost_until) = data.waiting_since.filter(|_| !self.is_busy()) else {
            return Ok(());
        };
        self.make_way()?;
        if self.backups.asked.is_some() {
            self.record_failure(Failure::NodeUnavailable(data.node));
        }
        self.decide_as_before(&BackupCommand::Restore {
            backup: Some(backup.number),
            node: Some(node),
        })?;
        self.reject_backups_after(Some(backup.number));
        let failover = Failover {
            node: data.node,
            backup: backup.number,
            lost_from: replay.as_ref().map_or(backup.at, |it| it.until),
            lost_until,
        };
        let is_dump = backup.is_dump;
        let purpose = Purpose::Failover { is_dump, failover };
        self.advance(Operation::Unpack { purpose });
        replay.map_or(Ok(()), |replay| self.plan_recovery(replay, true))
    }

    /// The backups after `last` are of other data. Once the app has its own data again, they must still not be the default.
    pub(super) fn reject_backups_after(&mut self, last: Option<u64>) {
        let numbers = self.backups.kept.iter().map(|it| it.number);
        let later = numbers
            .filter(|it| last.is_some_and(|last| *it > last) && !self.row.rejected_backups.contains(it));
        for backup in Vec::from_iter(later) {
            self.record(DirectoryEvent::BackupRejected { backup });
        }
    }

    pub(super) fn default_backup(&self) -> Option<u64> {
        self.row.default_backup(self.data.as_ref(), &self.backups)
    }

    fn latest_own_backup(&self) -> Option<&Backup> {
        self.row.latest_own_backup(&self.backups)
    }

    /// An agent of an earlier release has replaced the directory in one step, which cannot be reverted.
    fn loaded_in_place(&mut self, command: &BackupCommand) -> Verdict {
        let purpose = match self.row.operation {
            Some(Operation::Unpack { purpose }) => purpose,
            Some(_) => return Ok(()),
            None => Purpose::Restore { is_dump: false },
        };
        if self.decide_as_before(command)? {
            self.begin_generation(purpose);
            self.record(DirectoryEvent::Switched {
                to: None,
                is_installing: false,
            });
            self.commit(purpose, self.row.current)?;
        }
        Ok(())
    }

    pub(super) fn begin_generation(&mut self, purpose: Purpose) {
        if purpose == Purpose::Move {
            return;
        }
        self.end_generation();
        if let Some(backup) = self.backups.restoring.as_ref().and_then(|it| it.backup) {
            self.record(DirectoryEvent::RestoredFrom { backup });
        }
    }

    /// Protects the latest backup of the data that is being replaced from retention.
    pub(super) fn end_generation(&mut self) {
        if self.row.last_backup.is_none()
            && let Some(backup) = self.latest_own_backup().map(|backup| backup.number)
        {
            self.record(DirectoryEvent::BackedUp { backup });
        }
        self.record(DirectoryEvent::GenerationEnded);
    }

    pub(super) fn add_backup(&mut self, command: &BackupCommand, layout: &Layout) -> Verdict {
        if self.row.saved_copy().is_some() {
            return self.copy_saved(command);
        }
        let is_import = matches!(command, BackupCommand::Import { .. });
        if is_import && self.row.load().is_some() {
            return self.refuse(|app| Refusal::Busy { app });
        }
        let made = backups::decide(self.view, self.ctx, &self.app, command)?
            .events
            .pop();
        let Some(Event::Backups {
            event: BackupEvent::Made { backup, .. },
            ..
        }) = made
        else {
            return Ok(());
        };
        let number = backup.number;
        if let Some(load) = self.row.load().cloned() {
            return self.saved_before_load(backup, load);
        }
        // Without a running replica, a node copies the directory, which has at most an old dump.
        if !is_import && !backup.is_dump && is_external(self.view, &self.app)? {
            self.record_failure(Failure::ServiceNotRunning(self.app.clone()));
            return Ok(());
        }
        let own = self.latest_own_backup().map(|own| own.number);
        let protected = own.filter(|_| is_import);
        self.record_backups(BackupEvent::Made {
            backup,
            keep: u32::MAX,
        });
        if let Some(backup) = if is_import { protected } else { Some(number) } {
            self.record(DirectoryEvent::BackedUp { backup });
        }
        let row = Directories {
            chains: self.expire_wal()?,
            ..self.row.clone()
        };
        self.record_layout(number, layout)?;
        let mut kept = super::retained(&self.backups, &row, &self.declared()?.spec.backup, self.ctx.now);
        kept.extend(protected);
        // The automatic backup after a restore must not displace the backup that the user may try next.
        if layout.is_base() && self.row.last_backup.is_none() && self.row.origin.is_some() {
            kept.extend(self.backups.kept.iter().map(|backup| backup.number));
        }
        let older = self.backups.kept.iter().rev().map(|backup| backup.number);
        for backup in Vec::from_iter(older.filter(|number| !kept.contains(number))) {
            self.record(DirectoryEvent::BackupDeleted { backup });
        }
        if !is_import {
            self.ask_for_queued();
        }
        Ok(())
    }

    fn record_layout(&mut self, backup: u64, layout: &Layout) -> Verdict {
        match (layout, self.backups.asked) {
            (&Layout::Base { from }, Some(requested)) => self.record(DirectoryEvent::BaseAdded(Base {
                backup,
                requested,
                from,
            })),
            (&Layout::LocatedBase { from, end }, Some(requested)) => {
                self.add_base(
                    Base {
                        backup,
                        requested,
                        from,
                    },
                    end,
                )?;
            }
            (Layout::Incremental { packs }, _) => {
                for pack in packs {
                    if files::held(self.view, &super::holder(&self.app, *pack))?.is_empty() {
                        return self.refuse(|app| Refusal::PackMissing { app });
                    }
                }
                self.record(DirectoryEvent::PacksAdded {
                    backup,
                    packs: packs.clone(),
                });
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn distrust_packs(&mut self, includes_next: bool) {
        let through = self.backups.kept.last().map_or(0, |it| it.number) + u64::from(includes_next);
        self.record(DirectoryEvent::PacksDistrusted { through });
    }

    pub(super) fn ask_for_queued(&mut self) {
        if self.row.is_backup_queued {
            self.record(DirectoryEvent::BackupQueued(false));
            self.record_backups(BackupEvent::Asked);
        }
    }

    /// The app is being deleted with its backups. Its directories stay.
    fn forget(&mut self) {
        match self.row.operation.clone() {
            Some(Operation::Revert {
                previous,
                is_disposable,
                reason,
            }) => self.revert(&previous, is_disposable, reason),
            Some(_) => self.record(DirectoryEvent::Abandoned),
            None => {}
        }
        for backup in Vec::from_iter(self.backups.kept.iter().map(|backup| backup.number)) {
            self.record(DirectoryEvent::BackupDeleted { backup });
        }
        // A new app of this name numbers its backups from 1.
        if self.row.distrusted_through > 0 {
            self.record(DirectoryEvent::PacksDistrusted { through: 0 });
        }
        if !self.row.chains.is_empty() {
            self.record(DirectoryEvent::WalExpired { kept: Vec::new() });
        }
        if self.row.failover.is_some() || self.row.emptied.is_some() {
            self.record(DirectoryEvent::Acknowledged { may_be_empty: false });
        }
    }
}

//! Replaces an app's current directory with another one, and returns to the previous one if the app does not start.
//!
//! Restores, moves, failovers and `onward app data use` all end in these steps. Nodes only rename directories here, so the
//! previous data stays intact until a user deletes it.

use super::directories::*;
use super::draft::{Draft, Verdict};
use super::{
    BackupEvent, Data, DirectoryEvent, Event, Failure, Load, LoadStep, PATH_BYTES_MAX, Refusal, Restoring,
    StartFailure, is_external,
};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, NodeId, Revision};
use crate::deployments::instances::{self, bounded};
use crate::deployments::{addons, apps};
use uuid::Uuid;

impl Directory {
    /// The event that moves an app's data to this directory's node.
    pub(super) fn found(&self, app: &apps::Name) -> Event {
        let parent = self
            .observed
            .path
            .rsplit_once('/')
            .map_or("", |(parent, _)| parent);
        Event::Found {
            app: app.clone(),
            store: self.store,
            node: self.node,
            path: bounded(&format!("{parent}/{app}"), PATH_BYTES_MAX),
        }
    }
}

impl Draft<'_> {
    /// Checks that other data can replace the app's data.
    pub(super) fn make_way(&mut self) -> Verdict {
        self.check_may_leave_group()?;
        self.make_way_for_move()
    }

    /// Checks that a new operation can begin.
    pub(super) fn make_way_for_move(&mut self) -> Verdict {
        self.check_is_declared()?;
        if self.is_busy() {
            return self.refuse(|app| Refusal::Restoring { app });
        }
        if let Some(id) = addons::served_by(self.view, &self.app)?
            && addons::configuration(self.view, &id)?.upgrade.is_some()
            && !self.serving()?.active.is_empty()
            && !self.stalls_upgrade()?
        {
            return self.refuse(|app| Refusal::Busy { app });
        }
        if let Some(Operation::Trial {
            purpose, previous, ..
        }) = self.row.operation.clone()
        {
            self.commit(purpose, previous.identity)?;
        }
        Ok(())
    }

    /// Nothing would carry out a request for an app that is being deleted.
    pub(super) fn check_is_declared(&self) -> Verdict {
        if self.declared()?.deleting && self.has_level(SAFEGUARDS_FEATURE_LEVEL)? {
            return self.refuse(|app| Refusal::AppNotFound { app });
        }
        Ok(())
    }

    /// A replica may consume the dump that it loads, so that a copy of the directory would have only a part of the data.
    pub(super) fn check_is_not_loading(&self) -> Verdict {
        let Some(Operation::Trial { since, .. }) = self.row.operation else {
            return Ok(());
        };
        let serving = self.serving()?;
        let mut has_started = !serving.live.is_empty() || serving.rollout.is_some();
        for (release, ordinal) in serving.ended {
            has_started |= instances::instance(self.view, &self.app, release, ordinal)?
                .is_some_and(|it| it.created > since);
        }
        if has_started && self.has_level(SAFEGUARDS_FEATURE_LEVEL)? {
            return self.refuse(|app| Refusal::Restoring { app });
        }
        Ok(())
    }

    /// Neither an observer nor an unreachable node runs hooks, so an upgrade cannot proceed until the data is elsewhere.
    fn stalls_upgrade(&self) -> Result<bool, Fault> {
        let observers = crate::log::standby::get(self.view)?.observers;
        let is_away = |data: &Data| observers.contains(&data.node) || data.waiting_since.is_some();
        Ok(self.has_level(SAFEGUARDS_FEATURE_LEVEL)? && self.data.as_ref().is_some_and(is_away))
    }

    /// Stops the app for the next step.
    pub(super) fn hold(&mut self, node: Option<NodeId>, next: Operation) {
        self.record_backups(BackupEvent::Restoring { backup: None, node });
        self.advance(next);
    }

    /// The request for which the app is stopped, if it was made at this revision.
    fn held_since(&self, since: Revision) -> Option<&Restoring> {
        let restoring = self.backups.restoring.as_ref();
        restoring.filter(|it| it.since == since && !it.is_loaded)
    }

    pub(super) fn use_copy(&mut self, id: Uuid) -> Verdict {
        if self.row.is_current(id) && self.row.problem().is_none() {
            return self.accept_older_data();
        }
        let copy = self.usable_copy(id)?;
        self.make_way()?;
        self.switch_to(&copy);
        Ok(())
    }

    pub(super) fn usable_copy(&self, id: Uuid) -> Verdict<Directory> {
        let copy = self.copy(id)?;
        if !copy.is_usable() {
            return self.refuse(|app| Refusal::CopyUnusable { app });
        }
        Ok(copy)
    }

    pub(super) fn switch_to(&mut self, copy: &Directory) {
        let (purpose, to) = (Purpose::Use, Some(copy.id()));
        self.hold(Some(copy.node), Operation::Switch { purpose, to });
    }

    pub(super) fn undo(&mut self) -> Verdict {
        // The backup that precedes an import has all data of its time.
        if self.row.operation.is_none()
            && !matches!(
                self.row.undo,
                Some(Undo::Backup(_) | Undo::Member(_) | Undo::AfterRetirement(_))
            )
            && let Some(member) = super::member_ahead(self.view, &self.app)?
        {
            return self.refuse(|app| Refusal::UndoIncomplete { app, member });
        }
        match (self.row.operation.clone(), self.row.undo) {
            (Some(Operation::Trial { since, .. }), _) => self.end_trial(since, Some(StartFailure::Canceled)),
            (
                Some(
                    Operation::Revert { .. }
                    | Operation::Load(Load {
                        step: LoadStep::Started,
                        ..
                    }),
                ),
                _,
            ) => self.refuse(|app| Refusal::Busy { app }),
            (Some(_), _) => {
                self.abandon(Failure::Canceled);
                Ok(())
            }
            (None, Some(Undo::Directory(id) | Undo::AfterRetirement(id))) if self.row.copy(id).is_some() => {
                self.reject_upload(self.row.origin);
                self.use_copy(id)
            }
            (None, Some(Undo::Backup(backup))) => {
                self.reject_backups_after(Some(backup));
                if is_external(self.view, &self.app)? {
                    self.begin_load(Some(backup))
                } else {
                    self.begin_restore(Some(backup), None)
                }
            }
            (None, Some(Undo::Member(id))) => self.undo_with_member(id),
            (None, _) => self.refuse(|app| Refusal::NothingToUndo { app }),
        }
    }

    pub(super) fn unpacked(&mut self, since: Revision, node: NodeId, id: Uuid) -> Verdict {
        let Some(restoring) = self.held_since(since).filter(|it| it.node == Some(node)) else {
            return Ok(());
        };
        let purpose = match self.row.operation {
            Some(Operation::Unpack { purpose }) => purpose,
            Some(_) => return Ok(()),
            // The restore began at an earlier feature level.
            None => {
                let backup = restoring.backup.and_then(|number| self.backups.get(number));
                Purpose::Restore {
                    is_dump: backup.is_some_and(|backup| backup.is_dump),
                }
            }
        };
        if self.copy(id)?.node != node || self.row.is_current(id) {
            return self.refuse(|app| Refusal::CopyNotFound { app });
        }
        self.advance(Operation::Switch {
            purpose,
            to: Some(id),
        });
        Ok(())
    }

    pub(super) fn stopped(&mut self, since: Revision) -> Verdict {
        let serving = self.serving()?;
        if self.held_since(since).is_none() || !serving.live.is_empty() || serving.rollout.is_some() {
            return Ok(());
        }
        match self.row.operation.clone() {
            Some(Operation::Switch { .. }) if self.is_dump_outdated(since)? => {
                self.abandon(Failure::ServerRestarted);
            }
            Some(Operation::Switch {
                purpose,
                to: Some(id),
            }) => {
                self.follow_version(purpose, id)?;
                self.switch(purpose, id);
            }
            Some(Operation::Switch { purpose, to: None }) => {
                if addons::replication::group_of(self.view, &self.app)?.is_some() {
                    self.drop_for_rebuild();
                } else {
                    self.drop_data(Event::GivenUp {
                        app: self.app.clone(),
                    });
                }
                self.record_backups(BackupEvent::Resumed);
                self.commit(purpose, None)?;
            }
            Some(Operation::Revert {
                previous,
                is_disposable,
                reason,
            }) => self.revert(&previous, is_disposable, reason),
            _ => {}
        }
        Ok(())
    }

    fn switch(&mut self, purpose: Purpose, id: Uuid) {
        let Some(copy) = self.row.copy(id).cloned() else {
            return self.abandon(Failure::CopyGone);
        };
        let generation = match (purpose, self.row.current) {
            (Purpose::Move, Some(current)) => current.generation,
            _ => self.row.next_generation(),
        };
        self.begin_generation(purpose);
        if let Some(backup) = copy.backup.filter(|_| purpose == Purpose::Use) {
            self.record(DirectoryEvent::RestoredFrom { backup });
        }
        self.events.push(copy.found(&self.app));
        self.record(DirectoryEvent::Switched {
            to: Some(Identity { id, generation }),
            is_installing: true,
        });
        self.record_backups(BackupEvent::Loaded);
        self.advance(Operation::Trial {
            purpose,
            previous: Previous {
                data: self.data.clone(),
                identity: self.row.current,
                was_usable: self.row.problem().is_none(),
                last_backup: self.row.latest_own_backup(&self.backups).map(|it| it.number),
                origin: self.row.origin,
            },
            since: self.ctx.revision,
        });
    }

    /// Whether a replica has received traffic, and so may have acknowledged writes.
    pub(super) fn has_served(&self, since: Revision) -> Result<bool, Fault> {
        let serving = self.serving()?;
        for (release, ordinal) in serving.live.into_iter().chain(serving.ended) {
            let row = instances::instance(self.view, &self.app, release, ordinal)?;
            if row.is_some_and(|row| row.created > since && row.active_from.is_some()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn end_trial(&mut self, trial: Revision, failure: Option<StartFailure>) -> Verdict {
        let Some(Operation::Trial {
            purpose,
            previous,
            since,
        }) = self.row.operation.clone()
        else {
            return Ok(());
        };
        if since != trial {
            return Ok(());
        }
        let is_awaited = self.backups.restoring.is_some();
        // A group returns to its previous data even if some services have run, so what they wrote is kept.
        let is_group = apps::get(self.view, &self.app)?.is_some_and(|row| row.spec.is_group());
        match failure {
            Some(reason) if is_group || !self.has_served(since)? => {
                let revert = Operation::Revert {
                    previous,
                    // While the app was stopped, a one-off command may have written to it.
                    is_disposable: is_awaited && purpose != Purpose::Use && !is_group,
                    reason,
                };
                self.hold(self.data.as_ref().map(|data| data.node), revert);
            }
            _ => {
                if is_awaited {
                    self.record_backups(BackupEvent::Resumed);
                }
                self.commit(purpose, previous.identity)?;
            }
        }
        Ok(())
    }

    pub(super) fn commit(&mut self, purpose: Purpose, previous: Option<Identity>) -> Verdict {
        // The app is back on the directory with the writes that a failover had left behind.
        let home = self.data.as_ref().map(|data| data.node);
        if purpose == Purpose::Use && self.row.failover.is_some_and(|it| Some(it.node) == home) {
            let may_be_empty = self.row.may_be_empty;
            self.record(DirectoryEvent::Acknowledged { may_be_empty });
        }
        if purpose == Purpose::Use {
            self.reject_backups_after(self.row.last_backup.or(self.row.origin));
        }
        let replaced = previous.filter(|previous| match purpose {
            // The source of a move has no data that its destination lacks.
            Purpose::Move => false,
            // A superseded directory may have been chosen again.
            Purpose::Use => !self.row.is_current(previous.id),
            Purpose::Restore { .. } | Purpose::Failover { .. } => true,
        });
        let undo = if purpose != Purpose::Move && self.has_level(SAFEGUARDS_FEATURE_LEVEL)? {
            self.undo_with_all_commits(previous, replaced)?
        } else {
            None
        };
        self.record(DirectoryEvent::Committed {
            undo: undo.or(replaced.map(|previous| Undo::Directory(previous.id))),
            failover: match purpose {
                Purpose::Failover { failover, .. } if !mutant::on(Mutant::FailoverWithoutAlarm) => {
                    Some(failover)
                }
                _ => None,
            },
        });
        Ok(())
    }

    pub(super) fn revert(&mut self, previous: &Previous, is_disposable: bool, reason: StartFailure) {
        let app = self.app.clone();
        self.events.push(match previous.data.clone() {
            Some(data) => Event::Found {
                app,
                store: data.store,
                node: data.node,
                path: data.path,
            },
            None => Event::GivenUp { app },
        });
        self.record(DirectoryEvent::Switched {
            to: previous.identity,
            is_installing: previous.identity.is_some() && previous.was_usable,
        });
        self.record(DirectoryEvent::GenerationResumed {
            last_backup: previous.last_backup,
            origin: previous.origin,
        });
        if let Some(Identity { id, .. }) = self.row.current
            && (is_disposable || mutant::on(Mutant::RevertDeletesData))
        {
            let order = Order::Delete;
            self.record(DirectoryEvent::Ordered { id, order });
        }
        if is_disposable {
            self.reject_upload(self.row.origin.filter(|_| self.row.origin != previous.origin));
        }
        let was_reachable = previous
            .data
            .as_ref()
            .is_none_or(|data| data.waiting_since.is_none());
        self.record_failure(if previous.was_usable && was_reachable {
            Failure::Reverted(reason)
        } else {
            Failure::StillUnusable(reason)
        });
        self.record(DirectoryEvent::Abandoned);
    }
}

//! The step that a restore and a forced activation share: it advances every number that clients or other servers may have
//! seen since the state was copied. Notification IDs follow from the skipped revisions.

use super::restore::RestoreError;
use super::restore_fixups::Settling;
use onward_statemachine::recovery::{self, Cause, Drill, advances, numbers};
use onward_statemachine::standby::FORK_GAP;
use onward_statemachine::{Command, Reply, Revision, objects, system};

impl Settling<'_> {
    /// Skips the revisions that the former cluster may have used, and lands `first` together with the record of that.
    pub(super) fn skip_revisions(
        &mut self,
        cause: Cause,
        drill: Option<Drill>,
        mut first: Vec<Command>,
    ) -> Result<(), RestoreError> {
        let shared = Revision(self.last.index);
        let level = self.disk.read(system::gate)?.feature_level;
        // The other servers of a standby site may run an earlier release. A restored cluster has no other servers.
        if level < recovery::FEATURE_LEVEL && cause == Cause::ForcedActivation {
            self.last.index += FORK_GAP;
            return self.land(Command::Batch(first)).map(drop);
        }
        let required = self.disk.read(recovery::level_of_restore)?;
        if level < required && cause == Cause::Restore {
            let level = required;
            first.insert(0, Command::System(system::Command::RaiseFeatureLevel { level }));
        }
        let is_first = self.disk.read(recovery::skips)?.is_empty();
        let serial = self.next_serial(self.disk.read(recovery::builtin_serial)?, is_first);
        first.push(Command::Recovery(recovery::Command::Begin {
            cause,
            shared,
            serial,
            drill,
        }));
        self.last.index = numbers::skipped_revision(shared, self.wall_time).0;
        self.land(Command::Batch(first)).map(drop)
    }

    /// Follows [`Settling::skip_revisions`]. An interrupted activation repeats it.
    pub(super) fn advance_numbers(&mut self) -> Result<(), RestoreError> {
        let commands = self.disk.read(|view| {
            let skips = recovery::skips(view)?;
            let is_first = skips.len() <= 1;
            let continued = skips.into_keys().next_back().unwrap_or_default();
            let mut commands = Vec::from_iter(advances::etcd_revision(view, self.now)?);
            commands.extend(advances::serials(view, continued, |serial| {
                self.next_serial(serial, is_first)
            })?);
            Ok(commands)
        })?;
        self.land_all(&commands)?;
        self.advance_storages()
    }

    fn next_serial(&self, serial: u32, is_first: bool) -> u32 {
        numbers::next_serial(serial, self.copied_at, self.wall_time, is_first)
    }

    fn advance_storages(&mut self) -> Result<(), RestoreError> {
        for (owner, _) in self.disk.read(objects::owners)? {
            if owner != objects::IMPORTER {
                let before = Revision(self.last.index + 1);
                self.land(Command::Objects(objects::Command::Abandon { owner, before }))?;
            }
        }
        let storages = self.disk.read(|view| objects::storages(view, None, usize::MAX))?;
        for (storage, _) in storages.items {
            let vote = advances::empty_transaction(storage, self.node, self.reason);
            let finished = self.land(vote).and_then(|reply| match reply {
                Reply::Objects(objects::Reply::Voted { transaction, .. }) => {
                    self.land(Command::Objects(objects::Command::Finish {
                        storage,
                        transaction,
                    }))
                }
                reply => Ok(reply),
            });
            // A storage that is being imported accepts no transactions.
            if !matches!(finished, Err(RestoreError::Refused(_))) {
                finished?;
            }
        }
        Ok(())
    }
}

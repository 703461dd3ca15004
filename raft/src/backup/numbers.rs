//! The step that a restore and a forced activation share: it advances every number that clients or other servers may have
//! seen since the state was copied. Notification IDs follow from the skipped revisions.

use super::restore::RestoreError;
use super::restore_fixups::Settling;
use onward_statemachine::dns::zones::{self, Name, Zone};
use onward_statemachine::objects::{self, Metadata, VoteRequest};
use onward_statemachine::recovery::{self, Cause, Drill, numbers};
use onward_statemachine::services::kv::{self, versions};
use onward_statemachine::standby::FORK_GAP;
use onward_statemachine::{Command, Fault, Reply, Revision, View, system};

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
        if level < recovery::FEATURE_LEVEL {
            let level = recovery::FEATURE_LEVEL;
            first.insert(0, Command::System(system::Command::RaiseFeatureLevel { level }));
        }
        let serial = self.next_serial(self.disk.read(recovery::builtin_serial)?);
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
        self.advance_etcd_revision()?;
        self.advance_zones()?;
        self.advance_storages()
    }

    fn next_serial(&self, serial: u32) -> u32 {
        numbers::next_serial(serial, self.copied_at, self.wall_time)
    }

    /// No cluster makes a revision per microsecond, so the time is later than all that etcd clients have seen.
    fn advance_etcd_revision(&mut self) -> Result<(), RestoreError> {
        if self.disk.read(system::gate)?.feature_level >= kv::FEATURE_LEVEL {
            let last = self.disk.read(versions::timeline)?.revision();
            let revision = (last + versions::REVISION_MARGIN)
                .max(self.now.0 * 1000)
                .min(versions::REVISION_MAX);
            self.land(Command::Kv(kv::Command::Advance { revision }))?;
        }
        Ok(())
    }

    /// Secondary name servers transfer a zone only if its serial has risen (RFC 1034, 4.3.5).
    fn advance_zones(&mut self) -> Result<(), RestoreError> {
        let commands = self.disk.read(|view| {
            let continued = recovery::skips(view)?.into_keys().next_back().unwrap_or_default();
            let mut commands = Vec::new();
            for (zone, row) in zones::list(view, None, usize::MAX)?.items {
                if row.modified < continued && owns_serial(view, &zone, &row)? {
                    commands.push(Command::Zones(zones::Command::Change {
                        zone,
                        sets: Vec::new(),
                        expect: None,
                        soa: Some(zones::with_serial_of(&row.soa, self.next_serial(row.serial()))),
                    }));
                }
            }
            Ok(commands)
        })?;
        self.land_all(&commands).map(drop)
    }

    /// A ZEO client refuses a server whose last transaction is older than its cache, so each storage gets an empty one.
    fn advance_storages(&mut self) -> Result<(), RestoreError> {
        for (owner, _) in self.disk.read(objects::owners)? {
            if owner != objects::IMPORTER {
                let before = Revision(self.last.index + 1);
                self.land(Command::Objects(objects::Command::Abandon { owner, before }))?;
            }
        }
        let storages = self.disk.read(|view| objects::storages(view, None, usize::MAX))?;
        for (storage, _) in storages.items {
            let vote = objects::Command::Vote {
                storage,
                transaction: None,
                owner: self.node,
                pieces: Vec::new(),
                ballot: VoteRequest {
                    metadata: Metadata {
                        description: self.reason.as_bytes().to_vec(),
                        ..Metadata::default()
                    },
                    tid: None,
                    ops: Vec::new(),
                    blobs: Vec::new(),
                },
            };
            let finished = self.land(Command::Objects(vote)).and_then(|reply| match reply {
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

/// The serial of a secondary zone is its primary's, and that of a pre-signed zone is covered by a signature.
fn owns_serial(view: &dyn View, zone: &Name, row: &Zone) -> Result<bool, Fault> {
    let is_presigned = matches!(
        zones::node(view, &row.content(zone), zone)?,
        zones::Node::Sets(sets) if sets.contains_key(&zones::kind::RRSIG)
    );
    Ok(!is_presigned && zones::origin(view, zone)?.is_none())
}

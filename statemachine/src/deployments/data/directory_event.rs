//! Changes to the directories of an app.

use super::archive::{self, ARCHIVES};
use super::backups::{BACKUPS, backups};
use super::directories::*;
use super::stored::PACKS;
use super::types::get;
use super::versions::{self, VERSIONS};
use super::wal::{WAL, delete_others};
use crate::core::{Context, Fault, NodeId, Txn};
use crate::deployments::apps::Name;
use crate::log::system;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryEvent {
    /// These are all directories of the app that a node has.
    Reported {
        store: Uuid,
        node: NodeId,
        directories: Vec<Observation>,
    },
    /// The directory that the app already uses has this identity.
    Adopted {
        identity: Identity,
    },
    /// Another directory is the current one, and the former one is to be set aside.
    Switched {
        to: Option<Identity>,
        is_installing: bool,
    },
    /// An operation began, or reached its next step.
    Advanced {
        operation: Box<Operation>,
    },
    /// The operation ended without an effect on the data.
    Abandoned,
    /// The operation is complete.
    Committed {
        undo: Option<Undo>,
        failover: Option<Failover>,
    },
    Ordered {
        id: Uuid,
        order: Order,
    },
    /// The node of a directory has left the cluster.
    Forgotten {
        id: Uuid,
    },
    BackedUp {
        backup: u64,
    },
    /// The latest backup is the last of its generation.
    GenerationEnded,
    /// The current generation begins with the data of this backup.
    RestoredFrom {
        backup: u64,
    },
    /// A revert continues the previous generation.
    GenerationResumed {
        last_backup: Option<u64>,
        origin: Option<u64>,
    },
    BackupDeleted {
        backup: u64,
    },
    Acknowledged {
        may_be_empty: bool,
    },
    EvacuationRequested,
    AbsenceSet {
        absence: Option<Absence>,
    },
    /// The state was restored from a backup, so none of its orders may still be carried out.
    Interrupted,
    /// The app continues with an empty directory. Retention keeps the backup that has its data.
    Emptied(Emptied),
    BackupRejected {
        backup: u64,
    },
    /// An import has changed the data in place. Retention keeps the backup from before, and an undo restores it.
    Overwritten {
        backup: Option<u64>,
    },
    ImportEnded(super::Imported),
    /// Whether another backup is to follow the one in progress.
    BackupQueued(bool),
    VerificationBegan(super::Verifying),
    VerificationEnded {
        backup: u64,
        result: super::Verification,
    },
    /// Ends the backup or the restore in progress.
    Failed(super::Failure),
    PacksAdded {
        backup: u64,
        packs: Vec<crate::files::Digest>,
    },
    BaseAdded(super::Base),
    WalArchived(super::WalBatch),
    /// Later WAL does not continue the archived one.
    ChainClosed,
    WalExpired {
        kept: Vec<super::Chain>,
    },
    ReplayPlanned(super::Replay),
    PacksDistrusted {
        through: u64,
    },
    /// A member of a replicated database is to clone the primary into a new directory.
    Rebuilding,
    /// The backups of a deleted app have returned from the trash.
    Unshelved(Box<super::Shelf>),
    /// The data no longer has to leave its node.
    EvacuationWithdrawn,
    Archive(super::ArchiveEvent),
    /// The data of the operation in progress needs another major version of its server.
    VersionChanging(Box<super::VersionChange>),
}

pub(super) fn evolve(
    txn: &mut Txn<'_>,
    ctx: &Context,
    app: &Name,
    event: &DirectoryEvent,
) -> Result<(), Fault> {
    let mut row = directories(txn, app)?;
    let chains = row.chains.len();
    match event {
        DirectoryEvent::Reported {
            store,
            node,
            directories,
        } => replace_copies(&mut row, *store, *node, directories),
        DirectoryEvent::Adopted { identity } => {
            set_order(&mut row, identity.id, None);
            row.current = Some(*identity);
            // The archived WAL is that of all members, and continues.
            if let Some(former) = row.rebuilding.take() {
                let own = row.chains.iter_mut();
                for chain in
                    own.filter(|it| it.directory.is_some_and(|it| it.generation == former.generation))
                {
                    chain.directory = row.current;
                }
            }
        }
        &DirectoryEvent::Switched { to, is_installing } => {
            if let Some(former) = row.current {
                set_order(&mut row, former.id, Some(Order::SetAside));
            }
            if let Some(to) = to {
                set_order(&mut row, to.id, None);
                row.rebuilding = None;
                row.obsolete.clear();
                row.last_generation = row.last_generation.max(to.generation);
            }
            row.current = to;
            row.is_installing = is_installing;
            row.absence = None;
        }
        DirectoryEvent::Advanced { operation } => {
            // After a failed restore, an undo must not reach further back than the user expects.
            let restored = match **operation {
                Operation::Unpack {
                    purpose: Purpose::Restore { .. },
                } => backups(txn, app)?.restoring.and_then(|it| it.backup),
                Operation::Load(ref load) => load.backup(),
                _ => None,
            };
            if restored.is_some_and(|backup| row.undo != Some(Undo::Backup(backup))) {
                row.undo = None;
            }
            if matches!(
                **operation,
                Operation::SaveCopy(_)
                    | Operation::Unpack { .. }
                    | Operation::Switch {
                        purpose: Purpose::Use,
                        ..
                    }
                    | Operation::Load(_)
            ) {
                row.replay = None;
            }
            row.verifying = None;
            row.is_backup_queued = false;
            row.operation = Some(Operation::clone(operation));
            if let Some(previous) = row.previous().cloned() {
                let id = previous.identity.map(|identity| identity.id);
                set_backup(&mut row, id, previous.last_backup.or(previous.origin));
            }
            row.is_leaving = false;
        }
        DirectoryEvent::Failed(failure) => {
            let reason = String::new();
            super::backups::evolve(txn, ctx, app, &super::BackupEvent::Failed { reason })?;
            row.last_failure = Some(failure.clone());
        }
        DirectoryEvent::Abandoned => {
            row.operation = None;
            row.replay = None;
        }
        DirectoryEvent::PacksAdded { backup, packs } => PACKS.put(txn, &(app.clone(), *backup), packs),
        DirectoryEvent::BaseAdded(base) => row.open_chain(ctx.revision, ctx.now).bases.push(*base),
        DirectoryEvent::WalArchived(batch) => {
            WAL.put(txn, &(app.clone(), ctx.revision.0), batch);
            let chain = row.open_chain(ctx.revision, ctx.now);
            chain.last = ctx.revision;
            chain.until = chain.until.max(batch.until);
        }
        DirectoryEvent::PacksDistrusted { through } => row.distrusted_through = *through,
        DirectoryEvent::Rebuilding => {
            row.rebuilding = row.current.or(row.rebuilding);
            row.obsolete.extend(row.current.map(|it| it.id));
            row.emptied = None;
        }
        DirectoryEvent::Unshelved(shelf) => shelf.write(txn, app, &mut row),
        DirectoryEvent::Archive(_) | DirectoryEvent::VersionChanging(_) => {}
        DirectoryEvent::ChainClosed => row.close_chain(),
        DirectoryEvent::WalExpired { kept } => {
            delete_others(txn, app, kept)?;
            row.chains.clone_from(kept);
        }
        DirectoryEvent::ReplayPlanned(replay) => row.replay = Some(replay.clone()),
        &DirectoryEvent::Committed { undo, failover } => {
            let is_replaced = matches!(
                row.operation.take(),
                Some(Operation::Trial { purpose, .. } | Operation::Unpack { purpose }) if purpose != Purpose::Move
            );
            row.undo = undo;
            if is_replaced {
                row.replaced = ctx.revision;
            }
            row.emptied.take_if(|_| is_replaced);
            if failover.is_none() {
                clear_failure(txn, app)?;
            }
            row.failover = match (row.failover, failover) {
                // The alarm must cover both periods.
                (Some(first), Some(second)) => Some(Failover {
                    lost_from: first.lost_from.min(second.lost_from),
                    ..second
                }),
                (first, second) => second.or(first),
            };
        }
        &DirectoryEvent::Ordered { id, order } => set_order(&mut row, id, Some(order)),
        DirectoryEvent::Forgotten { id } => row.copies.retain(|copy| copy.id() != *id),
        DirectoryEvent::BackedUp { backup } => {
            row.last_backup = Some(*backup);
        }
        DirectoryEvent::GenerationEnded => {
            row.final_backups.extend(row.last_backup.take());
            row.origin = None;
        }
        DirectoryEvent::RestoredFrom { backup } => {
            row.origin = Some(*backup);
            row.rejected_backups.remove(backup);
        }
        &DirectoryEvent::Emptied(emptied) => {
            row.emptied = Some(emptied).filter(|it| !it.is_requested || it.backup.is_some());
            row.final_backups.extend(emptied.backup);
            if emptied.is_requested {
                row.replaced = ctx.revision;
                row.rebuilding = None;
                row.obsolete.clear();
                let former = row.undo_copy().map(Directory::id);
                set_backup(&mut row, former, emptied.backup);
            } else {
                row.last_backup = emptied.backup;
            }
        }
        &DirectoryEvent::Overwritten { backup } => {
            row.undo = backup.map(Undo::Backup);
            row.tested_at = None;
            if let Some(backup) = backup {
                row.final_backups.insert(backup);
                row.last_backup = None;
                // Until the next backup, a failover has no other.
                row.origin = Some(backup);
            }
            clear_failure(txn, app)?;
        }
        DirectoryEvent::ImportEnded(imported) => {
            row.operation = None;
            row.last_import = Some(imported.clone());
        }
        DirectoryEvent::BackupRejected { backup } => row.rejected_backups.extend([*backup]),
        &DirectoryEvent::GenerationResumed { last_backup, origin } => {
            if row.emptied.is_none() {
                row.final_backups.retain(|backup| Some(*backup) != last_backup);
            }
            row.last_backup = last_backup;
            row.origin = origin;
        }
        &DirectoryEvent::BackupDeleted { backup } => {
            PACKS.delete(txn, &(app.clone(), backup));
            for chain in &mut row.chains {
                chain.bases.retain(|base| base.backup != backup);
            }
            if system::gate(txn)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL {
                for copy in &mut row.copies {
                    copy.backup.take_if(|it| *it == backup);
                }
                if let Some(emptied) = &mut row.emptied {
                    emptied.backup.take_if(|it| *it == backup);
                }
                if let Some(Operation::Trial { previous, .. } | Operation::Revert { previous, .. }) =
                    &mut row.operation
                {
                    previous.last_backup.take_if(|it| *it == backup);
                    previous.origin.take_if(|it| *it == backup);
                }
            }
            row.verifications.remove(&backup);
            row.verifying.take_if(|it| it.backup == backup);
            row.final_backups.remove(&backup);
            row.rejected_backups.remove(&backup);
            row.last_backup.take_if(|last| *last == backup);
            row.origin.take_if(|origin| *origin == backup);
            row.undo.take_if(|undo| *undo == Undo::Backup(backup));
            let mut all = backups(txn, app)?;
            all.kept.retain(|kept| kept.number != backup);
            BACKUPS.put(txn, app, &all);
        }
        DirectoryEvent::Acknowledged { may_be_empty } => {
            row.failover = None;
            row.may_be_empty = *may_be_empty;
            row.emptied = None;
            clear_failure(txn, app)?;
        }
        DirectoryEvent::BackupQueued(is_queued) => row.is_backup_queued = *is_queued,
        DirectoryEvent::VerificationBegan(verifying) => row.verifying = Some(*verifying),
        DirectoryEvent::VerificationEnded { backup, result } => row.end_verification(*backup, result),
        DirectoryEvent::EvacuationRequested => row.is_leaving = true,
        DirectoryEvent::EvacuationWithdrawn => row.is_leaving = false,
        DirectoryEvent::AbsenceSet { absence } => row.absence = *absence,
        DirectoryEvent::Interrupted => {
            for copy in row.copies.iter_mut().filter(|copy| copy.order.is_some()) {
                copy.order = Some(Order::SetAside);
            }
            row.operation = None;
            row.is_installing = false;
            row.is_leaving = false;
            // The node has deleted the WAL that it archived after the cluster's backup.
            row.close_chain();
            row.absence = get(txn, app)?.map(|_| Absence::NotRejoined);
        }
    }
    archive::evolve(txn, ctx, app, event, (&row, row.chains.len() > chains))?;
    versions::evolve(txn, app, event, &row)?;
    let copies = &row.copies;
    row.obsolete.retain(|id| {
        copies
            .iter()
            .any(|it| it.id() == *id && it.order != Some(Order::Delete))
    });
    // A restore from the trash returns the backups before it declares the app.
    if row.copies.is_empty()
        && row.current.is_none()
        && crate::deployments::apps::get(txn, app)?.is_none()
        && backups(txn, app)?.kept.is_empty()
    {
        DIRECTORIES.delete(txn, app);
        if ARCHIVES.contains(txn, app)? {
            ARCHIVES.delete(txn, app);
        }
        if VERSIONS.contains(txn, app)? {
            VERSIONS.delete(txn, app);
        }
    } else {
        DIRECTORIES.put(txn, app, &row);
    }
    Ok(())
}

fn clear_failure(txn: &mut Txn<'_>, app: &Name) -> Result<(), Fault> {
    let mut all = backups(txn, app)?;
    if all.failure.take().is_some() {
        BACKUPS.put(txn, app, &all);
    }
    Ok(())
}

fn set_order(row: &mut Directories, id: Uuid, order: Option<Order>) {
    for copy in row.copies.iter_mut().filter(|copy| copy.id() == id) {
        copy.order = order;
    }
}

fn set_backup(row: &mut Directories, id: Option<Uuid>, backup: Option<u64>) {
    for copy in row.copies.iter_mut().filter(|copy| Some(copy.id()) == id) {
        copy.backup = backup;
    }
}

fn replace_copies(row: &mut Directories, store: Uuid, node: NodeId, reported: &[Observation]) {
    let is_own = |copy: &mut Directory| copy.store == store || copy.node == node;
    let known = Vec::from_iter(row.copies.extract_if(.., is_own));
    for observed in reported {
        let identity = observed.identity;
        let same = known.iter().find(|copy| copy.observed.identity == identity);
        row.copies.push(Directory {
            observed: observed.clone(),
            store,
            node,
            order: same.and_then(|copy| copy.order),
            backup: same.and_then(|copy| copy.backup),
        });
        row.last_generation = row.last_generation.max(identity.generation);
        if row.current == Some(identity) && observed.kind == Kind::InPlace {
            row.is_installing = false;
        }
    }
}

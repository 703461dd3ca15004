//! Transactions that vote before they are committed, as those of ZODB do.
//!
//! A transaction that has voted locks the objects that it touches. Others that vote for one of them wait, in the order
//! in which they voted, and their votes are settled by the entry that releases the lock. All objects of a transaction
//! are locked together or not at all, so no two wait for each other.

use super::command::{Refusal, Reply, refuse};
use super::pending::*;
use super::settle::PreparedTransaction;
use super::types::*;
use super::unfinished::{self, voted};
use super::{Event, Oid, Storage, evolve, import, query};
use crate::core::{Accepted, Context, Decision, Fault, NodeId, Revision, Stop, Txn, View};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

type Decided = Decision<Event, Refusal, Reply>;

/// The row of a storage that was opened and not dropped.
pub(super) fn about(view: &dyn View, storage: Storage) -> Result<super::About, Stop<Refusal>> {
    let about = STORAGES.get(view, &storage)?.filter(|about| !about.is_dropped);
    about.ok_or(Stop::Refuse(Refusal::NoStorage))
}

pub(super) fn pending(
    view: &dyn View,
    storage: Storage,
    transaction: Revision,
) -> Result<Pending, Stop<Refusal>> {
    let pending = unfinished::pending(view, storage, transaction)?;
    pending.ok_or(Stop::Refuse(Refusal::NotPending { transaction }))
}

/// Adds pieces to the stored data, and checks the limits.
pub(super) fn store(stored: &mut Vec<Stored>, pieces: &[Piece]) -> Result<(), Stop<Refusal>> {
    for piece in pieces {
        let size = piece.bytes.len() as u64;
        match stored.last_mut() {
            Some(last) if last.data == piece.data => {
                last.parts += 1;
                last.size += size;
            }
            Some(last) if last.data > piece.data => {
                return refuse(Refusal::DataOrder { data: piece.data });
            }
            _ => stored.push(Stored {
                data: piece.data,
                parts: 1,
                size,
            }),
        }
    }
    let total = stored.iter().map(|stored| stored.size).sum();
    if let Some(length) = stored
        .iter()
        .map(|stored| stored.size)
        .find(|size| *size > RECORD_BYTES_MAX)
    {
        return refuse(Refusal::RecordLength { length });
    }
    match total {
        length if length > TRANSACTION_BYTES_MAX => refuse(Refusal::TransactionLength { length }),
        _ => Ok(()),
    }
}

/// Takes data of a transaction that will vote.
pub(super) fn stage(
    view: &dyn View,
    ctx: &Context,
    (storage, transaction): (Storage, Option<Revision>),
    owner: NodeId,
    pieces: &[Piece],
) -> Decided {
    about(view, storage)?;
    let mut row = match transaction {
        Some(transaction) => pending(view, storage, transaction)?,
        None => Pending::begin(owner, ctx),
    };
    if row.phase != Phase::Open {
        return refuse(Refusal::Voted);
    }
    let parts = row.stored.last().copied();
    store(&mut row.stored, pieces)?;
    let transaction = transaction.unwrap_or(ctx.revision);
    Ok(Accepted {
        events: vec![Event::Stored {
            storage,
            transaction,
            after: parts,
            pieces: pieces.to_vec(),
            pending: row,
        }],
        reply: Some(Reply::Stored { transaction }),
    })
}

pub(super) fn vote(
    view: &dyn View,
    ctx: &Context,
    (storage, transaction): (Storage, Option<Revision>),
    owner: NodeId,
    pieces: &[Piece],
    ballot: &VoteRequest,
) -> Decided {
    let about = about(view, storage)?;
    if import::is_importing(view, ctx.now, storage, &about)? {
        return refuse(Refusal::Importing);
    }
    let mut row = match transaction {
        Some(transaction) => pending(view, storage, transaction)?,
        None => Pending::begin(owner, ctx),
    };
    let has_objects = match row.phase {
        Phase::Open => false,
        Phase::Conflicting(_) => true,
        Phase::Waiting(_) | Phase::Ready(_) | Phase::Failed(_) => return refuse(Refusal::Voted),
    };
    let last_part = row.stored.last().copied();
    store(&mut row.stored, pieces)?;
    let more: u64 = row.stored.iter().map(|stored| stored.size).sum();
    if let Some(quota) = about
        .settings
        .quota
        .filter(|quota| about.bytes + more > *quota && more > 0)
    {
        let bytes = about.bytes;
        return refuse(Refusal::Quota { bytes, more, quota });
    }
    check_ballot(view, storage, &row, ballot)?;
    match has_objects {
        true => {
            row.ballot.ops.extend_from_slice(&ballot.ops);
            row.ballot.blobs.extend_from_slice(&ballot.blobs);
        }
        false => row.ballot = ballot.clone(),
    }
    let transaction = transaction.unwrap_or(ctx.revision);
    // A transaction that already holds locks does not wait, and ignores waiting ones: two might wait for each other.
    let counts = |row: &Pending| row.holds() || !has_objects && matches!(row.phase, Phase::Waiting(_));
    row.phase = match is_taken(view, storage, transaction, &row.ballot.ops, counts)? {
        true if has_objects => return refuse(Refusal::Taken),
        true => Phase::Waiting(ctx.revision),
        false => match settle(view, storage, transaction, &row, &about)? {
            Phase::Failed(failure) => return refuse(Refusal::Failed(failure)),
            phase => phase,
        },
    };
    let verdict = VoteResult::from(&row.phase);
    Ok(Accepted {
        events: vec![Event::Voted {
            storage,
            transaction,
            after: last_part,
            pieces: pieces.to_vec(),
            pending: row,
        }],
        reply: Some(Reply::Voted { transaction, verdict }),
    })
}

fn settle(
    view: &dyn View,
    storage: Storage,
    transaction: Revision,
    pending: &Pending,
    about: &super::About,
) -> Result<Phase, Fault> {
    let voter = PreparedTransaction {
        view,
        storage,
        transaction,
        pending,
        packed: about.packed,
        seen: RefCell::default(),
    };
    voter.settle()
}

fn check_ballot(
    view: &dyn View,
    storage: Storage,
    row: &Pending,
    ballot: &VoteRequest,
) -> Result<(), Stop<Refusal>> {
    let VoteRequest {
        metadata, tid, ops, ..
    } = ballot;
    metadata.check()?;
    let length = row.ballot.ops.len() + ops.len();
    if length > OPS_MAX {
        return refuse(Refusal::PartLength {
            part: super::Part::Writes,
            length,
            max: OPS_MAX,
        });
    }
    let last = query::head(view, storage)?.tid;
    if let Some(tid) = tid.filter(|tid| *tid <= last || *tid > super::Tid::MAX) {
        return refuse(Refusal::TidOrder { tid, last });
    }
    for op in ops {
        let (oid, data) = match *op {
            Op::Store { oid, data, .. } => (oid, Some(data)),
            Op::Restore { oid, content } => match content {
                Restored::Data(data) => (oid, Some(data)),
                Restored::Same(_) | Restored::Deleted => (oid, None),
            },
            Op::Delete { oid, .. } | Op::Check { oid, .. } => (oid, None),
            Op::Undo { .. } => continue,
        };
        if oid > OID_MAX {
            return refuse(Refusal::OidRange { oid });
        }
        if let Some(data) = data.filter(|data| row.stored(*data).is_none()) {
            return refuse(Refusal::DataOrder { data });
        }
    }
    Ok(())
}

/// Whether another transaction, among those that `counts` selects, touches an object that this one touches.
fn is_taken(
    view: &dyn View,
    storage: Storage,
    transaction: Revision,
    ops: &[Op],
    counts: impl Fn(&Pending) -> bool,
) -> Result<bool, Fault> {
    let mut touched = None;
    for (other, row) in voted(view, storage)? {
        if other == transaction || !counts(&row) {
            continue;
        }
        let mine = match &touched {
            Some(mine) => mine,
            None => touched.insert(Touched::by(view, storage, ops)?),
        };
        if mine.meets(&Touched::by(view, storage, &row.ballot.ops)?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a transaction that voted has locked one of these objects: no other may write them then.
pub(super) fn is_held(
    view: &dyn View,
    storage: Storage,
    writes: &BTreeSet<Oid>,
    checks: &BTreeSet<Oid>,
) -> Result<bool, Fault> {
    for (_, row) in voted(view, storage)? {
        if row.holds() && Touched::by(view, storage, &row.ballot.ops)?.meets_sets(writes, checks) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a transaction has voted that is not committed yet.
pub(super) fn is_in_use(view: &dyn View, storage: Storage) -> Result<bool, Fault> {
    Ok(!voted(view, storage)?.is_empty())
}

pub(super) fn finish(view: &dyn View, ctx: &Context, storage: Storage, transaction: Revision) -> Decided {
    let row = pending(view, storage, transaction)?;
    let Phase::Ready(prepared) = row.phase else {
        return refuse(Refusal::NotReady { transaction });
    };
    let last = query::head(view, storage)?.tid;
    let following = || last.following(ctx.now).ok_or(Refusal::TidsExhausted { last });
    let tid = match row.ballot.tid {
        Some(tid) if tid > last => tid,
        Some(tid) => return refuse(Refusal::TidOrder { tid, last }),
        None => following().map_err(Stop::Refuse)?,
    };
    let place = |change: &Change| match change.holds {
        Payload::Bytes {
            place:
                DataLocation::Stored {
                    transaction: of,
                    data,
                    ..
                },
            ..
        } if of == transaction => Some(data),
        _ => None,
    };
    let used: BTreeSet<u32> = prepared.changes.iter().filter_map(place).collect();
    let unused = |stored: &Stored| !used.contains(&stored.data);
    let committed = Event::Finished {
        storage,
        transaction,
        tid,
        metadata: row.ballot.metadata,
        changes: prepared.changes,
        blobs: prepared.blobs,
        counted: prepared.counted,
        unused: row.stored.into_iter().filter(unused).collect(),
    };
    let mut events = vec![committed];
    release(view, ctx, storage, &mut events)?;
    Ok(Accepted {
        events,
        reply: Some(Reply::Committed { tid }),
    })
}

/// Aborts a transaction. Also succeeds if it no longer exists.
pub(super) fn abort(view: &dyn View, ctx: &Context, storage: Storage, transaction: Revision) -> Decided {
    let Some(row) = unfinished::pending(view, storage, transaction)? else {
        return Ok(Accepted::unchanged());
    };
    let mut events = vec![Event::Aborted {
        storage,
        transaction,
        stored: row.stored,
    }];
    release(view, ctx, storage, &mut events)?;
    Ok(Accepted::events(events))
}

/// Aborts the transactions that a node began before a revision, because the node or its clients are gone.
pub(super) fn abandon(view: &dyn View, ctx: &Context, owner: NodeId, before: Revision) -> Decided {
    let mut gone: BTreeMap<Storage, Vec<Event>> = BTreeMap::new();
    for (storage, transaction, row) in unfinished::everywhere(view)? {
        if row.owner == owner && transaction < before {
            gone.entry(storage).or_default().push(Event::Aborted {
                storage,
                transaction,
                stored: row.stored,
            });
        }
    }
    let mut events = Vec::new();
    for (storage, mut aborted) in gone {
        release(view, ctx, storage, &mut aborted)?;
        events.append(&mut aborted);
    }
    Ok(Accepted::events(events))
}

/// Settles the votes that waited for locks which `events` release, and appends the resulting events.
fn release(
    view: &dyn View,
    ctx: &Context,
    storage: Storage,
    events: &mut Vec<Event>,
) -> Result<(), Stop<Refusal>> {
    let mut waiting = Vec::new();
    for (transaction, row) in voted(view, storage)? {
        if let Phase::Waiting(since) = row.phase {
            waiting.push((since, transaction, row));
        }
    }
    if waiting.is_empty() {
        return Ok(());
    }
    waiting.sort_by_key(|(since, ..)| *since);
    let about = about(view, storage)?;
    let mut after = Txn::new(view);
    for event in events.iter() {
        evolve(&mut after, ctx, event)?;
    }
    let mut before: Vec<Touched> = Vec::new();
    for (_, row) in voted(&after, storage)? {
        if row.holds() {
            before.push(Touched::by(&after, storage, &row.ballot.ops)?);
        }
    }
    for (_, transaction, row) in waiting {
        // The transaction may be among those being aborted.
        if !PENDING.contains(&after, &(storage, transaction.0))? {
            continue;
        }
        let touched = Touched::by(&after, storage, &row.ballot.ops)?;
        if !before.iter().any(|other| other.meets(&touched)) {
            let phase = settle(&after, storage, transaction, &row, &about)?;
            let has_failed = matches!(phase, Phase::Failed(_));
            events.push(Event::Settled {
                storage,
                transaction,
                phase,
            });
            if has_failed {
                continue;
            }
        }
        before.push(touched);
    }
    Ok(())
}

impl Pending {
    fn begin(owner: NodeId, ctx: &Context) -> Self {
        Pending {
            owner,
            begun: ctx.now,
            stored: Vec::new(),
            ballot: VoteRequest::default(),
            phase: Phase::Open,
        }
    }
}

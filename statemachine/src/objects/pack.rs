//! Packing: removing revisions that were replaced long ago, and unreferenced objects.
//!
//! A member finds these revisions by reading all of them. Here they are removed a few at a time, so that commits can
//! come between.

use super::command::{Refusal, Reply, refuse};
use super::storage::{About, Pack, Settings};
use super::tid::Newest;
use super::types::*;
use super::{Event, Oid, Storage, Tid, blobs, import, query, segments, vote};
use crate::core::{Accepted, Context, Decision, Fault, Revision, Txn, View};
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The feature level from which a storage is not packed during an import.
const IMPORT_CHECK_FEATURE_LEVEL: u32 = 12;

/// The most revisions that are removed at once.
pub const SWEEP_MAX: usize = 10_000;

type Decided = Decision<Event, Refusal, Reply>;

/// Revisions of one transaction to remove.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    pub tid: Tid,
    /// The objects, each with whether its bytes stay, because a later revision repeats them.
    pub oids: Vec<(Oid, bool)>,
}

/// The removals of one step of a pack.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swept {
    pub revisions: u64,
    pub bytes: u64,
    /// Objects that existed.
    pub objects: u64,
}

pub(super) fn set(view: &dyn View, storage: Storage, settings: &Settings) -> Decided {
    if vote::about(view, storage)?.settings == *settings {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::StorageSet {
        storage,
        settings: *settings,
    }))
}

/// Begins a pack. A pack up to an earlier transaction than the last pack has nothing to do.
pub(super) fn begin(view: &dyn View, ctx: &Context, storage: Storage, until: Tid) -> Decided {
    let about = vote::about(view, storage)?;
    // The rest of the file may refer to objects and revisions that look unused now.
    if system::gate(view)?.feature_level >= IMPORT_CHECK_FEATURE_LEVEL
        && import::is_importing(view, ctx.now, storage, &about)?
    {
        return refuse(Refusal::Importing);
    }
    let until = until.min(query::head(view, storage)?.tid);
    if until <= about.packed {
        return Ok(Accepted::unchanged());
    }
    let pack = Pack {
        until,
        collect: !about.settings.keep_unreferenced,
        asked: ctx.revision,
    };
    Ok(Accepted::event(Event::PackBegun { storage, pack }))
}

pub(super) fn sweep(view: &dyn View, storage: Storage, removals: &[Removal]) -> Decided {
    let about = vote::about(view, storage)?;
    let length = removals.iter().map(|removal| removal.oids.len()).sum();
    if length > SWEEP_MAX {
        let (part, max) = (super::Part::Writes, SWEEP_MAX);
        return refuse(Refusal::PartLength { part, length, max });
    }
    if let Some(Removal { tid, .. }) = removals.iter().find(|removal| removal.tid > about.packed) {
        return refuse(Refusal::NotPacked { tid: *tid });
    }
    let oids = removals
        .iter()
        .flat_map(|removal| removal.oids.iter().map(|(oid, _)| *oid));
    if vote::is_held(view, storage, &oids.collect(), &BTreeSet::new())? {
        return refuse(Refusal::Taken);
    }
    let mut swept = Swept::default();
    let mut present = Vec::new();
    for Removal { tid, oids } in removals {
        if query::written(view, storage, *tid)?.is_none() {
            continue;
        }
        let mut there = Vec::new();
        for (oid, stays) in oids {
            let Some(record) = query::record(view, storage, *oid, *tid)? else {
                continue;
            };
            swept.revisions += 1;
            swept.bytes += record.size().unwrap_or(0);
            let is_current = query::current(view, storage, *oid)?.is_some_and(|(newest, _)| newest == *tid);
            swept.objects += u64::from(is_current && record.size().is_some());
            there.push((*oid, *stays));
        }
        present.push(Removal {
            tid: *tid,
            oids: there,
        });
    }
    if present.is_empty() {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::Swept {
        storage,
        removals: present,
        swept,
    }))
}

pub(super) fn end(view: &dyn View, storage: Storage, asked: Revision) -> Decided {
    match vote::about(view, storage)?.pack {
        Some(pack) if pack.asked == asked => Ok(Accepted::event(Event::PackEnded { storage })),
        _ => Ok(Accepted::unchanged()),
    }
}

pub(super) fn change(
    txn: &mut Txn<'_>,
    storage: Storage,
    change: impl FnOnce(&mut About),
) -> Result<(), Fault> {
    let mut about = STORAGES.expect(txn, &storage)?;
    change(&mut about);
    STORAGES.put(txn, &storage, &about);
    Ok(())
}

/// Takes revisions away, and the transactions that have none any more.
pub(super) fn remove(
    txn: &mut Txn<'_>,
    storage: Storage,
    removals: &[Removal],
    swept: &Swept,
) -> Result<(), Fault> {
    let mut gone_for_good = 0;
    for Removal { tid, oids } in removals {
        let key = (storage, *tid);
        for (oid, stays) in oids {
            let revision = (storage, *oid, Newest(*tid));
            let holds = RECORDS.expect(txn, &revision)?.holds(*tid);
            RECORDS.delete(txn, &revision);
            blobs::remove(txn, storage, *oid, *tid)?;
            match holds {
                Payload::Bytes { place, .. } if !stays => segments::delete_data(txn, storage, *oid, place)?,
                _ => {}
            }
            gone_for_good += u64::from(query::current(txn, storage, *oid)?.is_none());
        }
        let gone: BTreeSet<Oid> = oids.iter().map(|(oid, _)| *oid).collect();
        let mut written = WRITES.expect(txn, &key)?;
        written.retain(|oid| !gone.contains(oid));
        if written.is_empty() {
            WRITES.delete(txn, &key);
            TRANSACTIONS.delete(txn, &key);
        } else {
            let mut transaction = TRANSACTIONS.expect(txn, &key)?;
            transaction.writes = written.len() as u32;
            TRANSACTIONS.put(txn, &key, &transaction);
            WRITES.put(txn, &key, &written);
        }
    }
    let mut head = query::head(txn, storage)?;
    head.objects -= swept.objects;
    HEAD.put(txn, &storage, &head);
    change(txn, storage, |about| {
        about.revisions -= swept.revisions;
        about.bytes -= swept.bytes;
        about.oids -= gone_for_good;
    })
}

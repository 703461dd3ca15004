//! The transactions that are not committed.
//!
//! Their rows come and go with every commit. A scan would pass over the remains of all earlier ones, so one row for
//! each storage lists the current ones.

use super::pending::{Pending, Phase};
use super::types::*;
use super::{Blob, Storage};
use crate::core::{Fault, Millis, NodeId, Range, Revision, Txn, View};
use std::collections::{BTreeMap, BTreeSet};

/// A transaction that is not committed, by the revision that it began with.
pub fn pending(view: &dyn View, storage: Storage, transaction: Revision) -> Result<Option<Pending>, Fault> {
    PENDING.get(view, &(storage, transaction.0))
}

/// All transactions of a storage that are not committed, oldest first.
pub fn all_pending(view: &dyn View, storage: Storage) -> Result<Vec<(Revision, Pending)>, Fault> {
    rows(view, storage, |_| true)
}

/// The uncommitted transactions that have voted. The others may be large, and affect no other transaction yet.
pub(super) fn voted(view: &dyn View, storage: Storage) -> Result<Vec<(Revision, Pending)>, Fault> {
    rows(view, storage, |has_voted| has_voted)
}

fn rows(
    view: &dyn View,
    storage: Storage,
    wanted: impl Fn(bool) -> bool,
) -> Result<Vec<(Revision, Pending)>, Fault> {
    let began = UNFINISHED.get(view, &storage)?.unwrap_or_default().into_iter();
    let row = |(began, _)| Ok((Revision(began), PENDING.expect(view, &(storage, began))?));
    began
        .filter(|(_, has_voted)| wanted(*has_voted))
        .map(row)
        .collect()
}

/// The uncommitted transactions of all storages.
pub(super) fn everywhere(view: &dyn View) -> Result<Vec<(Storage, Revision, Pending)>, Fault> {
    let mut all = Vec::new();
    for (storage, _) in UNFINISHED.list(view, &Range::all(), usize::MAX)? {
        let rows = all_pending(view, storage)?.into_iter();
        all.extend(rows.map(|(transaction, row)| (storage, transaction, row)));
    }
    Ok(all)
}

/// The nodes whose clients have transactions that are not committed, and when the first of these began.
pub fn owners(view: &dyn View) -> Result<BTreeMap<NodeId, Millis>, Fault> {
    let mut owners = BTreeMap::new();
    for (_, _, row) in everywhere(view)? {
        let first = owners.entry(row.owner).or_insert(row.begun);
        *first = row.begun.min(*first);
    }
    Ok(owners)
}

/// The transactions that clients of a node have begun and not ended.
pub fn owned(view: &dyn View, owner: NodeId) -> Result<BTreeSet<(Storage, Revision)>, Fault> {
    let own = everywhere(view)?
        .into_iter()
        .filter(|(.., row)| row.owner == owner);
    Ok(own
        .map(|(storage, transaction, _)| (storage, transaction))
        .collect())
}

/// Whether an uncommitted transaction is going to refer to a blob.
pub(super) fn wants_blob(
    view: &dyn View,
    storage: Storage,
    wanted: impl Fn(&Blob) -> bool,
) -> Result<bool, Fault> {
    let pending = voted(view, storage)?;
    let mut blobs = pending.iter().flat_map(|(_, row)| &row.ballot.blobs);
    Ok(blobs.any(|(_, blob)| wanted(blob)))
}

pub(super) fn put(
    txn: &mut Txn<'_>,
    storage: Storage,
    transaction: Revision,
    row: &Pending,
) -> Result<(), Fault> {
    PENDING.put(txn, &(storage, transaction.0), row);
    let mut began = UNFINISHED.get(txn, &storage)?.unwrap_or_default();
    let entry = (transaction.0, row.phase != Phase::Open);
    match began.binary_search_by_key(&entry.0, |(began, _)| *began) {
        Ok(place) if began[place] == entry => return Ok(()),
        Ok(place) => began[place] = entry,
        Err(place) => began.insert(place, entry),
    }
    UNFINISHED.put(txn, &storage, &began);
    Ok(())
}

pub(super) fn remove(txn: &mut Txn<'_>, storage: Storage, transaction: Revision) -> Result<(), Fault> {
    PENDING.delete(txn, &(storage, transaction.0));
    let mut began = UNFINISHED.get(txn, &storage)?.unwrap_or_default();
    if let Ok(place) = began.binary_search_by_key(&transaction.0, |(began, _)| *began) {
        began.remove(place);
        match began.is_empty() {
            true => UNFINISHED.delete(txn, &storage),
            false => UNFINISHED.put(txn, &storage, &began),
        }
    }
    Ok(())
}

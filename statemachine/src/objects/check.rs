//! Invariants of objects.

use super::pending::Phase;
use super::tid::Newest;
use super::types::*;
use super::{Storage, query, segments};
use crate::compat::storage_key::ByDigest;
use crate::core::{Fault, Key as _, Order, Range, View, Violation};
use std::collections::BTreeSet;
use std::ops::ControlFlow;

pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut storages = BTreeSet::from([Storage::FIRST]);
    let mut broken = |what: String| violations.push(Violation::new("objects", what));
    STORAGE_NAMES.scan(view, &Range::all(), Order::Ascending, |name, storage| {
        if STORAGES
            .get(view, &storage)?
            .is_none_or(|about| about.name != name)
        {
            broken(format!(
                "stored ZODB data is inconsistent: storage `{name}` is listed but does not exist"
            ));
        }
        storages.insert(storage);
        Ok(ControlFlow::Continue(()))
    })?;
    let rows = STORAGES.list(view, &Range::all(), usize::MAX)?;
    let names = STORAGE_NAMES.list(view, &Range::all(), usize::MAX)?;
    if rows.iter().filter(|(_, about)| !about.is_dropped).count() != names.len() {
        broken("stored ZODB data is inconsistent: a storage has no name".to_owned());
    }
    for storage in storages {
        check_storage(view, storage, &mut broken)?;
        check_pending(view, storage, &mut broken)?;
        segments::check(view, storage, &mut broken)?;
    }
    Ok(())
}

/// Stored data exist as long as something refers to them, and no two transactions lock the same object.
fn check_pending(view: &dyn View, storage: Storage, broken: &mut dyn FnMut(String)) -> Result<(), Fault> {
    let mut parts = 0;
    let mut taken = BTreeSet::new();
    let rows = PENDING.list(view, &storage.range(), usize::MAX)?;
    let began: Vec<_> = rows
        .iter()
        .map(|((_, began), row)| (*began, row.phase != Phase::Open))
        .collect();
    if UNFINISHED.get(view, &storage)? != (!began.is_empty()).then_some(began) {
        broken(format!(
            "stored ZODB data is inconsistent: storage {} has an incorrect list of pending transactions",
            storage.text()
        ));
    }
    for ((_, transaction), row) in rows {
        parts += row
            .stored
            .iter()
            .map(|stored| u64::from(stored.parts))
            .sum::<u64>();
        if let Phase::Ready(prepared) = &row.phase {
            for change in &prepared.changes {
                if !taken.insert(change.oid) {
                    broken(format!(
                        "stored ZODB data is inconsistent: object {} is locked by both transaction \
                         {transaction} and another transaction",
                        change.oid
                    ));
                }
            }
        }
    }
    let mut places = BTreeSet::new();
    RECORDS.scan(
        view,
        &storage.range(),
        Order::Ascending,
        |(_, oid, tid), record| {
            if let Payload::Bytes { place, .. } = record.holds(tid.0)
                && let DataLocation::Stored {
                    transaction,
                    data,
                    parts,
                } = place
                && segments::extent(view, storage, oid, place)?.is_none()
            {
                places.insert((transaction, data, parts));
            }
            Ok(ControlFlow::Continue(()))
        },
    )?;
    parts += places.iter().map(|(.., parts)| u64::from(*parts)).sum::<u64>();
    let mut found = 0;
    DATA.scan(view, &storage.range(), Order::Ascending, |_, _| {
        found += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    if found != parts {
        broken(format!(
            "stored ZODB data is inconsistent: found {found} chunks of object data, expected {parts}"
        ));
    }
    Ok(())
}

/// Every revision belongs to one transaction, has its bytes, and is counted.
fn check_storage(view: &dyn View, storage: Storage, broken: &mut dyn FnMut(String)) -> Result<(), Fault> {
    let mut actual = Head::default();
    let [mut transactions, mut written, mut records, mut oids] = [0u64; 4];
    TRANSACTIONS.scan(
        view,
        &storage.range(),
        Order::Ascending,
        |(_, tid), transaction| {
            let oids = WRITES.expect(view, &(storage, tid))?;
            let different: BTreeSet<_> = oids.iter().collect();
            if different.len() as u64 != u64::from(transaction.writes) || different.len() != oids.len() {
                broken(format!(
                    "stored ZODB data is inconsistent: transaction {tid} has an incorrect list of the \
                     objects it wrote: {oids:?}"
                ));
            }
            for oid in oids {
                let record = RECORDS.get(view, &(storage, oid, Newest(tid)))?;
                if record.is_none_or(|record| record.created() != transaction.created) {
                    broken(format!(
                        "stored ZODB data is inconsistent: transaction {tid} wrote object {oid}, but that \
                         revision of the object is missing or does not match: {record:?}"
                    ));
                }
                written += 1;
            }
            transactions += 1;
            actual.tid = tid;
            Ok(ControlFlow::Continue(()))
        },
    )?;
    let mut last = None;
    RECORDS.scan(
        view,
        &storage.range(),
        Order::Ascending,
        |(_, oid, tid), record| {
            let bytes = query::load_serial(view, storage, oid, tid.0)?.map(|data| data.size());
            if bytes != record.size() {
                broken(format!(
                    "stored ZODB data is inconsistent: object {oid} in transaction {} is {bytes:?} bytes \
                     long, which differs from its recorded size: {record:?}",
                    tid.0
                ));
            }
            if last != Some(oid) {
                oids += 1;
                actual.objects += u64::from(record.size().is_some());
            }
            records += 1;
            last = Some(oid);
            actual.oid = oid;
            Ok(ControlFlow::Continue(()))
        },
    )?;
    let blobs = BLOBS.list(view, &storage.range(), usize::MAX)?;
    let mut uses = BLOB_USES.list(view, &storage.range_by_digest(), usize::MAX)?;
    uses.retain(|(ByDigest(of, ..), ())| *of == storage);
    for ((_, oid, tid), blob) in &blobs {
        let is_known = BLOB_USES.contains(view, &ByDigest(storage, blob.digest, (*oid, *tid)))?;
        if !is_known || !RECORDS.contains(view, &(storage, *oid, *tid))? {
            broken(format!(
                "stored ZODB data is inconsistent: a blob is recorded for object {oid} in transaction {}, \
                 but the blob or that revision of the object is missing",
                tid.0
            ));
        }
    }
    if blobs.len() != uses.len() {
        broken(format!(
            "stored ZODB data is inconsistent: {} object revisions have blobs, but the recorded number is \
             {}",
            blobs.len(),
            uses.len()
        ));
    }
    let head = query::head(view, storage)?;
    let about = STORAGES.get(view, &storage)?;
    // A pack removes the last transaction if it wrote only unreferenced objects.
    let is_last_packed = about
        .as_ref()
        .is_some_and(|about| actual.tid < head.tid && head.tid <= about.packed);
    if (head.tid != actual.tid && !is_last_packed) || head.objects != actual.objects || head.oid < actual.oid
    {
        broken(format!(
            "stored ZODB data is inconsistent: a storage's last transaction ID, highest object ID or \
             object count is incorrect (found {head:?}, expected {actual:?})"
        ));
    }
    if let Some(about) = about
        && (about.revisions, about.oids) != (records, oids)
    {
        broken(format!(
            "stored ZODB data is inconsistent: counted {records} revisions of {oids} objects, but the \
             recorded totals are {about:?}"
        ));
    }
    let listings = WRITES.list(view, &storage.range(), usize::MAX)?.len() as u64;
    if transactions != listings || written != records {
        broken(format!(
            "stored ZODB data is inconsistent: there are {transactions} transactions and {records} object \
             revisions, but the history of writes lists {listings} transactions and {written} revisions"
        ));
    }
    Ok(())
}

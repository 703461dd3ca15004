//! Blobs: files that belong to revisions of objects.
//!
//! The log has their digests and sizes, and the bytes lie with those of files. A holder of [`crate::files`] keeps them for as long as a
//! revision or a transaction that has voted refers to them.

use super::command::{Refusal, Reply, refuse};
use super::tid::Newest;
use super::types::*;
use super::{Event, Oid, Storage, Tid, unfinished, vote};
use crate::compat::storage_key::ByDigest;
use crate::core::{Accepted, Decision, Fault, Order, Page, Range, Txn, View};
use crate::files::Digest;
use serde::{Deserialize, Serialize};

/// A revision: the object, and the transaction that wrote it.
pub type RevisionOf = (Oid, Tid);

/// A file that belongs to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
}

/// The name prefix of blob holders.
pub const BLOB_HOLDERS: &str = "blob/";

/// The name of the holder that keeps a blob for a storage.
pub fn blob_holder(storage: Storage, digest: Digest) -> String {
    format!("{BLOB_HOLDERS}{}/{digest}", storage.0)
}

/// The storage and the blob that a holder is for.
pub fn held_blob(holder: &str) -> Option<(Storage, Digest)> {
    let (storage, digest) = holder.strip_prefix(BLOB_HOLDERS)?.split_once('/')?;
    Some((Storage(storage.parse().ok()?), digest.parse().ok()?))
}

/// The blob of the revision that transaction `tid` wrote.
pub fn blob(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Option<Blob>, Fault> {
    BLOBS.get(view, &(storage, oid, Newest(tid)))
}

/// The revisions that have blobs, by object, after `after`, at most `limit`.
pub fn blobs(
    view: &dyn View,
    storage: Storage,
    after: Option<RevisionOf>,
    limit: usize,
) -> Result<Page<(RevisionOf, Blob), RevisionOf>, Fault> {
    let after = after.map(|(oid, tid)| (storage, oid, Newest(tid)));
    let page = BLOBS.page(view, storage.range(), Order::Ascending, after.as_ref(), limit)?;
    Ok(page.map(
        |((_, oid, Newest(tid)), blob)| ((oid, tid), blob),
        |(_, oid, Newest(tid))| (oid, tid),
    ))
}

/// Whether a revision, or a transaction that may yet be committed, refers to a blob.
pub fn is_blob_used(view: &dyn View, storage: Storage, digest: Digest) -> Result<bool, Fault> {
    if !BLOB_USES
        .list(view, &Range::within(&(storage, digest)), 1)?
        .is_empty()
    {
        return Ok(true);
    }
    unfinished::wants_blob(view, storage, |blob| blob.digest == digest)
}

/// Refuses if anything refers to a blob. In one batch with the release of its holder, this frees only unused blobs.
pub(super) fn forget(view: &dyn View, storage: Storage, digest: Digest) -> Decision<Event, Refusal, Reply> {
    match is_blob_used(view, storage, digest)? {
        true => refuse(Refusal::BlobUsed { digest }),
        false => Ok(Accepted::unchanged()),
    }
}

/// Attaches a blob to a revision that came without one, as imported revisions do.
pub(super) fn attach(
    view: &dyn View,
    (storage, oid, tid): (Storage, Oid, Tid),
    new: Blob,
) -> Decision<Event, Refusal, Reply> {
    vote::about(view, storage)?;
    if super::query::record(view, storage, oid, tid)?.is_none_or(|record| record.size().is_none()) {
        return refuse(Refusal::Failed(super::Failure::Missing { oid }));
    }
    if blob(view, storage, oid, tid)? == Some(new) {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::BlobAttached {
        storage,
        oid,
        tid,
        blob: new,
    }))
}

pub(super) fn put(txn: &mut Txn<'_>, storage: Storage, oid: Oid, tid: Tid, blob: Blob) -> Result<(), Fault> {
    remove(txn, storage, oid, tid)?;
    BLOBS.put(txn, &(storage, oid, Newest(tid)), &blob);
    BLOB_USES.put(txn, &ByDigest(storage, blob.digest, (oid, Newest(tid))), &());
    Ok(())
}

pub(super) fn remove(txn: &mut Txn<'_>, storage: Storage, oid: Oid, tid: Tid) -> Result<(), Fault> {
    if let Some(blob) = blob(txn, storage, oid, tid)? {
        BLOBS.delete(txn, &(storage, oid, Newest(tid)));
        BLOB_USES.delete(txn, &ByDigest(storage, blob.digest, (oid, Newest(tid))));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::MemoryStore;

    #[test]
    fn a_blob_is_used_in_its_storage_alone_whatever_its_digest_begins_with() {
        let store = MemoryStore::default();
        for (own, other) in [(Storage::FIRST, Storage(300)), (Storage(300), Storage::FIRST)] {
            for digest in [0, 0x7f, 0x80, 0xff].map(|byte| Digest([byte; 32])) {
                let mut txn = Txn::new(&store);
                put(&mut txn, own, Oid(7), Tid(9), Blob { digest, size: 1 }).expect("in memory");
                assert_eq!(is_blob_used(&txn, own, digest), Ok(true), "{digest}");
                assert_eq!(is_blob_used(&txn, other, digest), Ok(false), "{digest}");
                let uses = BLOB_USES
                    .list(&txn, &own.range_by_digest(), 9)
                    .expect("keys decode");
                let keys: Vec<_> = uses.iter().map(|(key, ())| (key.0, key.1, key.2.0)).collect();
                assert_eq!(keys, [(own, digest, Oid(7))]);
                remove(&mut txn, own, Oid(7), Tid(9)).expect("in memory");
                assert_eq!(is_blob_used(&txn, own, digest), Ok(false), "{digest}");
            }
        }
    }
}

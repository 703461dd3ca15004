use super::pending::{Change, CountChange, Pending, Phase, Piece, Stored};
use super::tid::Newest;
use super::types::*;
use super::{
    About, Blob, Imported, Oid, Pack, Removal, Settings, Storage, Swept, Tid, blobs, pack, query, segments,
    storage, unfinished,
};
use crate::areas;
use crate::core::{Context, Fault, Revision, Txn, View};
use crate::log::system;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A transaction was committed.
    Committed {
        /// Its tid, the serial of all that it wrote.
        tid: Tid,
        /// The transaction's metadata.
        metadata: Metadata,
        /// The objects written, in order of oid.
        writes: Vec<Written>,
    },
    /// Oids were given out.
    OidsAllocated { first: Oid, count: u32 },
    /// A storage was made.
    StorageOpened { storage: Storage, about: About },
    /// Oids of a storage were given out.
    OidsAllocatedIn {
        storage: Storage,
        first: Oid,
        count: u32,
    },
    /// Data were stored for a transaction that is going to vote.
    Stored {
        storage: Storage,
        /// The revision that the transaction began with.
        transaction: Revision,
        /// The last data stored before, which the first piece may continue.
        after: Option<Stored>,
        pieces: Vec<Piece>,
        /// The transaction as it is now.
        pending: Pending,
    },
    /// A transaction voted.
    Voted {
        storage: Storage,
        transaction: Revision,
        after: Option<Stored>,
        pieces: Vec<Piece>,
        pending: Pending,
    },
    /// The vote of a transaction that had waited for others was settled.
    Settled {
        storage: Storage,
        transaction: Revision,
        phase: Phase,
    },
    /// A transaction that had voted was committed.
    Finished {
        storage: Storage,
        transaction: Revision,
        tid: Tid,
        metadata: Metadata,
        changes: Vec<Change>,
        blobs: Vec<(Oid, Blob)>,
        counted: CountChange,
        /// Data that the transaction itself overwrote.
        unused: Vec<Stored>,
    },
    /// A transaction was aborted.
    Aborted {
        storage: Storage,
        transaction: Revision,
        stored: Vec<Stored>,
    },
    /// The settings of a storage were set.
    StorageSet { storage: Storage, settings: Settings },
    /// A pack began.
    PackBegun { storage: Storage, pack: Pack },
    /// A step of a pack took revisions away.
    Swept {
        storage: Storage,
        removals: Vec<Removal>,
        swept: Swept,
    },
    /// A pack is done.
    PackEnded { storage: Storage },
    /// Transactions of another storage were imported.
    Imported {
        storage: Storage,
        /// The revision under which data were staged, and the last of those data.
        staged: Option<(Revision, Option<Stored>)>,
        transactions: Vec<Imported>,
        pieces: Vec<Piece>,
        counted: CountChange,
        /// The last transaction that was packed in the source storage.
        packed: Option<Tid>,
        /// Data that were written over in the same transaction.
        unused: Vec<Stored>,
    },
    /// An import is over.
    ImportEnded { storage: Storage },
    /// A storage was dropped, and its name is free.
    StorageDropped { storage: Storage },
    /// Some rows of a dropped storage were deleted.
    Purged { storage: Storage },
    /// A revision got its blob.
    BlobAttached {
        storage: Storage,
        oid: Oid,
        tid: Tid,
        blob: Blob,
    },
    /// The data of revisions moved into a segment.
    SegmentAdded {
        storage: Storage,
        segment: segments::NewSegment,
    },
}

/// From this level on, the event log omits the data that transactions store. Its rows never change, so a past state
/// reads them from the present one.
const UNLOGGED_DATA_FEATURE_LEVEL: u32 = 12;

/// Prepares applied events for the event log.
pub(crate) fn drop_unlogged(view: &dyn View, events: &mut [areas::Event]) -> Result<(), Fault> {
    for event in events {
        if let areas::Event::Objects(
            Event::Stored { pieces, .. } | Event::Voted { pieces, .. } | Event::Imported { pieces, .. },
        ) = event
            && system::gate(view)?.feature_level >= UNLOGGED_DATA_FEATURE_LEVEL
        {
            pieces.clear();
        }
    }
    Ok(())
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::OidsAllocated { first, count } => allocated(txn, Storage::FIRST, *first, *count)?,
        Event::OidsAllocatedIn {
            storage,
            first,
            count,
        } => allocated(txn, *storage, *first, *count)?,
        Event::Committed {
            tid,
            metadata,
            writes,
        } => committed(txn, ctx, *tid, metadata, writes)?,
        Event::StorageOpened { storage, about } => {
            STORAGE_NAMES.put(txn, &about.name, storage);
            STORAGES.put(txn, storage, about);
        }
        Event::Stored {
            storage,
            transaction,
            after,
            pieces,
            pending,
        }
        | Event::Voted {
            storage,
            transaction,
            after,
            pieces,
            pending,
        } => {
            put_data(txn, (*storage, *transaction), *after, pieces);
            unfinished::put(txn, *storage, *transaction, pending)?;
        }
        Event::Settled {
            storage,
            transaction,
            phase,
        } => {
            let key = (*storage, transaction.0);
            let mut pending = PENDING.expect(txn, &key)?;
            pending.phase = phase.clone();
            PENDING.put(txn, &key, &pending);
        }
        Event::Finished {
            storage,
            transaction,
            tid,
            metadata,
            changes,
            blobs,
            counted,
            unused,
        } => {
            for (oid, blob) in blobs {
                blobs::put(txn, *storage, *oid, *tid, *blob)?;
            }
            let mut head = query::head(txn, *storage)?;
            let mut about = STORAGES.expect(txn, storage)?;
            put_changes(txn, ctx, (*storage, *tid), changes, (&mut head, &mut about));
            head.objects = head.objects + counted.added - counted.removed;
            about.oids += counted.new;
            let oids = changes.iter().map(|change| change.oid);
            put_transaction(txn, ctx, (*storage, *tid), metadata, oids);
            HEAD.put(txn, storage, &head);
            STORAGES.put(txn, storage, &about);
            forget(txn, *storage, *transaction, unused)?;
        }
        Event::Aborted {
            storage,
            transaction,
            stored,
        } => forget(txn, *storage, *transaction, stored)?,
        Event::StorageSet { storage, settings } => {
            pack::change(txn, *storage, |about| about.settings = *settings)?;
        }
        Event::PackBegun { storage, pack } => pack::change(txn, *storage, |about| {
            about.packed = pack.until;
            about.packed_at = ctx.now;
            about.pack = Some(*pack);
        })?,
        Event::Swept {
            storage,
            removals,
            swept,
        } => pack::remove(txn, *storage, removals, swept)?,
        Event::PackEnded { storage } => pack::change(txn, *storage, |about| about.pack = None)?,
        Event::Imported {
            storage,
            staged,
            transactions,
            pieces,
            counted,
            packed,
            unused,
        } => {
            let (place, after) = staged.unwrap_or((ctx.revision, None));
            put_data(txn, (*storage, place), after, pieces);
            let mut head = query::head(txn, *storage)?;
            let mut about = STORAGES.expect(txn, storage)?;
            for Imported {
                tid,
                metadata,
                changes,
            } in transactions
            {
                put_changes(txn, ctx, (*storage, *tid), changes, (&mut head, &mut about));
                let oids = changes.iter().map(|change| change.oid);
                put_transaction(txn, ctx, (*storage, *tid), metadata, oids);
            }
            head.objects = head.objects + counted.added - counted.removed;
            about.oids += counted.new;
            about.packed = packed.map_or(about.packed, |packed| about.packed.max(packed));
            about.imported_at = Some(ctx.now);
            HEAD.put(txn, storage, &head);
            STORAGES.put(txn, storage, &about);
            forget(txn, *storage, place, unused)?;
        }
        Event::ImportEnded { storage } => pack::change(txn, *storage, |about| about.imported_at = None)?,
        Event::StorageDropped { storage } => {
            let mut about = STORAGES.expect(txn, storage)?;
            about.is_dropped = true;
            STORAGE_NAMES.delete(txn, &about.name);
            UNFINISHED.delete(txn, storage);
            STORAGES.put(txn, storage, &about);
        }
        Event::Purged { storage } => storage::delete_some(txn, *storage)?,
        Event::BlobAttached {
            storage,
            oid,
            tid,
            blob,
        } => blobs::put(txn, *storage, *oid, *tid, *blob)?,
        Event::SegmentAdded { storage, segment } => segments::add(txn, *storage, segment)?,
    }
    Ok(())
}

fn allocated(txn: &mut Txn<'_>, storage: Storage, first: Oid, count: u32) -> Result<(), Fault> {
    let mut head = query::head(txn, storage)?;
    head.oid = Oid(first.0 + u64::from(count) - 1);
    HEAD.put(txn, &storage, &head);
    Ok(())
}

/// Writes a single-command commit, which is always in the first storage.
fn committed(
    txn: &mut Txn<'_>,
    ctx: &Context,
    tid: Tid,
    metadata: &Metadata,
    writes: &[Written],
) -> Result<(), Fault> {
    let storage = Storage::FIRST;
    let mut head = query::head(txn, storage)?;
    let (mut bytes, mut new) = (0, 0);
    for Written { oid, content } in writes {
        let current = query::current(txn, storage, *oid)?;
        new += u64::from(current.is_none());
        let existed = current.is_some_and(|(_, record)| record.size().is_some());
        head.objects = head.objects + u64::from(content.size().is_some()) - u64::from(existed);
        head.oid = head.oid.max(*oid);
        let key = (storage, *oid, Newest(tid));
        let created = ctx.revision;
        let record = match content {
            Content::Bytes(content) => {
                let size = content.len() as u64;
                BYTES.put(txn, &key, &Bytes(content.clone()));
                bytes += size;
                Record::Whole { size, created }
            }
            Content::Deleted => Record::Deleted { created },
        };
        RECORDS.put(txn, &key, &record);
    }
    head.tid = tid;
    let oids = writes.iter().map(|write| write.oid);
    put_transaction(txn, ctx, (storage, tid), metadata, oids);
    HEAD.put(txn, &storage, &head);
    // If the storage was never opened, members may run releases that know no storages: the rows must match theirs.
    if let Some(mut about) = STORAGES.get(txn, &storage)? {
        about.bytes += bytes;
        about.oids += new;
        about.revisions += writes.len() as u64;
        STORAGES.put(txn, &storage, &about);
    }
    Ok(())
}

/// Writes parts of data. The first may continue earlier data.
fn put_data(
    txn: &mut Txn<'_>,
    (storage, transaction): (Storage, Revision),
    after: Option<Stored>,
    pieces: &[Piece],
) {
    let mut last = after.map_or((0, 0), |after| (after.data, after.parts));
    for Piece { data, bytes } in pieces {
        let part = if last.0 == *data { last.1 } else { 0 };
        last = (*data, part + 1);
        DATA.put(
            txn,
            &(storage, transaction.0, (*data, part)),
            &Bytes(bytes.clone()),
        );
    }
}

/// Writes the revisions of a transaction, and counts them.
fn put_changes(
    txn: &mut Txn<'_>,
    ctx: &Context,
    (storage, tid): (Storage, Tid),
    changes: &[Change],
    (head, about): (&mut Head, &mut About),
) {
    for Change { oid, holds } in changes {
        let created = ctx.revision;
        let record = Record::Voted {
            holds: *holds,
            created,
        };
        RECORDS.put(txn, &(storage, *oid, Newest(tid)), &record);
        head.oid = head.oid.max(*oid);
        about.bytes += holds.size().unwrap_or(0);
    }
    about.revisions += changes.len() as u64;
    head.tid = tid;
}

fn put_transaction(
    txn: &mut Txn<'_>,
    ctx: &Context,
    key: (Storage, Tid),
    metadata: &Metadata,
    changes: impl Iterator<Item = Oid>,
) {
    let oids: Vec<Oid> = changes.collect();
    let transaction = Transaction {
        metadata: metadata.clone(),
        writes: oids.len() as u32,
        at: ctx.now,
        created: ctx.revision,
    };
    TRANSACTIONS.put(txn, &key, &transaction);
    WRITES.put(txn, &key, &oids);
}

fn forget(
    txn: &mut Txn<'_>,
    storage: Storage,
    transaction: Revision,
    stored: &[Stored],
) -> Result<(), Fault> {
    for Stored { data, parts, .. } in stored {
        for part in 0..*parts {
            DATA.delete(txn, &(storage, transaction.0, (*data, part)));
        }
    }
    unfinished::remove(txn, storage, transaction)
}

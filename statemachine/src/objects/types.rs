use super::pending::Pending;
use super::storage::{About, Storage};
use super::tid::Newest;
use super::{Blob, Oid, Tid, segments};
use crate::apply::ENVELOPE_BYTES_MAX;
use crate::compat::storage_key::ByDigest;
use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};

/// From this level on there are storages besides the first, and transactions that vote before they are committed.
pub const FEATURE_LEVEL: u32 = 5;

/// The largest object that one command commits, in bytes.
pub const OBJECT_BYTES_MAX: usize = 3 << 20;
/// The most objects that one command commits, and the most that it checks.
pub const TRANSACTION_OBJECTS_MAX: usize = 16_384;
/// The largest object, in bytes.
pub const RECORD_BYTES_MAX: u64 = 64 << 20;
/// The most that the objects of a transaction have together, in bytes.
pub const TRANSACTION_BYTES_MAX: u64 = 1 << 30;
/// The most operations of a transaction: objects written, deleted, checked, and transactions undone.
pub const OPS_MAX: usize = 100_000;
/// The longest name of a storage, in bytes.
pub const STORAGE_NAME_BYTES_MAX: usize = 255;
/// The longest user, description, and extension of a transaction, in bytes each (as ZODB's FileStorage has it).
pub const METADATA_BYTES_MAX: usize = 65_535;
/// The most oids that are given out at once.
pub const OIDS_MAX: u32 = 65_536;
/// The largest oid.
pub const OID_MAX: Oid = Oid(i64::MAX as u64);

// The largest object fits into an envelope together with the largest metadata.
const _: () = assert!(OBJECT_BYTES_MAX + 3 * METADATA_BYTES_MAX + 4096 <= ENVELOPE_BYTES_MAX);

/// The content of a revision of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// These bytes.
    Bytes(#[serde(with = "crate::core::bytes_field")] Vec<u8>),
    /// Nothing: from this revision on the object does not exist.
    Deleted,
}

impl Content {
    /// The size in bytes; `None` for a deletion.
    pub fn size(&self) -> Option<usize> {
        match self {
            Content::Bytes(bytes) => Some(bytes.len()),
            Content::Deleted => None,
        }
    }
}

/// One object that a transaction is to write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    pub oid: Oid,
    /// The serial that the transaction read of it; [`Tid::NONE`] where it did not exist.
    pub read: Tid,
    /// The new content.
    pub content: Content,
}

/// One object that a transaction read, did not write, and depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub oid: Oid,
    /// The serial that the transaction read of it; [`Tid::NONE`] where it did not exist.
    pub read: Tid,
}

/// One object that a transaction wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    pub oid: Oid,
    pub content: Content,
}

/// The metadata of a transaction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// Text, in UTF-8 unless an old program wrote it.
    #[serde(with = "crate::core::bytes_field")]
    pub user: Vec<u8>,
    /// Text, encoded like `user`.
    #[serde(with = "crate::core::bytes_field")]
    pub description: Vec<u8>,
    /// Anything else, opaque.
    #[serde(with = "crate::core::bytes_field")]
    pub extension: Vec<u8>,
}

/// A revision of an object, without its bytes. It is never changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// From this revision on the object does not exist.
    Deleted { created: Revision },
    /// Its bytes lie under its own key.
    Whole { size: u64, created: Revision },
    /// Written by a transaction that voted first.
    Voted { holds: Payload, created: Revision },
}

/// The payload of a revision of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payload {
    Bytes {
        size: u64,
        place: DataLocation,
        /// The transaction whose revision this one repeats, as undoing does it.
        same: Option<Tid>,
    },
    /// The object does not exist.
    Nothing {
        /// As above: a deletion may be repeated, too.
        same: Option<Tid>,
    },
}

/// Where the bytes of a revision lie.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataLocation {
    /// Under the object and this transaction.
    Row(Tid),
    /// Among the data that a transaction stored before it voted.
    Stored {
        /// The revision that the transaction began with.
        transaction: Revision,
        /// The number of the data within the transaction.
        data: u32,
        /// The number of parts of the data.
        parts: u32,
    },
}

impl Record {
    /// How many bytes it holds; `None` where the object does not exist.
    pub fn size(&self) -> Option<u64> {
        match *self {
            Record::Deleted { .. } => None,
            Record::Whole { size, .. } => Some(size),
            Record::Voted { holds, .. } => holds.size(),
        }
    }

    /// The revision of the log that wrote it.
    pub fn created(&self) -> Revision {
        match *self {
            Record::Deleted { created } | Record::Whole { created, .. } | Record::Voted { created, .. } => {
                created
            }
        }
    }

    /// The payload of this record, which transaction `tid` wrote.
    pub fn holds(&self, tid: Tid) -> Payload {
        match *self {
            Record::Deleted { .. } => Payload::Nothing { same: None },
            Record::Whole { size, .. } => Payload::Bytes {
                size,
                place: DataLocation::Row(tid),
                same: None,
            },
            Record::Voted { holds, .. } => holds,
        }
    }
}

impl Payload {
    /// How many bytes; `None` where the object does not exist.
    pub fn size(&self) -> Option<u64> {
        match *self {
            Payload::Bytes { size, .. } => Some(size),
            Payload::Nothing { .. } => None,
        }
    }

    /// The transaction whose revision it repeats.
    pub fn same(&self) -> Option<Tid> {
        match *self {
            Payload::Bytes { same, .. } | Payload::Nothing { same } => same,
        }
    }

    /// The same payload without the reference to the revision that it repeats.
    pub(super) fn alone(self) -> Self {
        match self {
            Payload::Bytes { size, place, .. } => Payload::Bytes {
                size,
                place,
                same: None,
            },
            Payload::Nothing { .. } => Payload::Nothing { same: None },
        }
    }

    /// The payload of a revision that repeats this one, which transaction `tid` wrote.
    pub(super) fn again(self, tid: Tid) -> Self {
        let same = Some(tid);
        match self {
            Payload::Bytes { size, place, .. } => Payload::Bytes { size, place, same },
            Payload::Nothing { .. } => Payload::Nothing { same },
        }
    }
}

/// A committed transaction. It is never changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The transaction's metadata.
    pub metadata: Metadata,
    /// How many objects it wrote.
    pub writes: u32,
    /// Log time.
    pub at: Millis,
    pub created: Revision,
}

/// The last tid and the largest oid of a storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The last transaction.
    pub tid: Tid,
    /// The largest oid that was given out or written.
    pub oid: Oid,
    pub objects: u64,
}

/// The bytes of a revision, or a part of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Bytes(#[serde(with = "crate::core::bytes_field")] pub Vec<u8>);

pub(super) const RECORDS: Table<(Storage, Oid, Newest), Record> = Table::new(keys::OBJECTS, "objects");
pub(super) const BYTES: Table<(Storage, Oid, Newest), Bytes> = Table::new(keys::OBJECT_BYTES, "object_bytes");
pub(super) const TRANSACTIONS: Table<(Storage, Tid), Transaction> =
    Table::new(keys::OBJECT_TRANSACTIONS, "object_transactions");
/// The oids that a transaction wrote, in its order; those that one command committed, in order of oid.
pub(super) const WRITES: Table<(Storage, Tid), Vec<Oid>> = Table::new(keys::OBJECT_WRITES, "object_writes");
pub(super) const HEAD: Table<Storage, Head> = Table::new(keys::OBJECT_HEAD, "object_head");
/// The first storage has a row once it was opened.
pub(super) const STORAGES: Table<Storage, About> = Table::new(keys::OBJECT_STORAGES, "object_storages");
pub(super) const STORAGE_NAMES: Table<String, Storage> =
    Table::new(keys::OBJECT_STORAGE_NAMES, "object_storage_names");
/// Transactions that are not committed, by the revision that they began with.
pub(super) const PENDING: Table<(Storage, u64), Pending> = Table::new(keys::OBJECT_PENDING, "object_pending");
/// The revisions that uncommitted transactions began with, oldest first, and whether each has voted. A storage without
/// any has no row.
pub(super) const UNFINISHED: Table<Storage, Vec<(u64, bool)>> =
    Table::new(keys::OBJECT_UNFINISHED, "object_unfinished");
/// Data that transactions stored before they voted, by the revision that they began with, the number of the data, and
/// its part.
pub(super) const DATA: Table<(Storage, u64, (u32, u32)), Bytes> =
    Table::new(keys::OBJECT_DATA, "object_data");
/// The files that belong to revisions.
pub(super) const BLOBS: Table<(Storage, Oid, Newest), Blob> = Table::new(keys::OBJECT_BLOBS, "object_blobs");
/// The revisions that a blob belongs to.
pub(super) const BLOB_USES: Table<ByDigest<(Oid, Newest)>, ()> =
    Table::new(keys::OBJECT_BLOB_USES, "object_blob_uses");

/// This area's tables.
pub(crate) const TABLES: Tables = &[
    &RECORDS,
    &BYTES,
    &TRANSACTIONS,
    &WRITES,
    &HEAD,
    &STORAGES,
    &STORAGE_NAMES,
    &PENDING,
    &UNFINISHED,
    &DATA,
    &BLOBS,
    &BLOB_USES,
    &segments::EXTENTS,
    &segments::SEGMENTS,
    &segments::PROGRESS,
    &segments::BYTES_MOVED,
];

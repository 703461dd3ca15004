//! Object transactions. Oids and tids are 16 hexadecimal digits, as the tools of ZODB write them.

use super::common::{Invalid, Time, from_base64, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Commits an object transaction atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CommitObjects)]
pub struct Commit {
    /// The user to record for the transaction. Maximum: 65535 bytes.
    #[serde(default)]
    pub user: String,
    /// The description of the transaction; at most 65535 bytes.
    #[serde(default)]
    pub description: String,
    /// Opaque metadata, as base64; at most 65535 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub extension_base64: String,
    /// The objects to write (1 to 16384), without duplicates.
    pub writes: Vec<Write>,
    /// Further objects that must not have changed since they were read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
}

/// A write to one object in a transaction. Specify one of `text`, `bytes_base64` or `delete`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ObjectWrite)]
pub struct Write {
    /// The object's ID: up to 16 hexadecimal digits.
    pub oid: String,
    /// The object's serial when the transaction read it. Omit if the object did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
    /// The object's bytes, as text; at most 3 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The object's bytes, as base64; at most 3 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_base64: Option<String>,
    /// Whether to delete the object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete: bool,
}

impl Write {
    /// Writes `bytes` to an object of which nothing was read.
    pub fn new(oid: impl Into<String>, bytes: Vec<u8>) -> Self {
        let (text, bytes_base64) = split_bytes(bytes);
        Write {
            oid: oid.into(),
            text,
            bytes_base64,
            ..Write::default()
        }
    }
}

/// One object that a transaction read, did not write, and depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ObjectCheck)]
pub struct Check {
    /// The object's ID: up to 16 hexadecimal digits.
    pub oid: String,
    /// The object's serial when the transaction read it. Omit if the object did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
}

/// A transaction that was committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Committed {
    /// The transaction ID (TID), which becomes the serial of every object written.
    pub tid: String,
}

/// Allocates unused OIDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AllocateOids)]
pub struct Allocate {
    /// The number of OIDs to allocate (1 to 65536).
    pub count: u32,
}

/// A range of OIDs allocated to the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Allocated {
    /// The first OID, 16 hexadecimal digits.
    pub first: String,
    /// The number of consecutive OIDs allocated, starting at `first`.
    pub count: u32,
}

/// An object and its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Object {
    /// The object's ID, 16 hexadecimal digits.
    pub oid: String,
    /// The TID of the transaction that wrote these bytes.
    pub serial: String,
    /// The ID of the transaction that superseded this object revision, if any.
    pub next: Option<String>,
    /// The object's bytes, as base64.
    pub bytes_base64: String,
}

impl Object {
    /// The bytes.
    pub fn bytes(&self) -> Result<Vec<u8>, Invalid> {
        from_base64("bytes_base64", &self.bytes_base64)
    }
}

/// An object in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectEntry)]
pub struct Entry {
    /// The object's ID, 16 hexadecimal digits.
    pub oid: String,
    /// The TID of the transaction that last wrote the object.
    pub serial: String,
    /// The object's size, in bytes; null for a deletion.
    pub size: Option<u64>,
    /// The cluster revision at which this version of the object was written.
    pub modified: u64,
}

/// A revision of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectHistory)]
pub struct History {
    /// The object's size, in bytes; null for a deletion.
    pub size: Option<u64>,
    /// The transaction that wrote this object revision. The transaction's TID is the revision's serial.
    pub transaction: Transaction,
}

/// A committed transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectTransaction)]
pub struct Transaction {
    /// The transaction's ID, 16 hexadecimal digits.
    pub tid: String,
    /// The user recorded for the transaction.
    pub user: String,
    /// The description of the transaction.
    pub description: String,
    /// Opaque metadata, as base64.
    pub extension_base64: String,
    /// The number of objects that the transaction wrote.
    pub writes: u32,
    /// When the transaction was committed.
    pub at: Time,
    /// The revision at which the transaction was committed.
    pub created: u64,
}

/// A committed transaction and the objects that it wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectTransactionDetail)]
pub struct TransactionDetail {
    /// The transaction itself.
    pub transaction: Transaction,
    /// The objects that the transaction wrote, in order of OID.
    pub objects: Vec<Entry>,
}

/// The current status of the object database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectHead)]
pub struct Head {
    /// The ID of the latest transaction. Read at this TID for a current snapshot.
    pub tid: String,
    /// The highest OID allocated or written.
    pub oid: String,
    /// How many objects exist.
    pub objects: u64,
}

/// An event in the object database. Events do not include object data; read it by OID and serial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ObjectEvent)]
pub enum Event {
    /// A transaction was committed.
    Committed {
        /// The transaction's ID.
        tid: String,
        /// The user recorded for the transaction.
        user: String,
        /// The description of the transaction.
        description: String,
        /// The objects that the transaction wrote.
        writes: Vec<Written>,
    },
    /// OIDs were allocated.
    OidsAllocated {
        /// The first allocated OID.
        first: String,
        /// The number of consecutive OIDs allocated, starting at `first`.
        count: u32,
    },
    /// A storage was created.
    StorageOpened {
        /// The number of the storage; 0 is the first one.
        storage: u64,
        name: String,
    },
    /// OIDs were allocated in a storage.
    OidsAllocatedIn {
        storage: u64,
        /// The first allocated OID.
        first: String,
        /// The number of consecutive OIDs allocated, starting at `first`.
        count: u32,
    },
    /// Data was stored for a transaction.
    DataStored {
        storage: u64,
        /// The revision at which the transaction began.
        transaction: u64,
        /// How many bytes were stored.
        bytes: u64,
    },
    /// A transaction voted (the first phase of a two-phase commit).
    Voted {
        storage: u64,
        transaction: u64,
        /// The number of bytes sent with the vote.
        bytes: u64,
    },
    /// A vote that was waiting for other transactions was resolved.
    VoteSettled { storage: u64, transaction: u64 },
    /// A transaction that had voted was committed.
    Finished {
        storage: u64,
        transaction: u64,
        /// The transaction's ID.
        tid: String,
        /// The user recorded for the transaction.
        user: String,
        /// The description of the transaction.
        description: String,
        /// The objects that the transaction wrote.
        writes: Vec<Written>,
    },
    /// A transaction was aborted.
    Aborted { storage: u64, transaction: u64 },
    /// The settings of a storage changed.
    StorageSet { storage: u64 },
    /// A pack began.
    PackBegun {
        storage: u64,
        /// The ID of the last transaction that the pack covers.
        until: String,
    },
    /// A pack step removed object revisions.
    Swept {
        storage: u64,
        revisions: u64,
        bytes: u64,
    },
    /// A pack finished.
    PackEnded { storage: u64 },
    /// Transactions were imported from another storage.
    Imported {
        storage: u64,
        transactions: u64,
        /// The ID of the last imported transaction.
        last: Option<String>,
    },
    /// An import ended.
    ImportEnded { storage: u64 },
    /// A storage was dropped.
    StorageDropped { storage: u64 },
    /// Part of a dropped storage's data was deleted.
    Purged { storage: u64 },
    /// A blob was attached to an object revision.
    BlobAttached {
        storage: u64,
        oid: String,
        tid: String,
        /// The SHA-256 digest of the blob.
        digest: String,
    },
    /// The data of object revisions moved to a segment in the offload bucket.
    SegmentAdded {
        storage: u64,
        /// The SHA-256 digest of the segment.
        digest: String,
        records: u64,
    },
}

/// One object that a transaction wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectWritten)]
pub struct Written {
    /// The object's ID.
    pub oid: String,
    /// The object's size, in bytes; null for a deletion.
    pub size: Option<u64>,
}

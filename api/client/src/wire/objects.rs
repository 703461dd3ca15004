//! Object transactions. Oids and tids are 16 hexadecimal digits, as the tools of ZODB write them.

use super::common::{Invalid, Time, from_base64, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Commits a transaction: all that it writes, or nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CommitObjects)]
pub struct Commit {
    /// On whose behalf the transaction is committed; at most 65535 bytes.
    #[serde(default)]
    pub user: String,
    /// The description of the transaction; at most 65535 bytes.
    #[serde(default)]
    pub description: String,
    /// Opaque metadata, as base64; at most 65535 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub extension_base64: String,
    /// The writes of the transaction: 1 to 16384 objects, each once.
    pub writes: Vec<Write>,
    /// Further objects that must not have changed since they were read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
}

/// One object that a transaction writes. One of `text`, `bytes_base64` and `delete` says what it becomes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ObjectWrite)]
pub struct Write {
    /// The object's id: up to 16 hexadecimal digits.
    pub oid: String,
    /// The serial that the transaction read of it; missing where it did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
    /// The object's bytes, as text; at most 3 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The object's bytes, as base64; at most 3 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_base64: Option<String>,
    /// Whether the object is deleted.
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
    /// The object's id: up to 16 hexadecimal digits.
    pub oid: String,
    /// The serial that the transaction read of it; missing where it did not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<String>,
}

/// A transaction that was committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Committed {
    /// The transaction's tid, the serial of all that it wrote.
    pub tid: String,
}

/// Allocates unused oids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AllocateOids)]
pub struct Allocate {
    /// How many oids are wanted: 1 to 65536.
    pub count: u32,
}

/// Oids that belong to the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Allocated {
    /// The first oid, 16 hexadecimal digits.
    pub first: String,
    /// How many, from the first on.
    pub count: u32,
}

/// An object as a reader finds it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Object {
    /// The object's id, 16 hexadecimal digits.
    pub oid: String,
    /// The tid of the transaction that wrote these bytes.
    pub serial: String,
    /// The next transaction that wrote the object, if any: this revision is current until then.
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
    /// The object's id, 16 hexadecimal digits.
    pub oid: String,
    /// The tid of the transaction that last wrote the object.
    pub serial: String,
    /// How many bytes it holds; null for a deletion.
    pub size: Option<u64>,
    /// The revision at which it was written so.
    pub modified: u64,
}

/// A revision of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectHistory)]
pub struct History {
    /// How many bytes it holds; null for a deletion.
    pub size: Option<u64>,
    /// The transaction that wrote it, whose tid is its serial.
    pub transaction: Transaction,
}

/// A committed transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectTransaction)]
pub struct Transaction {
    /// The transaction's id, 16 hexadecimal digits.
    pub tid: String,
    /// On whose behalf the transaction was committed.
    pub user: String,
    /// The description of the transaction.
    pub description: String,
    /// Opaque metadata, as base64.
    pub extension_base64: String,
    /// How many objects it wrote.
    pub writes: u32,
    /// When the transaction was committed.
    pub at: Time,
    /// The revision at which it was committed.
    pub created: u64,
}

/// A committed transaction with what it wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectTransactionDetail)]
pub struct TransactionDetail {
    /// The transaction itself.
    pub transaction: Transaction,
    /// The objects that the transaction wrote, in order of oid.
    pub objects: Vec<Entry>,
}

/// The head of the object database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectHead)]
pub struct Head {
    /// The last transaction, at which a current snapshot reads.
    pub tid: String,
    /// The largest oid that was given out or written.
    pub oid: String,
    /// How many objects exist.
    pub objects: u64,
}

/// An event of the object database. The bytes are read by oid and serial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = ObjectEvent)]
pub enum Event {
    /// A transaction was committed.
    Committed {
        /// The transaction's id.
        tid: String,
        /// On whose behalf the transaction was committed.
        user: String,
        /// The description of the transaction.
        description: String,
        /// The objects that the transaction wrote.
        writes: Vec<Written>,
    },
    /// Oids were given out.
    OidsAllocated {
        /// The first oid that was given out.
        first: String,
        /// How many oids were given out, from the first on.
        count: u32,
    },
    /// A storage was made.
    StorageOpened {
        /// The number of the storage; 0 is the first one.
        storage: u64,
        name: String,
    },
    /// Oids of a storage were given out.
    OidsAllocatedIn {
        storage: u64,
        /// The first oid that was given out.
        first: String,
        /// How many oids were given out, from the first on.
        count: u32,
    },
    /// Data of a transaction were stored.
    DataStored {
        storage: u64,
        /// The revision that the transaction began with.
        transaction: u64,
        /// How many bytes were stored.
        bytes: u64,
    },
    /// A transaction voted.
    Voted {
        storage: u64,
        transaction: u64,
        /// How many bytes came with the vote.
        bytes: u64,
    },
    /// A vote that had waited for other transactions was settled.
    VoteSettled { storage: u64, transaction: u64 },
    /// A transaction that had voted was committed.
    Finished {
        storage: u64,
        transaction: u64,
        /// The transaction's id.
        tid: String,
        /// On whose behalf the transaction was committed.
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
        /// The last transaction that it looks at.
        until: String,
    },
    /// A step of a pack took revisions away.
    Swept {
        storage: u64,
        revisions: u64,
        bytes: u64,
    },
    /// A pack is done.
    PackEnded { storage: u64 },
    /// Transactions of another storage were imported.
    Imported {
        storage: u64,
        transactions: u64,
        /// The last of them.
        last: Option<String>,
    },
    /// An import is over.
    ImportEnded { storage: u64 },
    /// A storage was dropped.
    StorageDropped { storage: u64 },
    /// Part of a dropped storage's data was deleted.
    Purged { storage: u64 },
    /// A revision got its blob.
    BlobAttached {
        storage: u64,
        oid: String,
        tid: String,
        /// The SHA-256 of the blob.
        digest: String,
    },
}

/// One object that a transaction wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ObjectWritten)]
pub struct Written {
    /// The object's id.
    pub oid: String,
    /// How many bytes it holds; null for a deletion.
    pub size: Option<u64>,
}

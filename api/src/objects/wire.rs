//! Object transactions. Oids and tids are 16 hexadecimal digits, as the tools of ZODB write them.

use crate::wire::{Invalid, Time, from_base64, split_bytes, time, to_base64};
use onward_statemachine::objects::{self, Content, Oid, Tid};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(crate) fn oid(field: &str, text: &str) -> Result<Oid, Invalid> {
    text.parse()
        .map_err(|error: objects::ParseIdError| Invalid::new(field, error.to_string()))
}

pub(crate) fn tid(field: &str, text: &str) -> Result<Tid, Invalid> {
    text.parse()
        .map_err(|error: objects::ParseIdError| Invalid::new(field, error.to_string()))
}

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

fn read(serial: Option<&str>) -> Result<Tid, Invalid> {
    serial.map_or(Ok(Tid::NONE), |serial| tid("read", serial))
}

impl TryFrom<Write> for objects::Write {
    type Error = Invalid;
    fn try_from(write: Write) -> Result<Self, Invalid> {
        let content = match (write.text, write.bytes_base64, write.delete) {
            (Some(text), None, false) => Content::Bytes(text.into_bytes()),
            (None, Some(base64), false) => Content::Bytes(from_base64("bytes_base64", &base64)?),
            (None, None, true) => Content::Deleted,
            _ => {
                let rule = "a write takes exactly one of `text`, `bytes_base64` and `delete`";
                return Err(Invalid::new("writes", rule));
            }
        };
        Ok(objects::Write {
            oid: oid("oid", &write.oid)?,
            read: read(write.read.as_deref())?,
            content,
        })
    }
}

impl TryFrom<Check> for objects::Check {
    type Error = Invalid;
    fn try_from(check: Check) -> Result<Self, Invalid> {
        Ok(objects::Check {
            oid: oid("oid", &check.oid)?,
            read: read(check.read.as_deref())?,
        })
    }
}

impl TryFrom<Commit> for objects::Command {
    type Error = Invalid;
    fn try_from(commit: Commit) -> Result<Self, Invalid> {
        Ok(objects::Command::Commit {
            metadata: objects::Metadata {
                user: commit.user.into_bytes(),
                description: commit.description.into_bytes(),
                extension: from_base64("extension_base64", &commit.extension_base64)?,
            },
            writes: commit
                .writes
                .into_iter()
                .map(objects::Write::try_from)
                .collect::<Result<_, _>>()?,
            checks: commit
                .checks
                .into_iter()
                .map(objects::Check::try_from)
                .collect::<Result<_, _>>()?,
        })
    }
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

impl From<Allocate> for objects::Command {
    fn from(Allocate { count }: Allocate) -> Self {
        objects::Command::AllocateOids { count }
    }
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

    pub(crate) fn new(oid: Oid, serial: Tid, next: Option<Tid>, bytes: &[u8]) -> Self {
        Object {
            oid: oid.to_string(),
            serial: serial.to_string(),
            next: next.map(|tid| tid.to_string()),
            bytes_base64: to_base64(bytes),
        }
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

impl From<(Oid, Tid, objects::Record)> for Entry {
    fn from((oid, serial, record): (Oid, Tid, objects::Record)) -> Self {
        Entry {
            oid: oid.to_string(),
            serial: serial.to_string(),
            size: record.size(),
            modified: record.created().0,
        }
    }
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

impl From<objects::History> for History {
    fn from(history: objects::History) -> Self {
        History {
            size: history.record.size(),
            transaction: (history.tid, history.transaction).into(),
        }
    }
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

impl From<(Tid, objects::Transaction)> for Transaction {
    fn from((tid, transaction): (Tid, objects::Transaction)) -> Self {
        Transaction {
            tid: tid.to_string(),
            user: text(&transaction.metadata.user),
            description: text(&transaction.metadata.description),
            extension_base64: to_base64(&transaction.metadata.extension),
            writes: transaction.writes,
            at: time(transaction.at),
            created: transaction.created.0,
        }
    }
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

impl From<objects::Head> for Head {
    fn from(head: objects::Head) -> Self {
        Head {
            tid: head.tid.to_string(),
            oid: head.oid.to_string(),
            objects: head.objects,
        }
    }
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

/// Decodes text from old programs, which may not be valid UTF-8.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn length(pieces: &[objects::Piece]) -> u64 {
    pieces.iter().map(|piece| piece.bytes.len() as u64).sum()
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

impl From<objects::Event> for Event {
    fn from(event: objects::Event) -> Self {
        match event {
            objects::Event::Committed {
                tid,
                metadata,
                writes,
            } => Event::Committed {
                tid: tid.to_string(),
                user: text(&metadata.user),
                description: text(&metadata.description),
                writes: writes
                    .iter()
                    .map(|written| Written {
                        oid: written.oid.to_string(),
                        size: written.content.size().map(|size| size as u64),
                    })
                    .collect(),
            },
            objects::Event::OidsAllocated { first, count } => Event::OidsAllocated {
                first: first.to_string(),
                count,
            },
            objects::Event::StorageOpened { storage, about } => Event::StorageOpened {
                storage: storage.0,
                name: about.name,
            },
            objects::Event::OidsAllocatedIn {
                storage,
                first,
                count,
            } => Event::OidsAllocatedIn {
                storage: storage.0,
                first: first.to_string(),
                count,
            },
            objects::Event::Stored {
                storage,
                transaction,
                pieces,
                ..
            } => Event::DataStored {
                storage: storage.0,
                transaction: transaction.0,
                bytes: length(&pieces),
            },
            objects::Event::Voted {
                storage,
                transaction,
                pieces,
                ..
            } => Event::Voted {
                storage: storage.0,
                transaction: transaction.0,
                bytes: length(&pieces),
            },
            objects::Event::Settled {
                storage, transaction, ..
            } => Event::VoteSettled {
                storage: storage.0,
                transaction: transaction.0,
            },
            objects::Event::Finished {
                storage,
                transaction,
                tid,
                metadata,
                changes,
                ..
            } => Event::Finished {
                storage: storage.0,
                transaction: transaction.0,
                tid: tid.to_string(),
                user: text(&metadata.user),
                description: text(&metadata.description),
                writes: changes
                    .iter()
                    .map(|change| Written {
                        oid: change.oid.to_string(),
                        size: change.holds.size(),
                    })
                    .collect(),
            },
            objects::Event::Aborted {
                storage, transaction, ..
            } => Event::Aborted {
                storage: storage.0,
                transaction: transaction.0,
            },
            objects::Event::StorageSet { storage, .. } => Event::StorageSet { storage: storage.0 },
            objects::Event::PackBegun { storage, pack } => Event::PackBegun {
                storage: storage.0,
                until: pack.until.to_string(),
            },
            objects::Event::Swept { storage, swept, .. } => Event::Swept {
                storage: storage.0,
                revisions: swept.revisions,
                bytes: swept.bytes,
            },
            objects::Event::PackEnded { storage } => Event::PackEnded { storage: storage.0 },
            objects::Event::Imported {
                storage,
                transactions,
                ..
            } => Event::Imported {
                storage: storage.0,
                transactions: transactions.len() as u64,
                last: transactions.last().map(|last| last.tid.to_string()),
            },
            objects::Event::ImportEnded { storage } => Event::ImportEnded { storage: storage.0 },
            objects::Event::StorageDropped { storage } => Event::StorageDropped { storage: storage.0 },
            objects::Event::Purged { storage } => Event::Purged { storage: storage.0 },
            objects::Event::BlobAttached {
                storage,
                oid,
                tid,
                blob,
            } => Event::BlobAttached {
                storage: storage.0,
                oid: oid.to_string(),
                tid: tid.to_string(),
                digest: blob.digest.to_string(),
            },
        }
    }
}

//! Storages as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = StorageSettings)]
pub struct Settings {
    /// The most that all revisions may have together, in MiB; without it, the disks are the limit.
    pub quota_mib: Option<u64>,
    /// How long replaced revisions are kept, in seconds; without it, until a manual pack.
    pub history_s: Option<u64>,
    /// Whether unreferenced objects are kept.
    pub keep_unreferenced: bool,
}

/// A storage of objects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Storage {
    pub name: String,
    /// How many objects exist.
    pub objects: u64,
    /// How many revisions of objects are kept.
    pub revisions: u64,
    /// The size of these revisions, in bytes.
    pub bytes: u64,
    /// The last transaction.
    pub tid: String,
    /// When the last transaction was committed; null where there is none.
    pub last_commit: Option<Time>,
    /// Revisions replaced up to this transaction are gone, and no transaction up to it can be undone.
    pub packed: String,
    /// Whether a pack is under way.
    pub packing: bool,
    /// Whether transactions are being imported; the storage is read-only meanwhile.
    pub importing: bool,
    pub settings: Settings,
    /// The revision that made it.
    pub created: u64,
}

/// Asks for a pack.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = PackStorage)]
pub struct Pack {
    /// Removes revisions that were replaced at least this long ago, in seconds; 0 keeps only the current ones.
    pub older_than_s: u64,
}

/// The result of an import.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageImported)]
pub struct Imported {
    /// How many transactions were imported.
    pub transactions: u64,
    /// How many were there already, from an earlier import.
    pub skipped: u64,
    /// How many records these transactions have.
    pub records: u64,
    /// The last transaction.
    pub tid: String,
    /// The damage at the end of the file, if any. The part before it was imported.
    pub damage: Option<String>,
}

/// A revision of an object that has a blob.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageBlob)]
pub struct Blob {
    /// The object's id, 16 hexadecimal digits.
    pub oid: String,
    /// The transaction that wrote the revision.
    pub tid: String,
    /// In bytes.
    pub size: u64,
    /// The SHA-256 of the blob.
    pub digest: String,
}

/// A blob that was received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageBlobKept)]
pub struct Kept {
    /// The SHA-256 of the blob.
    pub digest: String,
    /// In bytes.
    pub size: u64,
}

/// The programs that are connected to the node that was asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StoragePrograms)]
pub struct Programs {
    pub programs: Vec<Program>,
}

/// A program of ZODB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageProgram)]
pub struct Program {
    /// The storage that it uses.
    pub storage: String,
    /// From where it is connected.
    pub address: String,
    /// The label that the program gave itself; empty if none.
    pub label: String,
    /// Whether the program may only read.
    pub read_only: bool,
    /// When the program connected.
    pub since: Time,
}

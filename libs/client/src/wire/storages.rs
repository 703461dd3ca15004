//! Storages as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = StorageSettings)]
pub struct Settings {
    /// The maximum total size of all object revisions, in MiB. Default: limited only by disk space.
    pub quota_mib: Option<u64>,
    /// How long superseded object revisions are retained, in seconds. Default: until the storage is packed manually.
    pub history_s: Option<u64>,
    /// Whether unreferenced objects are kept.
    pub keep_unreferenced: bool,
}

/// A ZODB storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Storage {
    pub name: String,
    /// How many objects exist.
    pub objects: u64,
    /// How many revisions of objects are kept.
    pub revisions: u64,
    /// The total size of the stored object revisions, in bytes.
    pub bytes: u64,
    /// The ID of the last transaction.
    pub tid: String,
    /// When the last transaction was committed; null if there is none.
    pub last_commit: Option<Time>,
    /// The ID of the last packed transaction. Object revisions superseded up to this point have been removed, and
    /// transactions up to this point cannot be undone.
    pub packed: String,
    /// Whether a pack is in progress.
    pub packing: bool,
    /// Whether transactions are being imported; the storage is read-only meanwhile.
    pub importing: bool,
    pub settings: Settings,
    /// The creation revision.
    pub created: u64,
}

/// A request to pack a storage.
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
    /// The number of transactions skipped because they had already been imported.
    pub skipped: u64,
    /// The number of records in the transactions.
    pub records: u64,
    /// The ID of the last transaction.
    pub tid: String,
    /// A description of corruption at the end of the file, if any. The data before that point was imported.
    pub damage: Option<String>,
}

/// A revision of an object that has a blob.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageBlob)]
pub struct Blob {
    /// The object's ID, 16 hexadecimal digits.
    pub oid: String,
    /// The transaction that wrote the revision.
    pub tid: String,
    /// The size, in bytes.
    pub size: u64,
    /// The SHA-256 digest of the blob.
    pub digest: String,
}

/// A blob that was received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageBlobKept)]
pub struct Kept {
    /// The SHA-256 digest of the blob.
    pub digest: String,
    /// The size, in bytes.
    pub size: u64,
}

/// The ZODB clients connected to the responding node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StoragePrograms)]
pub struct Programs {
    pub programs: Vec<Program>,
}

/// A ZODB client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StorageProgram)]
pub struct Program {
    /// The storage that the client uses.
    pub storage: String,
    /// The client's remote address.
    pub address: String,
    /// The label that the client sent; empty if it sent none.
    pub label: String,
    /// Whether the client is read-only.
    pub read_only: bool,
    /// When the client connected.
    pub since: Time,
}

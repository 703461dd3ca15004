//! The constants, header and trailer of a backup file.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The first bytes of every backup file.
pub const MAGIC: [u8; 8] = *b"ONWARDBK";
/// The version of the format that this build writes, and the newest that it reads.
pub const VERSION: u32 = 1;

pub(super) const PREFIX_BYTES: usize = MAGIC.len() + 4;
pub(super) const FRAME_HEAD_BYTES: usize = 1 + 4 + 4;
pub(super) const ROW_HEAD_BYTES: usize = 4 + 4;
/// The largest frame: far above the largest row, and small enough that damage does not exhaust the memory.
pub(super) const FRAME_BYTES_MAX: usize = 64 << 20;

pub(super) mod kind {
    pub(crate) const HEADER: u8 = 1;
    pub(crate) const ROWS: u8 = 2;
    pub(crate) const TRAILER: u8 = 3;
}

/// The origin of a backup: its cluster, node and revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub cluster_id: Uuid,
    pub cluster_name: String,
    /// The node whose replica it is.
    pub node: u64,
    /// The release of Onward that wrote it.
    pub release: String,
    /// The last entry of the log that is in it.
    pub revision: u64,
    /// The term of that entry.
    pub term: u64,
    /// The feature level in force.
    pub feature_level: u32,
    /// Log time, in ms since 1970 UTC.
    pub log_time_ms: u64,
    /// The clock of the cluster when it began, in ms since 1970 UTC.
    pub taken_at_ms: u64,
    /// The first revision that the journal reaches back to.
    pub journal_floor: u64,
    /// The highest id that a node of the cluster ever had, as far as its membership tells.
    pub node_max: u64,
    /// The cluster's CA with its private key, encrypted with the sealing key, in base64. Missing if the cluster has no
    /// keys, and in backups of release 0.1.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed_ca: Option<String>,
}

/// The folder beside a cluster's backups that holds file content by digest: an unchanged file is stored once for all
/// backups.
pub fn files_folder(cluster: Uuid) -> String {
    format!("onward-{cluster}.files")
}

/// The row count and hash that end a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trailer {
    /// How many rows there are.
    pub rows: u64,
    /// The hash of the state, 16 hexadecimal digits.
    pub state_hash: String,
}

pub(super) fn checksum(number: u64, kind: u8, body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&number.to_le_bytes());
    hasher.update(&[kind]);
    hasher.update(&(body.len() as u32).to_le_bytes());
    hasher.update(body);
    hasher.finalize()
}

//! The disk space of a node.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RESERVE_MIN: u64 = 1280 << 20;
const RESERVE_MAX: u64 = 2 << 30;

/// The free space below which a server refuses writes, unless another is configured: a twentieth of the disk within bounds, and at
/// most a quarter of it. It has to hold what the database may still write from memory, up to 500 MiB, and what a compaction writes
/// before it deletes its input, about 550 MiB.
pub fn default_disk_reserve(total_bytes: u64) -> u64 {
    (total_bytes / 20)
        .clamp(RESERVE_MIN, RESERVE_MAX)
        .min(total_bytes / 4)
}

/// Nodes exchange this as JSON, so it can gain fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DiskReport {
    pub file_systems: Vec<FileSystemUsage>,
    /// What each team with a disk quota occupies.
    pub team_bytes: BTreeMap<String, u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileSystemUsage {
    /// One of the node's directories on this file system.
    pub directory: String,
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// The free space below which the node stops writers.
    pub reserve_bytes: u64,
    pub free_inodes: u64,
    pub total_inodes: u64,
    pub is_nearly_full: bool,
    #[serde(default)]
    pub has_kernel_quotas: bool,
    /// Whether the data directories of apps are on it.
    #[serde(default)]
    pub has_app_data: bool,
}

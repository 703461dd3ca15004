//! Scheduled backups, as the node that is asked knows them.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backups {
    /// The node that reported this status. Present if the request specified `view`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_to: Option<KnownTo>,
    /// The status of the schedule; null if there is none.
    pub schedule: Option<Schedule>,
}

/// The node that reported the backup status.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupsKnownTo)]
pub struct KnownTo {
    /// The node's ID.
    pub node: u64,
    /// Whether the node is the leader. Only the leader takes backups.
    pub leads: bool,
}

/// The status of scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupSchedule)]
pub struct Schedule {
    /// The backup destination: a directory or an S3 bucket URL, without credentials.
    pub destination: String,
    /// The interval between backups, in milliseconds.
    pub interval_ms: u64,
    /// How many backups are kept at the destination.
    pub keep: u64,
    /// The number of backups at the destination when this node last checked.
    pub kept: u64,
    /// The newest backup at the destination; null while there is none.
    pub newest: Option<Stored>,
    /// Whether this node is taking a backup; only the leader takes them.
    pub running: bool,
    /// The number of backups that this node took since it started.
    pub taken: u64,
    /// The number of backups that failed on this node.
    pub failures: u64,
    /// The error from the last failed backup. Cleared when a backup succeeds.
    pub error: Option<String>,
}

/// A backup at the destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StoredBackup)]
pub struct Stored {
    /// The backup's name at the destination.
    pub name: String,
    /// The revision at which the backup was taken.
    pub revision: u64,
    /// When the backup was taken, in cluster time.
    pub taken_at: Time,
    /// The age of the backup, in milliseconds.
    pub age_ms: u64,
}

//! Scheduled backups, as the node that is asked knows them.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backups {
    /// The node whose view this is, where a `view` was asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_to: Option<KnownTo>,
    /// The status of the schedule; null if there is none.
    pub schedule: Option<Schedule>,
}

/// The node whose view is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupsKnownTo)]
pub struct KnownTo {
    /// The node's id.
    pub node: u64,
    /// Whether the node leads, and so takes the backups.
    pub leads: bool,
}

/// The status of scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupSchedule)]
pub struct Schedule {
    /// Where backups go: a directory, or the URL of an S3 bucket, without secrets.
    pub destination: String,
    /// The interval between backups, in ms.
    pub interval_ms: u64,
    /// How many backups are kept at the destination.
    pub keep: u64,
    /// The number of backups at the destination when this node last looked.
    pub kept: u64,
    /// The newest backup at the destination; null while there is none.
    pub newest: Option<Stored>,
    /// Whether this node is taking a backup; only the leader takes them.
    pub running: bool,
    /// The number of backups that this node took since it started.
    pub taken: u64,
    /// The number of backups that failed on this node.
    pub failures: u64,
    /// The error of the last failed backup, unless one succeeded since.
    pub error: Option<String>,
}

/// A backup at the destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = StoredBackup)]
pub struct Stored {
    /// The backup's name at the destination.
    pub name: String,
    /// The revision whose state the backup has.
    pub revision: u64,
    /// When the backup was taken, by the clock of the cluster.
    pub taken_at: Time,
    /// The age of the backup, in ms.
    pub age_ms: u64,
}

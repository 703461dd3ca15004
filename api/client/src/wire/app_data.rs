//! The location and the backups of the data of apps.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The location of an app's data directory. An app with data runs only on the node that stores the data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppData)]
pub struct Data {
    /// The ID of the node that stores the data.
    pub node: u64,
    /// The path of the data directory on the node.
    pub path: String,
    /// When the app started waiting for the node, if the node is unreachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_since: Option<Time>,
}

/// Abandons an app's data on an unreachable node, so that the app can start without it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = GiveUpAppData)]
pub struct GiveUp {
    /// The app's name.
    pub app: String,
}

/// The backups of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackups)]
pub struct Backups {
    /// The backups stored in the cluster, newest first.
    pub backups: Vec<Backup>,
    /// Whether a backup is in progress.
    pub backing_up: bool,
    /// The restore or move that is in progress.
    pub restoring: Option<Restoring>,
    /// Why the last backup, restore or move failed, if it did.
    pub failure: Option<String>,
}

/// A backup of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackup)]
pub struct Backup {
    /// The backup number, unique within the app, starting at 1.
    pub backup: u64,
    /// The size of the backup archive, in bytes.
    pub size: u64,
    /// Whether the backup contains the output of the app's backup command instead of the whole data directory.
    pub by_command: bool,
    /// The ID of the node that created the backup.
    pub node: u64,
    /// When the backup finished.
    pub made_at: Time,
}

/// A restore or move in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppRestoring)]
pub struct Restoring {
    /// The number of the backup being restored. Omitted while a move is still creating its backup.
    pub backup: Option<u64>,
    /// The ID of the destination node, once it has been chosen.
    pub node: Option<u64>,
    /// Whether the data has reached the destination node and the app is starting.
    pub loaded: bool,
}

/// Replaces an app's data with a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = RestoreAppData)]
pub struct Restore {
    /// The number of the backup to restore. Default: the newest backup.
    pub backup: Option<u64>,
    /// The ID of the node to restore to. Default: the node that stores the data, or any node if that node is lost.
    pub node: Option<u64>,
}

/// Moves an app and its data to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MoveAppData)]
pub struct Move {
    /// The ID of the destination node.
    pub node: u64,
}

/// Adds a backup from elsewhere to an app's backups, and restores it. Specify either `app` or `file`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = ImportAppData)]
pub struct Import {
    /// The app whose backup to restore. Requires permission to write that app.
    pub app: Option<String>,
    /// The number of that app's backup. Default: its newest backup.
    pub backup: Option<u64>,
    /// The name of a file in the cluster's file store that contains a downloaded backup.
    pub file: Option<String>,
    /// Whether `file` contains the output of a backup command instead of a whole data directory.
    pub by_command: bool,
    /// The ID of the node to restore to. Default: the node that stores the app's data, or any node.
    pub node: Option<u64>,
}

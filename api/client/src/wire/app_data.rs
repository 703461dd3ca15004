//! The location and the backups of the data of apps.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The location of an app's data folder. An app that has data runs on that node and no other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppData)]
pub struct Data {
    /// The node that has the data.
    pub node: u64,
    /// The folder, on that node.
    pub path: String,
    /// Since when the app waits for the node, which is out of contact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_since: Option<Time>,
}

/// Gives up the data that an app waits for, so that it runs without them.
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
    /// Those that the cluster keeps, newest first.
    pub backups: Vec<Backup>,
    /// Whether one is being made.
    pub backing_up: bool,
    /// The restore or move that is under way.
    pub restoring: Option<Restoring>,
    /// Why the last backup, restore or move failed, if it did.
    pub failure: Option<String>,
}

/// A backup of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackup)]
pub struct Backup {
    /// Its number among those of its app, from 1.
    pub backup: u64,
    /// The size of its archive, in bytes.
    pub size: u64,
    /// Whether it has what the app's own command wrote, and not all of the data folder.
    pub by_command: bool,
    /// The id of the node that made it.
    pub node: u64,
    /// When it was finished.
    pub made_at: Time,
}

/// A restore or move under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppRestoring)]
pub struct Restoring {
    /// The number of the backup; missing while that of a move is made.
    pub backup: Option<u64>,
    /// The id of the node that gets the data, once one is chosen.
    pub node: Option<u64>,
    /// Whether the data are there, and the app is starting.
    pub loaded: bool,
}

/// Puts a backup in the place of an app's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = RestoreAppData)]
pub struct Restore {
    /// The number of the backup; the newest if not said.
    pub backup: Option<u64>,
    /// The id of the node; if not said, the one that has the data, or any if that is lost.
    pub node: Option<u64>,
}

/// Moves an app with its data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MoveAppData)]
pub struct Move {
    /// The id of the node that it goes to.
    pub node: u64,
}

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
    /// The backup that a restore chooses by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_backup: Option<u64>,
    /// Whether a backup is in progress.
    pub backing_up: bool,
    /// The restore or move that is in progress.
    pub restoring: Option<Restoring>,
    /// Why the last backup, restore or move failed, if it did.
    pub failure: Option<String>,
    /// Whether the last restore can be undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_undo: bool,
    /// The backup that has the data from before the last import, or the last restore of an external database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo_backup: Option<u64>,
    /// A retired member of a replicated database that may have commits which this data lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_ahead: Option<String>,
    /// Whether a restored dump is loaded only when the stopped app starts. If that fails, the app returns to its previous data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_start: bool,
    /// The ID of the restore, move or import in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<u64>,
    /// The result of the last import, for the service app of an add-on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_import: Option<Imported>,
    /// The backup that is being verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verifying: Option<u64>,
    /// The periods within which the database can be recovered to any time, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoverable: Vec<RecoverablePeriod>,
    /// The time to which a restore without a backup number recovers, if the data is lost and its log is archived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_time: Option<Time>,
    /// The time to which the current or last restore recovers the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovered_to: Option<Time>,
    /// Where the replay of that recovery has ended, as the database reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_details: Option<String>,
    /// The time of the last archived write that this recovery could not reach, because the archive has a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrecovered_until: Option<Time>,
    /// The size of the archived write-ahead log, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_size: Option<u64>,
    /// The limit for `archive_size`, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive_budget: Option<u64>,
    /// The space that all backups and the archived log take in the cluster, in bytes. Incremental backups share most of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_size: Option<u64>,
}

/// A period that a backup and the archived write-ahead log cover without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RecoverablePeriod {
    /// The earliest time.
    pub from: Time,
    /// The time of the last archived write.
    pub until: Time,
}

/// Replaces the data of an add-on with its state at a time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = RecoverAppData)]
pub struct Recover {
    /// A time within a recoverable period. Default: the last archived write.
    pub to: Option<Time>,
    /// The service app whose data to recover. Requires permission to write that app. Default: this app.
    pub from: Option<String>,
    /// The ID of the node to restore to. Default: the node that stores the data, or any node if that node is lost.
    pub node: Option<u64>,
    /// Also return the app's bucket to the time `to`, if the recovery succeeds. The bucket accepts no writes until then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub with_bucket: bool,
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
    /// Whether this is the last backup of data that has since been replaced. `backup.keep` does not delete it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
    /// Whether a restore never chooses it by default, because a user has discarded its data or its upload did not restore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejected: bool,
    /// The last test of whether it restores. Only the backups of add-ons are tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
}

/// The result of restoring a backup into a scratch server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackupVerification)]
pub struct Verification {
    /// `verified`; `skipped` if the test is not possible; `failed` if the backup does not restore; `corrupt` if it restores
    /// corrupt data; or `replay_stopped` if not all of its archived log replays.
    pub outcome: String,
    /// A summary of the restored data, or the reason for another outcome.
    pub details: String,
    /// When the test ended.
    pub at: Time,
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
    /// The current step. Omitted for a restore that cannot be reverted, because it involves an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<RestoreStep>,
}

/// A step of a restore, a move or a switch to another copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub enum RestoreStep {
    /// The present data is being backed up.
    Saving,
    /// The backup is being unpacked into a new directory.
    Unpacking,
    /// The app stops, so that it can switch directories.
    Switching,
    /// The app starts on the new data.
    Checking,
    /// The app did not start, and returns to its previous data.
    Reverting,
    /// A dump is being loaded into the running database.
    Loading,
}

/// All copies of an app's data that the nodes have reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppDataCopies)]
pub struct Copies {
    /// The current copy comes first, and then the others, most recently written first.
    pub copies: Vec<DataCopy>,
    /// The alarms about the app's data.
    pub alarms: Vec<String>,
}

/// A directory with data of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppDataCopy)]
pub struct DataCopy {
    /// The ID of the directory. Requests accept any unique prefix of at least four characters.
    pub copy: String,
    /// Rises whenever other data replaces the app's data. 0 if unknown.
    pub generation: u64,
    /// `current`, `superseded`, `unexpected`, `temporary` or `deleting`. The copy that should be current may also be `missing`,
    /// `empty`, or `behind` its WAL archive.
    pub state: String,
    /// The ID of the node that has the directory.
    pub node: u64,
    /// The path on that node.
    pub path: String,
    /// The total size of its files in bytes, if known.
    pub size: Option<u64>,
    /// When a file in it was last modified, if known.
    pub written_at: Option<Time>,
    /// The major version of the database in it, if the add-on now runs another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether an upgrade with `use_old_data` returns to this copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept_by_upgrade: bool,
}

/// The app data that depends on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct NodeData {
    /// The apps that would lose their data if the node were taken out of service.
    pub apps: Vec<StrandedApp>,
    /// The deleted apps whose data is still on the node. It cannot be moved.
    #[serde(default)]
    pub deleted_apps: Vec<String>,
}

/// An app whose data depends on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct StrandedApp {
    /// The app's name.
    pub app: String,
    /// Whether the app should be running.
    pub running: bool,
    /// When the latest backup of this data was taken, if there is one.
    pub backed_up_at: Option<Time>,
    /// Whether a move or a restore is requested or in progress.
    pub moving: bool,
    /// Why the last backup, restore or move failed, if it did.
    pub failure: Option<String>,
}

/// Replaces an app's data with a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = RestoreAppData)]
pub struct Restore {
    /// The number of the backup to restore. Default: `default_backup` in the list of backups, normally the newest.
    pub backup: Option<u64>,
    /// The ID of the node to restore to. Default: the node that stores the data, or any node if that node is lost.
    pub node: Option<u64>,
}

/// Replaces an add-on's data with a dump. The list of backups shows the progress and the result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct LoadDump {
    /// The path of the dump in the replica, where a command has stored it. The file is deleted.
    pub path: String,
    /// Whether to skip the backup of the present data.
    #[serde(default)]
    pub no_backup: bool,
}

/// The result of an import into an add-on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AddonImported)]
pub struct Imported {
    /// The revision of the request.
    pub revision: u64,
    /// Whether the dump was loaded.
    pub loaded: bool,
    /// Whether the dump was rejected before any data changed.
    pub unchanged: bool,
    /// What the import has dropped or changed, or why it failed.
    pub details: String,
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

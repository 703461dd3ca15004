//! Add-ons: the databases and other services of apps.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// A list of add-ons.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Addons {
    /// The add-ons, ordered by app and name.
    pub addons: Vec<Addon>,
}

/// A database or other service that belongs to one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Addon {
    /// The app that owns the add-on. An add-on outlives its app, unless the app is a preview.
    pub app: String,
    /// The type of service, such as `postgres`.
    pub addon: String,
    /// The lifecycle state.
    pub state: AddonState,
    /// The observed condition of an add-on whose state is `ready`: `healthy`, `starting`, `restoring`, `stopped`, `down`,
    /// `degraded` (it runs, but has a problem such as a failed backup) or `unknown` (the server is external, or cannot be checked).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<String>,
    /// Why the add-on is `down` or `degraded`, or why the health of a managed server is `unknown`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health_reason: Option<String>,
    /// Whether the add-on will not start without an operator, because it is stopped or lacks its data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stuck: bool,
    /// Why the last attempt to create, repair or remove the add-on failed, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The app that runs the add-on's server and holds its backups. For an external server, this app only takes
    /// backups and runs client commands. Omitted until that app exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_app: Option<String>,
    /// `APP/ADDON`, which the routes of apps accept in place of `service_app`. Omitted with that, and below feature level 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name of the add-on's database and user. Omitted until a server has been chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// Whether the add-on is on a server that the site provides, instead of one that Onward runs.
    pub external: bool,
    /// The names of the environment variables that the app receives.
    pub variables: Vec<String>,
    /// The options in effect.
    #[serde(default)]
    pub options: AddonOptions,
    /// Why the last change of options was not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub options_error: Option<String>,
    /// When the latest backup was stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backed_up_at: Option<Time>,
    /// When the newest backup that is known to restore was tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,
    /// The latest period within which the database can be recovered to any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable: Option<super::app_data::RecoverablePeriod>,
    /// The members of a replicated database, beginning with its service app.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<AddonMember>,
    /// The other apps that get the add-on's variables, as long as they are in the same team.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared_with: BTreeMap<String, AddonAccess>,
    /// The member that runs the add-on's hook while the node of its service app is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acting_member: Option<String>,
    /// Present if the add-on is a bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<super::buckets::Bucket>,
    /// The size of a bucket, or the disk space that a managed server uses. The latter requires `usage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
}

/// What another app may do with an add-on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AddonAccess {
    /// It gets the same variables as the owner.
    ReadWrite,
    /// It gets the variables of the read-only user, such as `DATABASE_READ_ONLY_URL` under the name `DATABASE_URL`.
    ReadOnly,
}

/// Changes another app's access to an add-on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct ShareAddon {
    /// The other app. To grant access, you also need `write` permission for it.
    pub app: String,
    /// Omit this to revoke the access.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AddonAccess>,
}

/// One server of a replicated database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct AddonMember {
    /// The app that runs the member.
    pub name: String,
    /// The node that has its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// `primary`, `synchronous` (a standby with every commit), `standby`, `detached` (it receives no log), `starting`,
    /// `empty` (it has no data, and no primary to clone), `unknown` (it has stopped reporting) or `retired` (a former
    /// member).
    pub role: String,
    /// How much of the primary's log a standby has yet to replay. Requires `usage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<u64>,
    /// The disk space that it uses. Requires `usage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
}

/// The copies of a managed PostgreSQL database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct DatabaseCopies {
    /// The copies, beginning with the latest commit.
    pub copies: Vec<DatabaseCopy>,
}

/// A directory with the files of a database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct DatabaseCopy {
    /// The ID of the directory.
    pub copy: String,
    /// The app that the directory belongs to. It may no longer exist.
    pub member: String,
    /// The role of that member, `current` for a single server, `superseded` if other data has replaced this copy, or `forgotten`
    /// for a member that the cluster's restored backup does not know.
    pub role: String,
    /// The ID of the node that has the directory.
    pub node: u64,
    /// The last timeline in its write-ahead log. Omitted if the node does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u32>,
    /// Where that log ends, such as `0/3000148`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
    /// The time of its last commit, if that is in the last 64 MiB of the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_commit_at: Option<Time>,
    /// Otherwise, a time after which it has no commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_commit_before: Option<Time>,
}

/// Replaces an add-on's data with a copy of a database, on the node of that copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RestoreCopy {
    /// The ID of the copy.
    pub copy: String,
    /// The service app whose database has the copy. Requires permission to write that app. Default: this app.
    pub from: Option<String>,
}

/// Makes a standby the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct SwitchOver {
    /// The member that is to take over. Default: a synchronous standby.
    pub to: Option<String>,
}

/// Makes the only remaining member the primary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PromoteMember)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Promote {
    /// The name of that member.
    pub member: String,
}

/// Changes the major version of a managed PostgreSQL server. The data of the present version is kept.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct UpgradeAddon {
    /// The major version, such as `17`.
    pub version: String,
    /// The new container image. Required if the add-on does not run the default image.
    pub image: Option<String>,
    /// Whether to return to the data that an earlier upgrade has kept of this version, instead of converting the present data.
    #[serde(default)]
    pub use_old_data: bool,
}

/// The options of an add-on. Changing them restarts a managed server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct AddonOptions {
    /// The server's release series, such as `17`. Only an upgrade changes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The container image of the server, or of the client programs for an external server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The locale by which PostgreSQL sorts text, such as `en_US.UTF-8`. Fixed once the database exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locale: Option<String>,
    /// The PostgreSQL extensions to create, each as `NAME` or `NAME:SCHEMA`. Onward never drops an extension.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub extensions: BTreeSet<String>,
    /// The server's memory limit, by which its caches are sized.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// Server settings, such as `max_connections`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
    /// How many days back PostgreSQL can be recovered to any time; 0 turns that off. Default for a new add-on: 7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_days: Option<u32>,
    /// Sets the maximum size of an existing add-on's WAL archive. If omitted, the limit stays. Responses show it as
    /// `archive_budget` in the list of backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_budget_mib: Option<u32>,
    /// 3 replicates a managed PostgreSQL server, and 1 returns to a single server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
}

/// The lifecycle state of an add-on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AddonState {
    /// The add-on is being created or repaired.
    Creating,
    /// The app can use the add-on.
    Ready,
    /// The add-on and its data are being deleted.
    Removing,
}

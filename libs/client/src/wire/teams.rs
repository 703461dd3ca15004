//! Teams and their quotas.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// The limits of a team. An omitted limit comes from the site's defaults, or else does not apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TeamQuota)]
pub struct Quota {
    /// The maximum number of apps, including environments, previews and the services of add-ons.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apps: Option<u64>,
    /// The maximum number of replicas of all apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u64>,
    /// The maximum sum of the memory limits of all replicas, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u64>,
    /// The maximum sum of the CPU limits of all replicas, in thousandths of a core.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_milli: Option<u64>,
    /// The maximum size of all files, repositories and backups, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_mib: Option<u64>,
    /// The maximum number of processes and threads outside containers, on each machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processes: Option<u64>,
    /// The domains, including their subdomains, that routes may use. Built-in app addresses are always allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domains: Option<BTreeSet<String>>,
    /// Whether builds and apps must run in containers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containers_only: Option<bool>,
}

/// What counts against a team's quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TeamUsage)]
pub struct Usage {
    pub apps: u64,
    pub replicas: u64,
    pub memory_mib: u64,
    pub cpu_milli: u64,
    pub storage_mib: u64,
}

/// A group of people who share apps, secrets and files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Team {
    pub name: String,
    /// Never reused: a later team of the same name has another ID, even after a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The limits that are set for this team.
    pub quota: Quota,
    /// The limits in force, including the site's defaults.
    pub effective_quota: Quota,
    pub usage: Usage,
    /// The team's objects, such as `app/shop`, `secret/db` or `file/shop.tar.gz`.
    pub objects: Vec<String>,
    /// The names that are reserved for the team but not in use.
    pub reserved: Vec<String>,
    /// The other teams that each app is shared with.
    pub shares: BTreeMap<String, BTreeSet<String>>,
    /// The problems of the team's apps.
    pub alarms: Vec<String>,
    /// The revision at which the quota last changed.
    pub modified: u64,
    /// The disk quota and the end date that are set for this team.
    #[serde(default)]
    pub terms: Terms,
    /// The disk quota in force on each node, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective_disk_mib: Option<u64>,
    /// Whether the team's apps are stopped and its tokens are rejected.
    #[serde(default)]
    pub suspended: bool,
    /// Whether the team is being deleted with everything that it owns.
    #[serde(default)]
    pub deleting: bool,
}

/// The site's defaults for teams.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TeamDefaults)]
pub struct Defaults {
    /// The limits of teams that do not set their own.
    pub quota: Quota,
    #[serde(default)]
    pub policy: Policy,
}

/// Moves objects to a team, or reserves free names for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AssignToTeam)]
pub struct Assign {
    /// The objects, each as `app/NAME`, `secret/NAME` or `file/NAME`.
    pub objects: Vec<String>,
}

/// A team's disk quota and end date.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[serde(deny_unknown_fields)]
#[schema(as = TeamTerms)]
pub struct Terms {
    /// The maximum size of the team's data, builds, caches, logs and temporary files on each node, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_mib: Option<u64>,
    /// When the team is suspended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<Time>,
}

/// The rules for all teams.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[serde(deny_unknown_fields)]
#[schema(as = TeamPolicy)]
pub struct Policy {
    /// The disk quota of teams that do not set their own, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_mib: Option<u64>,
    /// Whether connections between teams are refused rather than reported. If omitted, it keeps its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolate_network: Option<bool>,
}

/// What counts against a team's disk quota.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TeamDiskUsage)]
pub struct DiskUsage {
    /// By the ID of each node with replicas or data of the team. Null if the node does not respond, or the team has no disk quota.
    pub bytes_by_node: BTreeMap<String, Option<u64>>,
}

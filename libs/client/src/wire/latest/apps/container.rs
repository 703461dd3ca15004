//! Container options, and the services of groups.

use super::PublishedPort;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// How the app's containers are started. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppContainer)]
pub struct Container {
    /// Replaces the image's entrypoint, and discards the image's command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entrypoint: Option<Vec<String>>,
    /// Replaces the image's command. Unlike `run`, it needs no shell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<Vec<String>>,
    /// The user, as `NAME`, `UID` or `UID:GID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The working directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_dir: Option<String>,
    /// The container's own host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// The signal that stops the container, such as `SIGQUIT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// The size of `/dev/shm`, in MiB. Default: half of the memory limit, or 1024.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shm_mib: Option<u32>,
    /// Whether the image's files are read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// Whether standard input stays open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stdin_open: bool,
    /// The capabilities to drop, or `ALL`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub cap_drop: BTreeSet<String>,
    /// Entries for `/etc/hosts`, as a map of host name to IP address.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extra_hosts: BTreeMap<String, String>,
    /// Replaces the image's `HEALTHCHECK`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthCommand>,
    /// Volumes and files, keyed by their path in the container (maximum 64).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mounts: BTreeMap<String, Mount>,
    /// In-memory file systems, as a map of path to size in MiB.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tmpfs: BTreeMap<String, u32>,
    /// UDP ports to publish on the node that runs the app. Requires `single`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub udp_ports: Vec<PublishedPort>,
    /// A map of key to secret name. The secret replaces `{{secret:KEY}}` in variables, in the commands above and in
    /// mounted `text`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub placeholders: BTreeMap<String, String>,
}

/// A command that exits with status 0 in a healthy container. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppHealthCommand)]
pub struct HealthCommand {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The time between checks of a serving replica. Default: 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_s: Option<u32>,
    /// How long a check may take. Default: 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_s: Option<u32>,
    /// After how many consecutive failures the replica is replaced. Default: 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
}

/// A volume, read-only content (`source`, `secret` or `text`), or a volume that starts with that content. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppMount)]
pub struct Mount {
    /// The name of a persistent volume. The services of a group share their volumes by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<String>,
    /// Whether the volume is read-only.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// A file or directory in `archive`, or else in the app's source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// A tar archive in the cluster's file store, as `NAME@SHA256`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<String>,
    /// The name of a secret to mount as a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The content of a file. Maximum: 128 KiB for all mounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// The place of an app in a group. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppService)]
pub struct Service {
    /// The app that lists this one in its `services`.
    pub group: String,
    /// The service's host name in the group.
    pub name: String,
    /// Additional host names in the group.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
    /// The services that must be healthy, or have completed, before this one starts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub depends_on: BTreeSet<String>,
    /// Whether the service runs to completion in each deploy of the group, instead of having replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_off: bool,
    /// The services that must have started before this one starts. Unlike `depends_on`, they need not be healthy.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub starts_after: BTreeSet<String>,
    /// When the service's replica is restarted. Default: `always`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartPolicy>,
    /// Whether the service can be healthy although nothing listens on its `port`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional_port: bool,
}

/// When the replica of a service is restarted. Later versions may add values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppRestartPolicy)]
pub enum RestartPolicy {
    /// Whenever it exits.
    Always,
    /// Unless it exits with status 0. The service is then complete until the next deploy or restart. Requires `single`.
    OnFailure,
}

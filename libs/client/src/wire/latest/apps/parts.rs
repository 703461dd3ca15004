//! Parts of the declaration of an app: processes, backups, options of routes.

use super::scaling::Reserve;
use super::spec::Resources;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use utoipa::ToSchema;

/// A worker: an app process that does not listen on a port and is considered healthy while it is running. Omitted
/// fields are inherited from the app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppProcess)]
pub struct Process {
    /// The shell command that starts the worker. Default: the worker's Procfile entry, or the image's command (which is
    /// then not used for `web`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The number of worker replicas (0 to 100). Default: 1. Changes take effect immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Whether to run one replica of the worker on every eligible node. Default: `false`. Changes take effect
    /// immediately.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// Whether to guarantee that at most one instance of the worker runs at a time, for example for a scheduler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub single: Option<bool>,
    /// The resource limits for each replica.
    #[serde(skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
    /// The resources that each replica of the process holds on its node. Default: none; the app's `reserve` applies only to `web`.
    #[serde(skip_serializing_if = "Reserve::is_empty")]
    pub reserve: Reserve,
}

/// Backup options for an app's data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackupSpec)]
pub struct Backup {
    /// Whether to include the app's data in the site's scheduled backups. Default: `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<bool>,
    /// The interval between backups of this app, in seconds, in addition to the site's schedule. Minimum: 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_s: Option<u32>,
    /// A shell command that writes the data to back up to `$DATA_DIR/backup`, run alongside a serving replica. If
    /// omitted, the backup is a point-in-time copy of all of `$DATA_DIR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// A shell command that restores data from `$DATA_DIR/backup`, run alongside a new replica after it becomes healthy
    /// and before it receives traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
    /// The number of backups to retain in the cluster (1 to 100). Default: 3.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<u32>,
    /// Also retain the last backup of each of this many days that have one, in UTC (0 to 100). Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_daily: Option<u32>,
    /// Also retain the last backup of each of this many weeks that have one (0 to 100). Default: 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_weekly: Option<u32>,
    /// Whether to restart the app on another node from its latest backup if its node is lost. Data written after that
    /// backup is lost. Default: `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failover: bool,
}

impl Backup {
    /// Whether nothing is said.
    pub fn is_default(&self) -> bool {
        *self == Backup::default()
    }
}

/// Ingress options for a host and path. Omitted options are inherited from the closest less specific match.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RouteOptions {
    /// Whether to use sticky sessions, in which a cookie routes each client to the same replica. Default: `true` under
    /// `/socket.io` and `/engine.io`, otherwise `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sticky: Option<bool>,
    /// Whether the ingress connects to replicas using HTTP/2 without TLS (h2c). Default: only for gRPC requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http2: Option<bool>,
    /// The maximum request body size, in MiB. Default: 0 (no limit).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_mib: Option<u32>,
    /// The rate limit per client on each node, in requests per second. Default: 0 (no limit).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_s: Option<u32>,
    /// Whether to redirect HTTP requests to HTTPS. A request is not redirected if a trusted proxy reports that the
    /// client used TLS. Default: `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub https_only: Option<bool>,
    /// How long browsers must use only HTTPS (the HSTS `max-age`), in seconds. Use 0 to clear the policy from browsers.
    /// Default: no HSTS header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsts_s: Option<u32>,
}

/// Who must sign in to open a host and path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppAuth)]
pub struct Auth {
    /// Whether visitors must sign in.
    pub mode: AuthMode,
    /// Who is allowed, as `group:NAME`, `email:ADDRESS` or `domain:DOMAIN`. Default: the list of the closest less
    /// specific rule, or else everybody to whom a key of the setting `sso.roles` applies.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub allow: BTreeSet<String>,
}

/// Whether visitors must sign in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppAuthMode)]
pub enum AuthMode {
    /// The path is public, and the app does not learn who the visitor is.
    #[default]
    Off,
    /// The path is public, and the app learns who has signed in.
    Soft,
    /// Visitors must sign in.
    Hard,
}

/// An instruction in a container image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = ImageInstruction)]
pub enum Instruction {
    /// The image's `ENTRYPOINT`, which receives the app's commands as arguments.
    Entrypoint,
    /// The image's `HEALTHCHECK` command.
    Healthcheck,
    /// The init process that Onward adds to a container. Without it, the image's command is process 1.
    Init,
}

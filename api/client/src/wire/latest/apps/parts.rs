//! Parts of the declaration of an app: processes, backups, options of routes.

use super::spec::Resources;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A worker: a process of an app that opens no port, and is well while it runs. What it leaves out is as the app has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppProcess)]
pub struct Process {
    /// Shell text that runs it. Without it, that of the Procfile; or the command of the image, which then is not `web`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// How many copies of it run: 0 to 100, 1 if not said. A change takes effect at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Whether each node that the app may run on has one copy. A change takes effect at once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub every_node: bool,
    /// Whether two instances of it never run at once, as a scheduler needs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub single: Option<bool>,
    /// The resource limits of each copy.
    #[serde(skip_serializing_if = "Resources::is_empty")]
    pub resources: Resources,
}

/// How the data of an app are backed up.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppBackupSpec)]
pub struct Backup {
    /// Whether the site's scheduled backups take the data along; they do if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scheduled: Option<bool>,
    /// The time between two backups of the app's own, in seconds: at least 10.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every_s: Option<u32>,
    /// Shell text that writes what is to be kept into `$DATA_DIR/backup`, beside a copy that serves. Without it, all of
    /// `$DATA_DIR` is copied as it is at one moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// Shell text that reads `$DATA_DIR/backup` again, beside a new copy that is healthy and does not serve yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<String>,
    /// How many backups the cluster keeps: 1 to 100, 3 if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<u32>,
    /// Whether the app starts on another node from its last backup when its own is lost, without what it wrote since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failover: bool,
}

impl Backup {
    /// Whether nothing is said.
    pub fn is_default(&self) -> bool {
        *self == Backup::default()
    }
}

/// How the ingress treats requests. What is left out is as the next wider host and path have it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RouteOptions {
    /// Whether a cookie leads each client to the copy that it had before; by default below `/socket.io` and `/engine.io`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sticky: Option<bool>,
    /// Whether copies are asked by HTTP/2 without TLS; by default for gRPC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http2: Option<bool>,
    /// The largest body of a request, in MiB; 0 for any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_mib: Option<u32>,
    /// The most requests a second of one client through one node; 0 for any number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_s: Option<u32>,
    /// Whether requests without TLS are redirected to HTTPS, unless a trusted proxy says that its client has TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub https_only: Option<bool>,
    /// For how many seconds browsers are to use nothing but HTTPS (HSTS); 0 makes them forget.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsts_s: Option<u32>,
}

/// Something that an image declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = ImageInstruction)]
pub enum Instruction {
    /// The program that the app's own commands are given to.
    Entrypoint,
    /// The command that says whether a copy is healthy.
    Healthcheck,
}

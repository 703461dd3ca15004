//! Builds.

use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Build {
    /// The app's name.
    pub app: String,
    /// The number of the build among those of its app, from 1.
    pub build: u64,
    /// The commit that is built: 40 hexadecimal digits, or 64.
    pub commit: String,
    /// The command that builds it, if anything does.
    pub command: Option<String>,
    /// The environment of the command.
    pub env: BTreeMap<String, String>,
    /// `queued`, `running`, `succeeded` or `failed`.
    pub state: String,
    /// The id of the node that builds or built; null while none does.
    pub node: Option<u64>,
    /// Why it failed, if it did.
    pub reason: Option<String>,
    /// How often it was started.
    pub attempt: u32,
    /// When the build was first asked for.
    pub queued_at: Time,
    /// When the build was last started.
    pub started_at: Option<Time>,
    /// When the build last ended.
    pub finished_at: Option<Time>,
    /// The revision at which it was queued.
    pub created: u64,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// An event of a build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum BuildEvent {
    /// The build was queued.
    Queued {
        /// The app's name.
        app: String,
        /// The number of the build.
        build: u64,
        /// The commit to build.
        commit: String,
    },
    /// A node started the build.
    Started {
        /// The app's name.
        app: String,
        /// The number of the build.
        build: u64,
        /// The id of the node that builds.
        node: u64,
    },
    /// The build succeeded.
    Succeeded {
        /// The app's name.
        app: String,
        /// The number of the build.
        build: u64,
        /// The id of the node that builds.
        node: u64,
    },
    /// An attempt failed.
    Failed {
        /// The app's name.
        app: String,
        /// The number of the build.
        build: u64,
        /// The id of the node that builds.
        node: u64,
        /// Why the attempt failed, with the last lines of its output.
        reason: String,
    },
    /// All builds of an app were forgotten.
    Forgotten {
        /// The app's name.
        app: String,
    },
}

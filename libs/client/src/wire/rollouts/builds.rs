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
    /// The build number, unique within the app, starting at 1.
    pub build: u64,
    /// The hash of the commit to build (40 or 64 hexadecimal digits).
    pub commit: String,
    /// The build command, if any.
    pub command: Option<String>,
    /// The environment variables for the build command.
    pub env: BTreeMap<String, String>,
    /// The state of the build: `queued`, `running`, `succeeded` or `failed`.
    pub state: String,
    /// The ID of the node that runs or ran the build; null if no node is assigned.
    pub node: Option<u64>,
    /// The failure reason, if any.
    pub reason: Option<String>,
    /// The number of times the build has been started.
    pub attempt: u32,
    /// When the build was first queued.
    pub queued_at: Time,
    /// When the build was last started.
    pub started_at: Option<Time>,
    /// When the build last ended.
    pub finished_at: Option<Time>,
    /// The revision at which the build was queued.
    pub created: u64,
    /// The revision of the last change.
    pub modified: u64,
}

/// An event related to a build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum BuildEvent {
    /// The build was queued.
    Queued {
        /// The app's name.
        app: String,
        /// The build number.
        build: u64,
        /// The commit to build.
        commit: String,
    },
    /// A node started the build.
    Started {
        /// The app's name.
        app: String,
        /// The build number.
        build: u64,
        /// The ID of the build node.
        node: u64,
    },
    /// The build succeeded.
    Succeeded {
        /// The app's name.
        app: String,
        /// The build number.
        build: u64,
        /// The ID of the build node.
        node: u64,
    },
    /// An attempt failed.
    Failed {
        /// The app's name.
        app: String,
        /// The build number.
        build: u64,
        /// The ID of the build node.
        node: u64,
        /// Why the attempt failed, with the last lines of its output.
        reason: String,
    },
    /// All builds of an app were deleted.
    Forgotten {
        /// The app's name.
        app: String,
    },
    /// A node read a commit that the app deploys.
    CommitDescribed {
        /// The app's name.
        app: String,
        /// The commit's hash.
        commit: String,
        /// The name of the commit's author.
        author: String,
        /// The first line of the commit message.
        subject: String,
    },
}

//! The events of rollouts and instances.

use super::instances::Kind;
use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An event of a rollout or an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum RolloutEvent {
    /// A rollout was asked for.
    Queued {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// The kind of the rollout.
        what: Kind,
        /// The number of the release that the instance runs.
        release: Option<u64>,
    },
    /// The rollout was assigned to a node.
    Assigned {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// The id of the node.
        node: u64,
    },
    /// The source was fetched.
    Fetched {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// The commit that the ref resolved to.
        commit: String,
        /// The number of the build of that commit.
        build: u64,
    },
    /// An instance of its release is to be started.
    Placed {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// The number of the release that the instance runs.
        release: u64,
        /// The number of the instance among those of its app.
        instance: u64,
        /// The id of the node.
        node: u64,
    },
    /// An instance that serves hangs, or has outgrown its memory, and is replaced.
    Unwell {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The number of the instance among those of its app.
        instance: u64,
        /// What is wrong with it.
        reason: String,
    },
    /// The process of the instance was started.
    Started {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// Where the process is reached.
        address: String,
        /// The port of the process.
        port: u16,
        /// The id of the process on its node.
        pid: u32,
    },
    /// The instance answered its health check.
    Checked {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
    },
    /// The routes lead to the instance.
    Switched {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
    },
    /// The rollout is done.
    Finished {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
    },
    /// The rollout's current step failed.
    Failed {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// Why, for people.
        reason: String,
        /// When the rollout is tried again; null when it is not.
        next_attempt_at: Option<Time>,
    },
    /// A later request superseded the rollout.
    Superseded {
        /// The app's name.
        app: String,
        /// The number of the rollout among those of its app.
        rollout: u64,
        /// Why, for people.
        reason: String,
    },
    /// An instance is to finish its requests and stop.
    Draining {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The number of the instance among those of its app.
        instance: u64,
    },
    /// An instance is gone.
    Ended {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The number of the instance among those of its app.
        instance: u64,
        /// How the instance ended: `stopped`, `exited` or `lost`.
        ending: String,
        /// Why, for people.
        reason: String,
        /// When the app may be restarted, if the instance served.
        restart_at: Option<Time>,
    },
    /// Rollouts, failures and instances of an app were forgotten.
    Forgotten {
        /// The app's name.
        app: String,
    },
}

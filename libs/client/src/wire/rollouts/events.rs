//! The events of rollouts and instances.

use super::instances::Kind;
use crate::wire::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An event related to a rollout or an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum RolloutEvent {
    /// A rollout was requested.
    Queued {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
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
        /// The rollout number, unique within the app.
        rollout: u64,
        /// The ID of the node.
        node: u64,
    },
    /// The source was fetched.
    Fetched {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// The commit that the ref resolved to.
        commit: String,
        /// The number of the build of that commit.
        build: u64,
    },
    /// An instance of the release was scheduled on a node.
    Placed {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// The number of the release that the instance runs.
        release: u64,
        /// The instance number, unique within the app.
        instance: u64,
        /// The ID of the node.
        node: u64,
    },
    /// A serving instance hung or exceeded its memory limit and is being replaced.
    Unwell {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The instance number, unique within the app.
        instance: u64,
        /// Why the instance is unhealthy.
        reason: String,
    },
    /// The language and the commands of the source were detected.
    Detected {
        /// The app's name.
        app: String,
        /// The rollout number.
        rollout: u64,
        /// What was detected, as lines of text.
        summary: Vec<String>,
    },
    /// The site's post-deploy hook ran for a finished rollout.
    PostDeployHookRan {
        /// The app's name.
        app: String,
        /// The rollout number.
        rollout: u64,
        /// Why the hook failed, if it did.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// The process of the instance was started.
    Started {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// The network address of the process.
        address: String,
        /// The port of the process.
        port: u16,
        /// The ID of the process on its node.
        pid: u32,
    },
    /// The instance passed its health check.
    Checked {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
    },
    /// Traffic was switched to the instance.
    Switched {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
    },
    /// The rollout is done.
    Finished {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
    },
    /// The rollout's current step failed.
    Failed {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// A human-readable reason.
        reason: String,
        /// When the rollout will be retried; null if no retry is scheduled.
        next_attempt_at: Option<Time>,
    },
    /// The rollout's node only builds, because the node that will run the app is not a builder.
    BuildDelegated {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// The ID of the builder.
        node: u64,
    },
    /// A delegated build finished, and the rollout waits for the node that will run the app.
    BuildHandedBack {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
    },
    /// A later request superseded the rollout.
    Superseded {
        /// The app's name.
        app: String,
        /// The rollout number, unique within the app.
        rollout: u64,
        /// A human-readable reason.
        reason: String,
    },
    /// An instance started draining. The instance stops after finishing its in-flight requests.
    Draining {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The instance number, unique within the app.
        instance: u64,
    },
    /// An instance stopped, exited or was lost.
    Ended {
        /// The app's name.
        app: String,
        /// The number of the release that the instance runs.
        release: u64,
        /// The instance number, unique within the app.
        instance: u64,
        /// How the instance ended: `stopped`, `exited` or `lost`.
        ending: String,
        /// A human-readable reason.
        reason: String,
        /// The earliest time at which the app can restart, if the instance was serving.
        restart_at: Option<Time>,
    },
    /// A replica that was started in a batch is healthy, and serves.
    Ready {
        /// The app's name.
        app: String,
        /// The rollout number.
        rollout: u64,
        /// The number of the release that the instance runs.
        release: u64,
        /// The instance number, unique within the app.
        instance: u64,
        /// The address at which the instance listens.
        address: String,
        /// The port on which the instance listens.
        port: u16,
    },
    /// An instance reserved resources of its node.
    Reserved {
        /// The app's name.
        app: String,
        /// The instance number, unique within the app.
        instance: u64,
        /// The ID of the node.
        node: u64,
        /// The reserved memory, in MiB.
        memory_mib: u32,
        /// The reserved CPU, in thousandths of a core.
        cpu_milli: u32,
        /// The UUIDs of the reserved GPUs.
        gpus: Vec<String>,
    },
    /// The rollout's node has no capacity for the next replica, so the rollout waits for another node.
    Requeued {
        /// The app's name.
        app: String,
        /// The rollout number.
        rollout: u64,
    },
    /// The autoscaler changed the number of `web` replicas, or the app was woken.
    Scaled {
        /// The app's name.
        app: String,
        /// The new number. Omitted if autoscaling was turned off.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replicas: Option<u32>,
        /// Why the number changed.
        reason: String,
    },
    /// Replicas or tasks fit on no node, or do again.
    Pending {
        /// The app's name.
        app: String,
        /// Which constraints exclude how many nodes. Omitted if nothing is pending any more.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A rollout continues with another process, because the next one fits on no node.
    Reordered {
        /// The app's name.
        app: String,
        /// The rollout's number.
        rollout: u64,
        /// The name of the process that is started next.
        process: String,
    },
    /// Rollouts, failures and instances of an app were deleted.
    Forgotten {
        /// The app's name.
        app: String,
    },
}

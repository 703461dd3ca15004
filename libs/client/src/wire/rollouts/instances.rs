//! Rollouts, and the instances that they run.

use crate::wire::common::Time;
use crate::wire::known;
use crate::wire::latest::apps::{Protocol, Route};
use crate::wire::manifest::Difference;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A rollout that was queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Queued {
    /// The rollout number. Use `GET /v1/apps/{app}/rollouts/{number}` to check progress.
    pub rollout: u64,
}

/// What a deploy or a rollback would change, compared with the current release.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct RolloutPlan {
    /// The current release; null if the app has never served, in which case there are no `fields`.
    pub from: Option<u64>,
    /// The release that a rollback would run; null for a deploy.
    pub to: Option<u64>,
    /// The fields of the configuration that would change, such as `spec.env.MODE`. For a rollback, also `commit`.
    pub fields: Vec<Difference>,
    /// Whether a rollback also restores the app's saved configuration. Otherwise, the next deploy applies the saved one again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restores_configuration: bool,
}

/// The result of a change to an app's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Configured {
    /// What the change requires to take effect: `nothing`, a `release` of the current build, or a new `build`. Present only if
    /// the request has the `deploy` parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requires: Option<String>,
    /// The number of the rollout that the change started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<u64>,
}

/// The current rollout and the serving instances of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Serving {
    /// The number of the rollout in progress.
    pub rollout: Option<u64>,
    /// The instance that receives traffic. If the app has several replicas, this is the oldest.
    pub active: Option<Active>,
    /// The other replicas that receive traffic, oldest first.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "known::fields"
    )]
    pub others: Vec<Active>,
    /// The release that last became active.
    pub release: Option<u64>,
    /// The number of instances that have not terminated.
    pub live: u64,
    /// The number of consecutive crashes of active instances.
    pub crashes: u32,
}

impl Serving {
    /// Every instance that the routes lead to, oldest first.
    pub fn copies(&self) -> impl Iterator<Item = &Active> {
        self.active.iter().chain(&self.others)
    }
}

/// An instance that receives an app's traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Active {
    /// The number of the release that the instance runs.
    pub release: u64,
    /// The instance number.
    pub instance: u64,
    /// The ID of the node that the instance runs on.
    pub node: u64,
    /// The host name or IP address that nodes use to reach the instance.
    pub address: String,
    /// The port of the instance.
    pub port: u16,
    /// The protocol that the instance serves on its port.
    pub protocol: Protocol,
    /// The routes of the instance's release.
    #[serde(deserialize_with = "known::fields")]
    pub routes: Vec<Route>,
    /// The revision at which traffic was switched to the instance.
    pub since: u64,
    /// The name of the process that the instance runs. Omitted for `web`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

/// The kind of a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[schema(as = RolloutKind)]
pub enum Kind {
    /// Deploy the current commit of a ref.
    Deploy {
        /// The branch, tag, full ref name or commit.
        #[serde(rename = "ref")]
        reference: String,
    },
    /// Roll back to an earlier release.
    Rollback {},
    /// Restart the current release.
    Restart {
        /// The reason that the requester gave.
        reason: String,
    },
}

/// A rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rollout {
    /// The app's name.
    pub app: String,
    /// The rollout number, unique within the app, starting at 1.
    pub rollout: u64,
    /// The kind of the rollout.
    pub what: Kind,
    /// The current step: `queued`, `fetching`, `building`, `starting`, `checking`, `switching`, `draining`, or finally
    /// `done`, `failed`, `superseded`.
    pub step: String,
    /// Whether the rollout has reached a final step.
    pub ended: bool,
    /// The app's generation when the rollout was requested.
    pub generation: u64,
    /// The commit, once it is known.
    pub commit: Option<String>,
    /// The build, once it is known.
    pub build: Option<u64>,
    /// The release, once there is one.
    pub release: Option<u64>,
    /// The instance that this attempt starts.
    pub instance: Option<u64>,
    /// The current attempt number, starting at 1.
    pub attempt: u32,
    /// How many attempts failed.
    pub failures: u32,
    /// The ID of the node assigned to the rollout.
    pub node: Option<u64>,
    /// The earliest start of the next attempt; null if none is postponed.
    pub next_attempt_at: Option<Time>,
    /// The steps that the rollout went through, oldest first.
    pub trail: Vec<Passage>,
    /// Why the rollout failed, or what superseded it.
    pub reason: Option<String>,
    /// The actor who requested the rollout, such as `cli:ops@desk` or `http:10.0.0.9`.
    pub requested_by: String,
    /// When the rollout was requested.
    pub requested_at: Time,
    /// The revision at which the request was recorded.
    pub created: u64,
    /// The revision of the last change.
    pub modified: u64,
}

/// A step that a rollout reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Passage {
    /// The step name. Uses the same values as the rollout's `step` field.
    pub step: String,
    /// The attempt, starting at 1; 0 before the first.
    pub attempt: u32,
    /// The ID of the node that worked on the step.
    pub node: Option<u64>,
    /// When the rollout reached the step.
    pub at: Time,
}

/// A running or terminated replica of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppInstance)]
pub struct Instance {
    /// The app's name.
    pub app: String,
    /// The number of the release that the instance runs.
    pub release: u64,
    /// The instance number, unique within the app.
    pub instance: u64,
    /// The rollout that started the instance.
    pub rollout: u64,
    /// The ID of the node that the instance runs on.
    pub node: u64,
    /// The state of the instance: `starting`, `healthy`, `active`, `draining`, `stopped` or `lost`.
    pub state: String,
    /// The host name or IP address that nodes use to reach the instance. Set once its process has started.
    pub address: Option<String>,
    /// The port assigned to the instance.
    pub port: Option<u16>,
    /// The instance's process ID on its node.
    pub pid: Option<u32>,
    /// When the instance was assigned to its node.
    pub placed_at: Time,
    /// When the instance began to serve, if it did.
    pub active_from: Option<Time>,
    /// When the instance began to drain.
    pub draining_from: Option<Time>,
    /// When the instance terminated; null if it has not terminated.
    pub ended_at: Option<Time>,
    /// A human-readable description of why the instance terminated.
    pub reason: Option<String>,
    /// The revision at which the instance was assigned to its node.
    pub created: u64,
    /// The revision of the last change.
    pub modified: u64,
    /// The name of the process that the instance runs. Omitted for `web`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

/// A step that failed, or an instance that crashed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Failure {
    /// The app's name.
    pub app: String,
    /// The failure number, unique within the app.
    pub failure: u64,
    /// The rollout number.
    pub rollout: u64,
    /// The rollout step that failed; null if a serving instance crashed.
    pub step: Option<String>,
    /// The attempt number, or the number of consecutive crashes if a serving instance crashed.
    pub attempt: u32,
    /// The ID of the node where the failure occurred; null if no node was assigned.
    pub node: Option<u64>,
    /// A human-readable reason, including the last lines of output.
    pub reason: String,
    /// When the step failed or the instance crashed.
    pub at: Time,
    /// When the step will be retried, if a retry is scheduled.
    pub next_attempt_at: Option<Time>,
}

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
    /// The number of the rollout: `GET /v1/apps/{app}/rollouts/{number}` tells how it goes.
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
}

/// The current rollout and the serving instances of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Serving {
    /// The rollout that is not finished.
    pub rollout: Option<u64>,
    /// The instance that the routes lead to; of several copies the oldest one.
    pub active: Option<Active>,
    /// The other copies that the routes lead to, oldest first.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "known::fields"
    )]
    pub others: Vec<Active>,
    /// The release that last became active.
    pub release: Option<u64>,
    /// How many instances have not ended.
    pub live: u64,
    /// How often active instances crashed in a row.
    pub crashes: u32,
}

impl Serving {
    /// Every instance that the routes lead to, oldest first.
    pub fn copies(&self) -> impl Iterator<Item = &Active> {
        self.active.iter().chain(&self.others)
    }
}

/// The instance that an app's routes lead to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Active {
    /// The number of the release that the instance runs.
    pub release: u64,
    /// The number of the instance.
    pub instance: u64,
    /// The id of the node that the instance runs on.
    pub node: u64,
    /// The host name or address at which nodes reach it.
    pub address: String,
    /// The port of the instance.
    pub port: u16,
    /// The protocol that the instance speaks on its port.
    pub protocol: Protocol,
    /// The routes of its release.
    #[serde(deserialize_with = "known::fields")]
    pub routes: Vec<Route>,
    /// The revision at which the routes were switched to it.
    pub since: u64,
    /// The process that it is a copy of, unless that is `web`.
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
    /// The number of the rollout among those of its app, from 1.
    pub rollout: u64,
    /// The kind of the rollout.
    pub what: Kind,
    /// The current step: `queued`, `fetching`, `building`, `starting`, `checking`, `switching`, `draining`, or finally
    /// `done`, `failed`, `superseded`.
    pub step: String,
    /// Whether the step is final.
    pub ended: bool,
    /// The generation of the app when it was asked for.
    pub generation: u64,
    /// The commit, once it is known.
    pub commit: Option<String>,
    /// The build, once it is known.
    pub build: Option<u64>,
    /// The release, once there is one.
    pub release: Option<u64>,
    /// The instance that this attempt starts.
    pub instance: Option<u64>,
    /// Which attempt is under way, from 1.
    pub attempt: u32,
    /// How many attempts failed.
    pub failures: u32,
    /// The node that works on it.
    pub node: Option<u64>,
    /// The earliest start of the next attempt; null if none is postponed.
    pub next_attempt_at: Option<Time>,
    /// The steps that the rollout went through, oldest first.
    pub trail: Vec<Passage>,
    /// Why it failed, or what superseded it.
    pub reason: Option<String>,
    /// The requester of the rollout: `cli:ops@desk`, `http:10.0.0.9`.
    pub requested_by: String,
    /// When the rollout was asked for.
    pub requested_at: Time,
    /// The revision at which it was asked for.
    pub created: u64,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// A step that a rollout reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Passage {
    /// The step, as `step` of the rollout has it.
    pub step: String,
    /// The attempt, from 1; 0 before the first.
    pub attempt: u32,
    /// The id of the node that worked on the step.
    pub node: Option<u64>,
    /// When the rollout reached the step.
    pub at: Time,
}

/// One running copy of an app, or one that ran.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppInstance)]
pub struct Instance {
    /// The app's name.
    pub app: String,
    /// The number of the release that the instance runs.
    pub release: u64,
    /// The instance's number among those of its app.
    pub instance: u64,
    /// The rollout that started it.
    pub rollout: u64,
    /// The id of the node that the instance runs on.
    pub node: u64,
    /// `starting`, `healthy`, `active`, `draining`, `stopped` or `lost`.
    pub state: String,
    /// The host name or address at which nodes reach it, once its process was started.
    pub address: Option<String>,
    /// The port assigned to the instance.
    pub port: Option<u16>,
    /// The id of its process on the node.
    pub pid: Option<u32>,
    /// When the instance was assigned to its node.
    pub placed_at: Time,
    /// When the instance began to serve, if it did.
    pub active_from: Option<Time>,
    /// When the instance began to drain.
    pub draining_from: Option<Time>,
    /// When the instance ended; null while it has not.
    pub ended_at: Option<Time>,
    /// How the instance ended, for people.
    pub reason: Option<String>,
    /// The revision at which it was placed.
    pub created: u64,
    /// The revision at which it last changed.
    pub modified: u64,
    /// The process that it is a copy of, unless that is `web`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

/// A step that failed, or an instance that crashed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Failure {
    /// The app's name.
    pub app: String,
    /// The failure's number among those of its app.
    pub failure: u64,
    /// The number of the rollout.
    pub rollout: u64,
    /// In which step; null for an instance that served.
    pub step: Option<String>,
    /// In which attempt; for an instance that served, the count of crashes in a row.
    pub attempt: u32,
    /// The id of the node; null where none was at work.
    pub node: Option<u64>,
    /// Why, for people, with the last lines of the output.
    pub reason: String,
    /// When the step failed or the instance crashed.
    pub at: Time,
    /// When the step is tried again, if it is.
    pub next_attempt_at: Option<Time>,
}

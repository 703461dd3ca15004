//! The first message of each connection and stream, and the responses.

use crate::state::Site;
use onward_node::log_drains::DrainCounts;
use onward_node::{AppCommand, AppFigures, AppLoads, Output, Start};
use onward_runner::{AssignedRelease, Report};
use onward_runner_drivers::InstanceId;
use onward_statemachine::deployments::agents::Registration;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::files::Digest;
use onward_statemachine::{NodeId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The purpose of a connection. The response is a `Result<T, Rejection>`, where `T` is `()` unless noted.
#[derive(Clone, Serialize, Deserialize)]
pub enum Hello {
    /// Enrolls the certificate of the connection; returns [`Joined`]. A certificate that is already enrolled needs no secret.
    Join { secret: String, host_name: String },
    /// The connection becomes a [`Mux`](crate::Mux).
    Session {
        cluster: Uuid,
        registration: Registration,
        /// The ID of the machine's directory for app data.
        store: Option<Uuid>,
    },
    /// The connection is handed to a service of the node, as in [`Members`](onward_node::Members).
    Service { name: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// Confirmed by a linearizable read.
    #[error(
        "this agent was removed from the cluster, or replaced by another; to use the machine again, run `onward node invite` and `onward agent join`"
    )]
    Removed,
    /// Every server of this cluster would respond the same way.
    #[error("{0}")]
    Refused(String),
    /// Another server or a later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The agent must discard its state, and continue in this cluster.
    #[error("the standby site was activated by force, and is now cluster {cluster}")]
    Superseded { cluster: Uuid },
    #[error("another agent with the same key is connected, so this data directory is a copy")]
    Cloned,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Joined {
    pub cluster: Uuid,
    pub node: NodeId,
    pub name: String,
    pub site: Site,
}

/// A request of an agent. The response is a `Result<T, CallError>`. Where no `T` is noted, it is that of the method of
/// [`Link`](onward_runner::Link) with the same name.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Has no such response. The stream carries [`Update`](crate::Update)s, of which the first is a full snapshot.
    Watch,
    /// Carries the load that the agent sends to autoscaled apps. Returns the cluster's clock.
    Heartbeat(AppLoads),
    /// Returns the revision of a linearizable assignment.
    Confirm,
    /// Returns the receipt, and the revision of an assignment that includes the report's effect.
    Report(Report),
    Secrets {
        names: Vec<String>,
        reader: String,
    },
    AddonVariables {
        app: Name,
        host: Option<String>,
        reader: String,
    },
    InstanceRecords(Vec<InstanceId>),
    Retention {
        builds_kept: usize,
    },
    Archive {
        app: Name,
        file: String,
        reference: String,
    },
    BackupQuota {
        app: Name,
        app_quota: Option<u64>,
    },
    /// Returns the `MirrorContents` of a repository that the cluster hosts.
    Repository(Name),
    /// Returns the `Option<Login>` for a URL.
    Login {
        kind: LoginKind,
        url: String,
    },
    /// Returns the size of a file, which is followed by its bytes.
    Download(Digest),
    /// Returns `()`. The agent then sends the bytes, and gets a second response with their digest and size.
    Upload {
        size: u64,
    },
    /// As [`Files::keep`](onward_node::Files::keep).
    Keep {
        digest: Digest,
        size: u64,
    },
    /// Returns the `Option<Leaf>` for the host of a route.
    Certificate {
        host: String,
    },
    /// Returns the pending `Option<Challenge>` of ACME.
    Challenge {
        host: String,
    },
    /// Returns `()`, as [`Routes::wake`](onward_servers_ingress::routes::Routes::wake).
    Wake {
        app: Name,
        cause: String,
    },
    /// Returns a sample of the `Active` replicas of an app whose routes are partial.
    Replicas(Name),
    /// Returns the agent's `upgrades::Order`, and allows it to download the release.
    UpgradeOrder,
    /// Returns `()`.
    UpgradeReport {
        ordered: Revision,
        problem: Option<String>,
    },
    /// From feature level 12 on.
    DataRecords {
        apps: Option<Vec<Name>>,
        is_linearizable: bool,
    },
    /// From feature level 12 on.
    TaskFiles(Name),
    /// Carries the counters of the agent's drains, and returns the `Targets`. From feature level 12 on.
    LogDrains(DrainCounts),
    /// From feature level 13 on.
    NameClaim(Name),
    /// From feature level 13 on.
    ArchiveEnd(Name),
    /// Returns the `Unsealed` password file of an ingress rule. From feature level 13 on.
    Passwords {
        app: Name,
        secret: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoginKind {
    Git,
    Registry,
}

/// A request of a server. The response is a `Result<T, CallError>`, where `T` is `()` unless noted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Instruction {
    /// Returns an `Option<Piece>`.
    ReadLog {
        output: Output,
        start: Start,
    },
    /// After the response, the stream carries the [command](crate::commands).
    Exec {
        command: AppCommand,
        release: Option<Box<AssignedRelease>>,
    },
    /// Returns an [`AgentStatus`].
    Status,
    DeleteData(Name),
    /// After the response, the stream is handed to a service.
    Service {
        name: String,
    },
    /// Returns the text of each alarm with its [encoding](onward_node::alarms::Alarm::encode). Agents of 0.2 close the stream.
    Alarms,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct AgentStatus {
    pub figures: BTreeMap<Name, AppFigures>,
    pub alarms: Vec<String>,
}

//! The cluster, as the node that is asked sees it.

use super::common::Time;
use super::members::UnderWay;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The Raft role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Orders the log.
    Leader,
    /// Votes and follows.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Follows without a vote.
    Learner,
}

/// The cluster, as the node that is asked sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ClusterStatus)]
pub struct Status {
    /// The identity of the cluster.
    pub cluster_id: Uuid,
    /// The node that was asked.
    pub node: u64,
    /// The role of the node that was asked.
    pub role: Role,
    /// The id of the leader, as far as the node knows; null while it knows none.
    pub leader: Option<u64>,
    /// The Raft term that the node is in.
    pub term: u64,
    /// Whether a majority answered lately (on the leader) or a leader is known (elsewhere).
    pub healthy: bool,
    /// The last entry of its log.
    pub last_log: u64,
    /// The last entry known to be on a majority.
    pub committed: u64,
    /// The last entry that it applied.
    pub applied: u64,
    /// The last entry of its newest snapshot.
    pub snapshot: u64,
    /// The first entry that is still in its log.
    pub first_log: u64,
    /// Log time as of the last applied entry.
    pub log_time: Time,
    /// All members of the cluster, the node that was asked included.
    pub members: Vec<Member>,
    /// The membership change in progress.
    #[serde(default)]
    pub under_way: Option<UnderWay>,
    /// The last revision at which this node was found to have the state of the majority; 0 before the first.
    #[serde(default)]
    pub agreed: u64,
    /// The oldest revision whose state can be read, and after which the events are kept.
    #[serde(default)]
    pub oldest: u64,
    /// How large the events that are kept are, in bytes; `null` while the cluster has no feature level that measures.
    #[serde(default)]
    pub journal_bytes: Option<u64>,
    /// The alarms, for people, worst first; then `notes`.
    #[serde(default)]
    pub alarms: Vec<String>,
    /// The entries of `alarms` that are only informational, if `tasks` were asked for: nothing is wrong, but an
    /// operator may want to know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The feature level in force: a release's new features are enabled once every member knows them. 0 if the server
    /// does not report it.
    #[serde(default)]
    pub feature_level: u32,
    /// The highest feature level that this node's release knows.
    #[serde(default)]
    pub feature_level_max: u32,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// The id of the node.
    pub id: u64,
    /// Where other members reach it, `HOST:PORT`: `10.0.0.1:7401`.
    pub peer_address: String,
    /// Where its HTTP API is reached: `http://10.0.0.1:7400`.
    pub http_url: String,
    /// Whether the member votes; a learner does not.
    pub voter: bool,
    /// The last entry that it is known to have; only the leader knows it of others, once they have answered it.
    pub matched: Option<u64>,
    /// How many entries of the leader's log it lacks, where that is known.
    pub lag: Option<u64>,
    /// The time since the member last answered, in ms; only the leader knows it of others. If the member never answered
    /// this leader, the time in which it could have; `null` if it was admitted and has not joined yet.
    pub last_contact_ms: Option<u64>,
    /// The member's disk, as it last reported it.
    #[serde(default)]
    pub disk: Option<Disk>,
    /// The highest feature level that its release knows, as it last reported it; `null` while it reports nothing.
    #[serde(default)]
    pub feature_level_max: Option<u32>,
    /// The member's servers and loops, if they were asked for (`tasks`) and it reports them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<Task>,
    /// Whether the member heard from a leader lately, by its own report: present if `tasks` were asked for and it
    /// answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// The last entry that the member applied, by its own report, like `healthy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// The alarms that only the member knows, by its own report, like `healthy`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
}

/// A server or loop of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MemberTask)]
pub struct Task {
    /// Such as `ingress`.
    pub name: String,
    /// Where it listens, `HOST:PORT`; empty for a loop.
    pub listens: Vec<String>,
    /// The task's current activity or wait, for people.
    pub state: String,
    /// The time in that state, in ms.
    pub state_ms: u64,
    /// The task's last error since the node started, if any.
    pub error: Option<String>,
    /// The age of that error, in ms.
    pub error_age_ms: Option<u64>,
}

/// The disk that a member keeps its data on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MemberDisk)]
pub struct Disk {
    /// Free space, in bytes.
    pub free_bytes: u64,
    /// The size of the disk, in bytes.
    pub total_bytes: u64,
    /// The reserved space: with less free, writes that add data are refused.
    pub reserve_bytes: u64,
    /// Whether less than `reserve_bytes` is free.
    pub nearly_full: bool,
}

/// A hash of the whole state of the node that is asked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StateHash {
    /// The node; 0 from a release that did not say so.
    #[serde(default)]
    pub node: u64,
    /// 16 hexadecimal digits: the same on every node that stands at the same revision.
    pub hash: String,
}

impl StateHash {
    /// The hash that a node computed.
    pub fn new(node: u64, hash: u64) -> Self {
        let hash = format!("{hash:016x}");
        StateHash { node, hash }
    }
}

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
    /// Orders writes and replicates them to the other members.
    Leader,
    /// Replicates the leader's log and votes in elections.
    Follower,
    /// Requests votes to become the leader.
    Candidate,
    /// Replicates the leader's log but does not vote.
    Learner,
}

/// The cluster's status, as seen by the responding node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ClusterStatus)]
pub struct Status {
    /// The cluster's unique ID.
    pub cluster_id: Uuid,
    /// The responding node.
    pub node: u64,
    /// The role of the responding node.
    pub role: Role,
    /// The ID of the leader; null if no leader is known.
    pub leader: Option<u64>,
    /// The node's current Raft term.
    pub term: u64,
    /// On the leader, whether a quorum responded recently. On other nodes, whether a leader is known.
    pub healthy: bool,
    /// The index of the last entry in the node's Raft log.
    pub last_log: u64,
    /// The index of the last log entry known to be committed.
    pub committed: u64,
    /// The index of the last log entry that the node applied.
    pub applied: u64,
    /// The index of the last log entry included in the node's newest snapshot.
    pub snapshot: u64,
    /// The index of the oldest entry in the node's Raft log.
    pub first_log: u64,
    /// The cluster time of the last applied log entry.
    pub log_time: Time,
    /// All members of the cluster, including the responding node.
    pub members: Vec<Member>,
    /// The membership change in progress.
    #[serde(default)]
    pub under_way: Option<UnderWay>,
    /// The last revision at which this node's state was verified to match the majority; 0 before the first check.
    #[serde(default)]
    pub agreed: u64,
    /// The oldest revision that can be read. All later events are retained.
    #[serde(default)]
    pub oldest: u64,
    /// The size of the event log, in bytes; `null` if the cluster's feature level is too low to track it.
    #[serde(default)]
    pub journal_bytes: Option<u64>,
    /// Human-readable alarms, most severe first, followed by the entries in `notes`.
    #[serde(default)]
    pub alarms: Vec<String>,
    /// The entries in `alarms` that are only informational. Present if the request specified `tasks`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The cluster's current feature level; 0 if the server does not report it. New features are enabled once every
    /// member supports them.
    #[serde(default)]
    pub feature_level: u32,
    /// The highest feature level that this node supports.
    #[serde(default)]
    pub feature_level_max: u32,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// The ID of the node.
    pub id: u64,
    /// The address that other members connect to, as `HOST:PORT`, such as `10.0.0.1:7401`.
    pub peer_address: String,
    /// The URL of the member's HTTP API, such as `http://10.0.0.1:7400`.
    pub http_url: String,
    /// Whether the member is a voter rather than a learner.
    pub voter: bool,
    /// The index of the last log entry known to be replicated to the member. Only the leader reports this for other
    /// members, once they have responded.
    pub matched: Option<u64>,
    /// The number of log entries by which the member lags behind the leader, if known.
    pub lag: Option<u64>,
    /// The time since the member last responded, in milliseconds. Only the leader reports this for other members. If
    /// the member has never responded to this leader, the value is how long the leader has been waiting. `null` if the
    /// member was added but has not joined yet.
    pub last_contact_ms: Option<u64>,
    /// The member's last reported disk usage.
    #[serde(default)]
    pub disk: Option<Disk>,
    /// The highest feature level that the member supports; `null` if it has not reported one.
    #[serde(default)]
    pub feature_level_max: Option<u32>,
    /// The member's listeners and background tasks. Present if the request specified `tasks` and the member reported
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<Task>,
    /// Whether the member reports recent contact with a leader. Present if the request specified `tasks` and the member
    /// responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// The index of the last log entry that the member applied. Present if the request specified `tasks` and the member
    /// responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// The member's local alarms. Present if the request specified `tasks` and the member responded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
}

/// A listener or background task on a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MemberTask)]
pub struct Task {
    /// The task's name, such as `ingress`.
    pub name: String,
    /// The listen addresses, as `HOST:PORT`. Empty for a background task.
    pub listens: Vec<String>,
    /// A human-readable description of what the task is doing or waiting for.
    pub state: String,
    /// How long the task has been in its current state, in milliseconds.
    pub state_ms: u64,
    /// The task's last error since the node started, if any.
    pub error: Option<String>,
    /// The time since the last error, in milliseconds.
    pub error_age_ms: Option<u64>,
}

/// The disk that holds a member's data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MemberDisk)]
pub struct Disk {
    /// Free space, in bytes.
    pub free_bytes: u64,
    /// The size of the disk, in bytes.
    pub total_bytes: u64,
    /// The reserved space, in bytes. If free space falls below this value, writes that add data are rejected.
    pub reserve_bytes: u64,
    /// Whether less than `reserve_bytes` is free.
    pub nearly_full: bool,
}

/// A hash of the responding node's entire state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StateHash {
    /// The ID of the node; 0 if the node runs an older version that does not report it.
    #[serde(default)]
    pub node: u64,
    /// The state hash, as 16 hexadecimal digits. All nodes at the same revision have the same hash.
    pub hash: String,
}

impl StateHash {
    /// The hash that a node computed.
    pub fn new(node: u64, hash: u64) -> Self {
        let hash = format!("{hash:016x}");
        StateHash { node, hash }
    }
}

impl Status {
    /// Whether a member is an observer. The only other member without a vote is the one that is joining.
    pub fn is_observer(&self, member: &Member) -> bool {
        let is_joining = matches!(
            self.under_way,
            Some(UnderWay::Awaited { node } | UnderWay::Snapshot { node, .. } | UnderWay::CatchingUp { node, .. }) if node == member.id
        );
        !member.voter && !is_joining
    }
}

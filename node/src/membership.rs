//! Changes of the members and of the leader.
//!
//! Nothing here enters the log: the engine has entries of its own for it. Serialized values travel between nodes only.

pub use onward_statemachine::membership::Change;
use onward_statemachine::standby::OBSERVERS_MAX;
use onward_statemachine::{Actor, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The result of a membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Changed {
    /// A node may start at the address that was named.
    Admitted {
        id: NodeId,
        /// The peer address of a member that it can join through.
        through: String,
        /// The name of the cluster.
        cluster_name: String,
    },
    /// The node is no member.
    Removed { id: NodeId },
    /// This node leads.
    Leads { id: NodeId },
}

/// A request to make the standby site the active one. Repeating it is harmless.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Activation {
    /// These observers, which must be all of them, swap roles with the voters.
    Planned { nodes: BTreeSet<NodeId>, actor: Actor },
    /// This observer of `cluster` restarts as the first voter of a new cluster. The result does not wait for that.
    Forced {
        node: NodeId,
        cluster: Uuid,
        actor: Actor,
    },
}

/// Why a change was not made, though there is a leader. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ChangeRefusal {
    /// There is no such member.
    #[error("node {id} is not a member; the members are {}", listed(.members))]
    NotMember {
        id: NodeId,
        /// All members.
        members: Vec<NodeId>,
    },
    /// A cluster needs at least one voter.
    #[error("cannot remove node {id} because it is the only voter; add another node first")]
    LastVoter { id: NodeId },
    /// No majority would be left.
    #[error(
        "this change would leave the cluster without a quorum (voters after the change: {}; not \
         responding: {}); restart, remove or replace the unresponsive nodes first",
        listed(.voters), listed(.silent)
    )]
    QuorumLost {
        voters: Vec<NodeId>,
        /// Voters that do not answer the leader.
        silent: Vec<NodeId>,
    },
    /// A node is joining and does not vote yet.
    #[error(
        "node {id} is still joining, and only one membership change can run at a time; wait until it is a \
         voter (see `onward cluster status`), or cancel with `onward cluster remove {id}`"
    )]
    Joining { id: NodeId },
    /// The voters are changing.
    #[error("another membership change is in progress; try again")]
    Voting,
    /// One address belongs to one member.
    #[error(
        "address {address} is already used by node {id}. If that node lost its disk, replace it with \
         `onward cluster replace {id} {address}`, or start the new node with `--replaces {id}`"
    )]
    AddressTaken { address: String, id: NodeId },
    /// The node belongs to another cluster.
    #[error(
        "cluster name mismatch: the cluster is named `{name}`, but the joining node is configured for \
         `{wanted}`"
    )]
    OtherCluster {
        /// The name of this cluster.
        name: String,
        /// The name of the other cluster.
        wanted: String,
    },
    /// A learner cannot lead.
    #[error("node {id} is still a learner and cannot become the leader; wait until it has caught up")]
    NotVoter { id: NodeId },
    /// No other voter could lead.
    #[error("cannot transfer leadership from node {id}: no other voter is responding")]
    NoTransferTarget { id: NodeId },
    /// The transfer target does not answer.
    #[error(
        "cannot transfer leadership to node {id} because it is not responding; check that it is running, \
         or choose another voter"
    )]
    Silent { id: NodeId },
    /// The transfer target did not win its election in time.
    #[error(
        "leadership transfer to node {id} timed out; run `onward cluster status` to see the current leader"
    )]
    NotTakenOver { id: NodeId },
    /// The voters that would be left answer, but no majority of them has caught up: writes would wait for it.
    #[error(
        "this change would block writes, because too few of the resulting voters ({}) are up to date: {}. \
         Wait for them to catch up (see `onward cluster status`), or replace the lagging member first",
        listed(.voters), missing(.behind, .silent)
    )]
    Behind {
        voters: Vec<NodeId>,
        /// Voters that lack entries of the leader's log, and how many, where that is known.
        behind: Vec<(NodeId, Option<u64>)>,
        /// Voters that do not answer the leader.
        silent: Vec<NodeId>,
    },
    #[error("too many observers (maximum {OBSERVERS_MAX}); remove one with `onward cluster remove ID`")]
    TooManyObservers,
    #[error(
        "node {id} is an observer, which cannot lead, vote or be replaced; remove it with `onward cluster remove \
         {id}`, or activate its site with `onward standby activate`"
    )]
    IsObserver { id: NodeId },
    #[error(
        "the request does not match the standby site (observers: {}); see `onward standby status`",
        if .observers.is_empty() { "none".to_owned() } else { listed(.observers) }
    )]
    NotTheStandbySite { observers: Vec<NodeId> },
    #[error(
        "node {id} is still in contact with the active site's leader, so the switch can be made without losing \
         data; run `onward standby activate` without --force"
    )]
    ActiveSiteReachable { id: NodeId },
}

/// Why a change has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Nothing was changed.
    #[error(transparent)]
    Refused(#[from] ChangeRefusal),
    /// There is no leader, or it cannot be reached.
    #[error("no leader is available; a majority of the members must be running and able to reach each other")]
    NoLeader,
    /// The change may have been made, or may yet be.
    #[error("{0}; the change may still take effect. Check `onward cluster status`; it is safe to retry")]
    Unknown(String),
}

/// A membership change that is not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnderWay {
    /// A node is joining and does not vote yet.
    Joining { id: NodeId, step: JoinStep },
    /// The voters change: a majority of either set is needed.
    Voting { from: Vec<NodeId>, to: Vec<NodeId> },
}

/// The progress of a joining node towards becoming a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinStep {
    /// The node was never started.
    Awaited,
    /// The node receives a snapshot from the node that is asked.
    Snapshot {
        /// The bytes sent so far.
        sent_bytes: u64,
        /// The size of the snapshot.
        total_bytes: u64,
    },
    /// The node follows the log, and lacks `lag` entries, if that is known.
    CatchingUp {
        /// The number of missing entries.
        lag: Option<u64>,
    },
}

fn listed(ids: &[NodeId]) -> String {
    let ids: Vec<String> = ids.iter().map(NodeId::to_string).collect();
    ids.join(", ")
}

fn missing(behind: &[(NodeId, Option<u64>)], silent: &[NodeId]) -> String {
    let behind = behind.iter().map(|(id, lag)| match lag {
        Some(lag) => format!("node {id} is {lag} entries behind"),
        None => format!("node {id} is behind by an unknown number of entries"),
    });
    let silent = silent.iter().map(|id| format!("node {id} is not responding"));
    let all: Vec<String> = behind.chain(silent).collect();
    all.join("; ")
}

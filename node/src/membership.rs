//! Changes of the members and of the leader.
//!
//! Nothing here enters the log: the engine has entries of its own for it. Serialized values travel between nodes only.

use onward_statemachine::NodeId;
pub use onward_statemachine::membership::Change;
use serde::{Deserialize, Serialize};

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
    #[error("node {id} is the only voter, and nothing can be written without one: add another node first")]
    LastVoter { id: NodeId },
    /// No majority would be left.
    #[error(
        "the voters would be {}, and of these {} do not answer: no majority would be left and nothing could be written any \
         more. Start them again, or remove or replace them first",
        listed(.voters), listed(.silent)
    )]
    QuorumLost {
        voters: Vec<NodeId>,
        /// Voters that do not answer the leader.
        silent: Vec<NodeId>,
    },
    /// A node is joining and does not vote yet.
    #[error(
        "node {id} is being added, and members change one at a time: wait until it votes (`onward cluster status` shows how \
         far it is), or give it up with `onward cluster remove {id}`"
    )]
    Joining { id: NodeId },
    /// The voters are changing.
    #[error("the voters are changing this moment, and members change one at a time: try again")]
    Voting,
    /// One address belongs to one member.
    #[error(
        "node {id} is at {address} already, and one address belongs to one member. If its disk is lost, replace it: with \
         `onward cluster replace {id} {address}`, or by starting the new node with `--replaces {id}`"
    )]
    AddressTaken { address: String, id: NodeId },
    /// The node belongs to another cluster.
    #[error("this is cluster `{name}`, and the node was started for cluster `{wanted}`")]
    OtherCluster {
        /// The name of this cluster.
        name: String,
        /// The name of the other cluster.
        wanted: String,
    },
    /// A learner cannot lead.
    #[error("node {id} has no vote yet and cannot lead: wait until it has caught up")]
    NotVoter { id: NodeId },
    /// No other voter could lead.
    #[error("nobody could take over from node {id}: no other voter answers")]
    NoTransferTarget { id: NodeId },
    /// The transfer target does not answer.
    #[error(
        "node {id} does not answer the leader and cannot take over: look whether it runs, or name another voter"
    )]
    Silent { id: NodeId },
    /// The transfer target did not win its election in time.
    #[error("node {id} did not take over in time; `onward cluster status` says who leads")]
    NotTakenOver { id: NodeId },
    /// The voters that would be left answer, but no majority of them has caught up: writes would wait for it.
    #[error(
        "the voters would be {}, and no majority of them has caught up: {}. Nothing could be written until one has: wait for \
         it (`onward cluster status` shows the lag), or replace the member that is behind first",
        listed(.voters), missing(.behind, .silent)
    )]
    Behind {
        voters: Vec<NodeId>,
        /// Voters that lack entries of the leader's log, and how many, where that is known.
        behind: Vec<(NodeId, Option<u64>)>,
        /// Voters that do not answer the leader.
        silent: Vec<NodeId>,
    },
}

/// Why a change has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Nothing was changed.
    #[error(transparent)]
    Refused(#[from] ChangeRefusal),
    /// There is no leader, or it cannot be reached.
    #[error("no leader is known: a majority of the members must be up and reach each other")]
    NoLeader,
    /// The change may have been made, or may yet be.
    #[error(
        "{0}; it may have been done or may yet be: `onward cluster status` shows it, and asking again is harmless"
    )]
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
        None => format!("node {id} is behind, by how much is not known yet"),
    });
    let silent = silent.iter().map(|id| format!("node {id} does not answer"));
    let all: Vec<String> = behind.chain(silent).collect();
    all.join("; ")
}

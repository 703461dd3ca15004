//! Changes of membership and leadership.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node that is to be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    /// Where its peers will reach it, `host:port`: what the node will have as its `peer.advertise`, or `peer.listen`.
    pub peer_address: String,
}

/// A node that may start. It follows as a learner first, and votes once it has caught up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdmittedMember {
    /// The new member's id. A node that asks from this address gets it once; one that has lost its data since gets another.
    pub node: u64,
    /// Where its peers will reach it.
    pub peer_address: String,
    /// The peer address of a member that it can join through.
    pub join: String,
    /// The member whose place it takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
    /// The command that starts the node, with a directory to be chosen.
    pub command: String,
}

/// The member that is to lead.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    /// The voter; by default the one with the most of the log.
    #[serde(default)]
    pub to: Option<u64>,
}

/// The member that leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Leader {
    /// The id of the node that leads now.
    pub leader: u64,
}

/// The membership change in progress. Members change one at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum UnderWay {
    /// A node may start, and was not seen yet.
    Awaited {
        /// The id of the node.
        node: u64,
    },
    /// A node receives a snapshot from the node that was asked.
    Snapshot {
        /// The id of the node.
        node: u64,
        /// How much of the snapshot was sent, in bytes.
        sent_bytes: u64,
        /// The size of the snapshot, in bytes.
        total_bytes: u64,
    },
    /// A node follows the log, and votes once it has caught up.
    CatchingUp {
        /// The id of the node.
        node: u64,
        /// How many entries it lacks; only the leader knows.
        lag: Option<u64>,
    },
    /// The voters change.
    Voting {
        /// The ids of the nodes that voted.
        from: Vec<u64>,
        /// The ids of the nodes that will vote.
        to: Vec<u64>,
    },
}

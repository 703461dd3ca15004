//! Changes of membership and leadership.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A node to add to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    /// The address that other members will connect to, as `host:port`. Must match the node's `peer.advertise` setting,
    /// or `peer.listen` if that is not set.
    pub peer_address: String,
}

/// A node that has been added and can now be started. The node joins as a learner and becomes a voter once it has
/// caught up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdmittedMember {
    /// The new member's ID. The ID is issued once to the node that joins from this address. A node that later loses its
    /// data receives a new ID.
    pub node: u64,
    /// The new member's peer address.
    pub peer_address: String,
    /// The peer address of an existing member to join through.
    pub join: String,
    /// The ID of the member being replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
    /// The command that starts the node, with a placeholder for the data directory.
    pub command: String,
}

/// A request to transfer leadership.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    /// The ID of the voter to transfer leadership to. Default: the voter with the most up-to-date log.
    #[serde(default)]
    pub to: Option<u64>,
}

/// The current leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Leader {
    /// The ID of the current leader.
    pub leader: u64,
}

/// The membership change in progress. Only one change runs at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum UnderWay {
    /// A node was added but has not connected yet.
    Awaited {
        /// The ID of the node.
        node: u64,
    },
    /// The responding node is sending a snapshot to another node.
    Snapshot {
        /// The ID of the node.
        node: u64,
        /// How much of the snapshot was sent, in bytes.
        sent_bytes: u64,
        /// The size of the snapshot, in bytes.
        total_bytes: u64,
    },
    /// A learner is catching up with the log and will then become a voter.
    CatchingUp {
        /// The ID of the node.
        node: u64,
        /// The number of log entries by which the node lags. Only the leader reports this.
        lag: Option<u64>,
    },
    /// The set of voters is changing.
    Voting {
        /// The IDs of the previous voters.
        from: Vec<u64>,
        /// The IDs of the new voters.
        to: Vec<u64>,
    },
}

//! A change of the members, as the journal records it. Raft makes the change by entries of its own.

use crate::core::NodeId;
use serde::{Deserialize, Serialize};

/// A requested membership change. Repeating a completed change is harmless. The journal stores it, so variants and
/// fields are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Add the node that will run at an address: it follows as a learner, and votes once it has caught up.
    Add {
        /// Where its peers will reach it, `host:port`.
        peer_address: String,
        /// The member that leaves in the same step in which it gets its vote.
        replaces: Option<NodeId>,
    },
    /// Remove a member for good: its id is never given out again.
    Remove { id: NodeId },
    /// Make another voter the leader.
    Transfer {
        /// `None` for the voter that has most of the log.
        to: Option<NodeId>,
    },
}

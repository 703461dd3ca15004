//! How a joining node replaces the only voter.
//!
//! A leader hands over leadership before it is removed, and the only voter has no successor. The new node therefore
//! becomes a second voter first, and asks for the removal afterwards. Both requests are ordinary promotions.
//!
//! The only voter also has the only copy of the stored files, so the new node waits until it has fetched them.

use super::markers::Joining;
use crate::node::core::NodeCore;
use onward_node::FileStore;
use onward_statemachine::{NodeId, files};
use std::sync::{Arc, OnceLock, Weak};

/// Receives the node's file store, which starts after the node.
pub type FileStoreSlot = Arc<OnceLock<Weak<dyn FileStore>>>;

/// What a node must receive before it replaces a member.
#[derive(Debug, thiserror::Error)]
pub(super) enum Prerequisite {
    #[error("the cluster's data")]
    State,
    #[error("copies of the stored files")]
    Files,
}

impl NodeCore {
    /// The member that this node's next request for promotion should remove.
    pub(super) fn next_replaced(&self, joining: &Joining) -> Result<Option<NodeId>, Prerequisite> {
        let Some(old) = joining.replaces else {
            return Ok(None);
        };
        // A node that is still catching up sees an earlier list of voters, or none.
        if self.state.applied() < joining.admitted {
            return Err(Prerequisite::State);
        }
        let voters = self.voters();
        let is_sole = voters.contains(&old.0) && voters.iter().all(|id| [old.0, self.id()].contains(id));
        if !is_sole {
            return Ok(Some(old));
        }
        if !self.has_all_files() {
            return Err(Prerequisite::Files);
        }
        Ok(voters.contains(&self.id()).then_some(old))
    }

    fn has_all_files(&self) -> bool {
        let total = self.state.read(files::total);
        let store = self.file_store.get().and_then(Weak::upgrade);
        total.count == 0 || store.is_some_and(|store| store.replicated().revision >= total.changed)
    }
}

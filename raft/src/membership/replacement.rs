//! How a joining node replaces a member.
//!
//! The member may have the only copy of a stored file or of an app's data, so the new node first fetches all files, and has the
//! data moved. It does not wait for a member that is down: that would leave the cluster a voter short, and save nothing. The
//! only voter is always waited for.
//!
//! A leader hands over leadership before it is removed, and the only voter has no successor. The new node therefore
//! becomes a second voter first, and asks for the removal afterwards. Both requests are ordinary promotions.

use super::markers::Joining;
use crate::consensus::propose::NodeProposer;
use crate::node::core::NodeCore;
use crate::peer::wire::MemberRequest;
use onward_node::{FileStore, Proposal, Proposer};
use onward_statemachine::deployments::data;
use onward_statemachine::{Actor, Command, NodeId, files};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::time::Instant;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// A move stops its app, so one that has failed is not repeated immediately.
const HANDOVER_PAUSE: Duration = Duration::from_secs(60);

/// Receives the node's file store, which starts after the node.
pub type FileStoreSlot = Arc<OnceLock<Weak<dyn FileStore>>>;

/// What a node must receive before it replaces a member.
#[derive(Debug, thiserror::Error)]
pub(super) enum Prerequisite {
    #[error("the cluster's data")]
    State,
    #[error("copies of the stored files")]
    Files,
    #[error("the app data on that member; see `onward node list`")]
    AppData,
}

impl NodeCore {
    /// The member that this node's next request for promotion should remove. `handover_at` is when it may next ask for app data to be moved.
    pub(super) async fn next_replaced(
        self: &Arc<Self>,
        joining: &Joining,
        handover_at: &mut Instant,
    ) -> Result<Option<NodeId>, Prerequisite> {
        let Some(old) = joining.replaces else {
            return Ok(None);
        };
        // A node that is still catching up sees an earlier list of voters, or none.
        if self.state.applied() < joining.admitted {
            return Err(Prerequisite::State);
        }
        let voters = self.voters();
        let is_sole = voters.contains(&old.0) && voters.iter().all(|id| [old.0, self.id()].contains(id));
        if !self.has_all_files() && (is_sole || self.responds(old).await) {
            return Err(Prerequisite::Files);
        }
        if is_sole && !voters.contains(&self.id()) {
            return Ok(None);
        }
        match self.state.read(|view| data::handover(view, old)) {
            Some(commands) if voters.contains(&old.0) && (is_sole || self.responds(old).await) => {
                if !commands.is_empty() && Instant::now() >= *handover_at {
                    let proposal = Proposal::new(Actor::new("raft:membership"), Command::Batch(commands));
                    let proposer = NodeProposer(self.clone());
                    if proposer
                        .propose(proposal, RESPONSE_TIMEOUT.as_millis() as u64)
                        .await
                        .is_ok()
                    {
                        *handover_at = Instant::now() + HANDOVER_PAUSE;
                    }
                }
                Err(Prerequisite::AppData)
            }
            _ => Ok(Some(old)),
        }
    }

    async fn responds(&self, member: NodeId) -> bool {
        let members = BTreeMap::from_iter(self.members());
        let address = |id| members.get(&id).map(|node| node.peer.clone());
        // This node may have taken over the member's address.
        let Some(peer) = address(member.0).filter(|peer| Some(peer) != address(self.id()).as_ref()) else {
            return false;
        };
        let request = MemberRequest::Standing {
            id: self.identity.node,
            cluster: self.cluster_id(),
        };
        self.ask_member(peer, &request, RESPONSE_TIMEOUT).await.is_ok()
    }

    fn has_all_files(&self) -> bool {
        let total = self.state.read(files::total);
        let store = self.file_store.get().and_then(Weak::upgrade);
        total.count == 0 || store.is_some_and(|store| store.replicated().revision >= total.changed)
    }
}

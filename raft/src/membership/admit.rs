//! How the leader lets nodes in: those that ask themselves, and those for which an operator reserves a place.

use super::rules::{Entry, MemberList, MemberSlot};
use super::steps::Step;
use crate::node::core::NodeCore;
use crate::peer::wire::{MemberAnswer, Reservation};
use crate::types::{PeerNode, TypeConfig, revision_of};
use onward_node::membership::ChangeRefusal;
use onward_node::{Proposal, Proposer};
use onward_statemachine::{Actor, Command, NodeId, Outcome, Reply, Revision, system};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{ChangeMembers, RaftMetrics};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const ALLOCATE_DEADLINE_MS: u64 = 3_000;
/// A joining node needs no new snapshot while the last one is not older than this part of the interval between two.
const NEW_ENOUGH: u64 = 10;
/// How long a joining node waits for a newer snapshot.
const RENEWAL_DEADLINE: Duration = Duration::from_secs(5);

/// What a joining node is going to be.
#[derive(Debug, Clone, Copy)]
pub(super) enum Seat {
    Voter { replaces: Option<NodeId> },
    Observer,
}

impl NodeCore {
    /// Reserves a place for a node that will run at this address.
    pub(super) async fn admit(
        self: &Arc<Self>,
        peer: String,
        cluster: &str,
        replaces: Option<NodeId>,
    ) -> Step<MemberAnswer> {
        self.meant(cluster)?;
        let _alone = self.changing.lock().await;
        let member_list = self.settled_member_list()?;
        let id = match member_list.place(&peer, replaces.map(|gone| gone.0))? {
            MemberSlot::Kept(id) => id,
            MemberSlot::New => {
                let id = self.allocate(self.highest_id()).await?;
                let http = String::new();
                let node = PeerNode {
                    peer: peer.clone(),
                    http,
                };
                self.change(ChangeMembers::AddNodes(BTreeMap::from([(id, node)])))
                    .await?;
                id
            }
        };
        Ok(self.admitted(&member_list, id, &peer))
    }

    /// Gives the node at an address an id to join with: that of the place reserved for it, or one that no node ever
    /// had.
    pub(super) async fn reserve(self: &Arc<Self>, peer: &str, cluster: &str) -> Step<MemberAnswer> {
        self.meant(cluster)?;
        // This node must still lead: a later leader may have let in the node of a reserved place, which may have had a
        // log since.
        let led = self.read_index_here().await;
        led.map_err(|_| MemberAnswer::NotLeader)?;
        let member_list = self.settled_member_list()?;
        let id = match member_list.kept_at(peer) {
            Some(id) => id,
            None => self.allocate(self.highest_id()).await?,
        };
        Ok(MemberAnswer::Reserved(Reservation {
            id: NodeId(id),
            cluster: self.cluster_id(),
            as_of: Revision(member_list.revision),
        }))
    }

    /// Lets in a node that has reserved an id.
    pub(super) async fn enter(
        self: &Arc<Self>,
        reserved: &Reservation,
        node: PeerNode,
        seat: Seat,
    ) -> Step<MemberAnswer> {
        if reserved.cluster != self.cluster_id() {
            return Ok(MemberAnswer::Outdated);
        }
        let (id, peer) = (reserved.id.0, node.peer.clone());
        let judged = |member_list: &MemberList| match seat {
            Seat::Voter { replaces } => member_list.entry(reserved, &peer, replaces.map(|gone| gone.0)),
            Seat::Observer => member_list.observer_entry(reserved, &peer),
        };
        // A node that has to wait for its turn asks again, and needs no snapshot yet.
        if matches!(judged(&self.member_list()), Ok(Entry::Claim | Entry::New { .. })) {
            self.renew_snapshot().await;
        }
        let _alone = self.changing.lock().await;
        let member_list = self.settled_member_list()?;
        let entry = judged(&member_list)?;
        if matches!((seat, entry), (Seat::Observer, Entry::Claim | Entry::New { .. })) {
            self.add_observer(id).await?;
        }
        match entry {
            Entry::Outdated => return Ok(MemberAnswer::Outdated),
            Entry::Standing => {}
            Entry::Claim => {
                self.change(ChangeMembers::SetNodes(BTreeMap::from([(id, node)])))
                    .await?;
            }
            Entry::New { former } => {
                let forget = former.map(|former| ChangeMembers::RemoveNodes(BTreeSet::from([former])));
                let add = ChangeMembers::AddNodes(BTreeMap::from([(id, node)]));
                self.change(ChangeMembers::Batch(forget.into_iter().chain([add]).collect()))
                    .await?;
            }
        }
        Ok(self.admitted(&member_list, id, &peer))
    }

    /// Takes a snapshot for a joining node if the last one is old: replaying the entries since then would take longer
    /// for the node and for the leader.
    async fn renew_snapshot(&self) {
        let mut metrics = self.raft.metrics();
        let newest = |metrics: &RaftMetrics<TypeConfig>| metrics.snapshot.map(|id| id.index);
        let last = {
            let metrics = metrics.borrow_watched();
            let applied = metrics.last_applied.map(|id| id.index);
            let behind = applied.unwrap_or(0).saturating_sub(newest(&metrics).unwrap_or(0));
            // A node that lacks no more than the log has is sent the log.
            if metrics.purged.is_none() || behind <= self.snapshots.entries / NEW_ENOUGH {
                return;
            }
            newest(&metrics)
        };
        if self.raft.trigger().snapshot().await.is_err() {
            return;
        }
        let renewed = async {
            loop {
                if newest(&metrics.borrow_watched()) > last || metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        // The old snapshot works as well, only slower.
        let _in_time = tokio::time::timeout(RENEWAL_DEADLINE, renewed).await;
    }

    /// The answer that `id` is let in at an address.
    fn admitted(&self, member_list: &MemberList, id: u64, peer: &str) -> MemberAnswer {
        let here = member_list.nodes.get(&self.id()).cloned();
        MemberAnswer::Admitted {
            id: NodeId(id),
            cluster_id: self.cluster_id(),
            cluster_name: self.identity.cluster_name.clone(),
            // This is at or after the entry that let the node in.
            revision: self.state.applied(),
            through: here.map(|node| node.peer).unwrap_or_default(),
            replaces: member_list
                .voter_at(peer)
                .filter(|there| *there != id)
                .map(NodeId),
        }
    }

    /// Refuses a request for a cluster of another name.
    fn meant(&self, wanted: &str) -> Step<()> {
        let name = self.identity.cluster_name.clone();
        if wanted == name {
            return Ok(());
        }
        let wanted = wanted.to_owned();
        Err(ChangeRefusal::OtherCluster { name, wanted }.into())
    }

    /// The members, if the last change of the membership is committed: a change that is not may never take effect.
    pub(super) fn settled_member_list(&self) -> Step<MemberList> {
        let member_list = self.member_list();
        match self.state.membership() {
            Ok(applied) if revision_of(applied.log_id().as_ref()).0 == member_list.revision => {
                Ok(member_list)
            }
            Ok(_) => Err(MemberAnswer::Unknown),
            Err(error) => Err(MemberAnswer::Failed(error.to_string())),
        }
    }

    /// Allocates an id above all that were ever allocated.
    pub(super) async fn allocate(self: &Arc<Self>, above: u64) -> Step<u64> {
        let command = Command::System(system::Command::AllocateNodeId { above: NodeId(above) });
        let proposal = Proposal::new(Actor::new("raft:membership"), command);
        let proposer = crate::consensus::propose::NodeProposer(self.clone());
        match proposer.propose(proposal, ALLOCATE_DEADLINE_MS).await {
            Ok(Outcome::Accepted {
                reply: Reply::System(system::Reply::NodeId(id)),
                ..
            }) => Ok(id.0),
            Ok(outcome) => {
                let reason = format!("cannot allocate a node ID: {outcome:?}");
                Err(MemberAnswer::Failed(reason))
            }
            // An id that nobody uses does no harm.
            Err(_) => Err(MemberAnswer::NotLeader),
        }
    }

    /// The highest id that is known to be allocated.
    pub(super) fn highest_id(&self) -> u64 {
        let members = self.members().into_iter().map(|(id, _)| id);
        members.max().unwrap_or(0).max(self.last_id())
    }

    pub(super) fn last_id(&self) -> u64 {
        self.state.read(|view| system::last_node_id(view)).0
    }
}

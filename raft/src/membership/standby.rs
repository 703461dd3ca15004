//! Observers, and the planned switch in which they swap roles with the voters.
//!
//! A switch is an entry that records it, followed by three ordinary steps: the observers become additional voters, one of
//! them takes over the leadership, and the former voters become learners. Both sites follow one log throughout, so
//! nothing is lost. Once the first step is in the log, any leader finishes the switch.

use super::CALL_DEADLINE;
use super::rules::MemberList;
use super::steps::Step;
use crate::consensus::propose::NodeProposer;
use crate::node::core::NodeCore;
use crate::peer::wire::{MemberAnswer, MemberRequest};
use crate::types::Membership;
use onward_node::membership::{Activation, ChangeError, ChangeRefusal};
use onward_node::{Proposal, ProposeError, Proposer};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::standby::{self, Standby, Switch};
use onward_statemachine::{Actor, Command, NodeId, system};
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const PROPOSE_DEADLINE_MS: u64 = 3_000;

/// The two sites of a cluster.
pub(crate) struct Roles {
    pub(crate) observers: BTreeSet<u64>,
    /// The old and the new voters, while both vote in a planned switch.
    pub(crate) switch: Option<(BTreeSet<u64>, BTreeSet<u64>)>,
}

impl Roles {
    pub(crate) fn of(membership: &Membership, standby: &Standby) -> Self {
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let switch = standby
            .switch
            .as_ref()
            .map(|switch| (numbers(&switch.from), numbers(&switch.to)));
        Roles {
            observers: membership
                .non_write_voter_ids()
                .filter(|id| standby.includes(NodeId(*id)))
                .collect(),
            switch: switch.filter(|(from, to)| to.is_subset(&voters) && !from.is_disjoint(&voters)),
        }
    }

    /// The site of a node, if it may be activated by force. In an interrupted switch, neither site has a quorum alone.
    pub(crate) fn forcible_site_of(&self, node: u64) -> Option<&BTreeSet<u64>> {
        let switching = self.switch.iter().flat_map(|(from, to)| [from, to]);
        switching
            .chain([&self.observers])
            .find(|site| site.contains(&node))
    }
}

fn numbers(nodes: &BTreeSet<NodeId>) -> BTreeSet<u64> {
    nodes.iter().map(|node| node.0).collect()
}

pub(crate) fn node_ids(numbers: &BTreeSet<u64>) -> BTreeSet<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

impl NodeCore {
    pub(crate) fn roles(&self, membership: &Membership) -> Roles {
        Roles::of(membership, &self.state.read(standby::get))
    }

    pub(super) fn current_roles(&self) -> Roles {
        let stored = self
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .clone();
        self.roles(stored.membership())
    }

    pub(crate) fn is_observer(&self) -> bool {
        let me = self.id();
        let metrics = self.raft.server_metrics();
        if metrics
            .borrow_watched()
            .membership_config
            .membership()
            .voter_ids()
            .any(|id| id == me)
        {
            return false;
        }
        // A node that joins has not received the entry about itself yet.
        self.standing.joins_as_observer() || self.state.read(standby::get).includes(NodeId(me))
    }

    /// Whether this node must be able to start without the voters, so that it can be activated.
    pub(crate) fn may_be_activated(&self) -> bool {
        self.current_roles().forcible_site_of(self.id()).is_some()
    }

    /// Makes an activation that a client of this process requests.
    pub(crate) async fn activate(
        self: &Arc<Self>,
        activation: Activation,
        deadline_ms: u64,
    ) -> Result<(), ChangeError> {
        let request = MemberRequest::Activate(activation.clone());
        let answer = match activation {
            Activation::Planned { actor, .. }
                if mutant::on(Mutant::SwitchDoesNotWait) && !self.has_leader() =>
            {
                self.force(self.identity.node, self.cluster_id(), actor)
            }
            Activation::Planned { .. } => {
                self.change_members(request, Instant::now() + Duration::from_millis(deadline_ms))
                    .await
            }
            Activation::Forced { node, cluster, actor } if node.0 == self.id() => {
                self.force(node, cluster, actor)
            }
            Activation::Forced { node, .. } => match self.members().into_iter().find(|(id, _)| *id == node.0)
            {
                Some((_, member)) => {
                    let asked = self.ask_member(member.peer, &request, CALL_DEADLINE).await;
                    asked.unwrap_or_else(MemberAnswer::Failed)
                }
                None => self.member_list().not_member(node.0).into(),
            },
        };
        let unconfirmed = "cannot confirm that the standby site was activated";
        match answer {
            MemberAnswer::Done => Ok(()),
            MemberAnswer::Refused(refusal) => Err(refusal.into()),
            MemberAnswer::NotLeader => Err(ChangeError::NoLeader),
            MemberAnswer::Failed(reason) => Err(ChangeError::Unknown(format!("{unconfirmed}: {reason}"))),
            _ => Err(ChangeError::Unknown(unconfirmed.to_owned())),
        }
    }

    /// On the leader: begins or continues a planned switch.
    pub(super) async fn switch(self: &Arc<Self>, to: BTreeSet<NodeId>, actor: Actor) -> Step<MemberAnswer> {
        let wanted = numbers(&to);
        let alone = self.changing.lock().await;
        let member_list = self.settled_member_list()?;
        if member_list.voters == [wanted.clone()] {
            return Ok(MemberAnswer::Done);
        }
        if member_list.switching_to.as_ref() != Some(&wanted) {
            let voters = self.judged(|member_list| member_list.switch_to(&wanted)).await?;
            let switch = Switch {
                from: node_ids(&voters),
                to,
            };
            self.record(actor, system::Command::BeginSwitch { switch })
                .await?;
            let both = self
                .change(ChangeMembers::ReplaceAllVoters(&voters | &wanted))
                .await;
            both.map_err(|_| MemberAnswer::Unknown)?;
        }
        drop(alone);
        // A refusal would claim that nothing has changed.
        self.continue_switch(wanted)
            .await
            .map_err(|_| MemberAnswer::Unknown)
    }

    async fn continue_switch(self: &Arc<Self>, to: BTreeSet<u64>) -> Step<MemberAnswer> {
        let me = NodeId(self.id());
        if !to.contains(&me.0) {
            let target = self.judged(|member_list| {
                let mut targets = member_list.transfer_targets().into_iter();
                let target = targets.find(|id| to.contains(id) && member_list.answering.contains(id));
                target.ok_or(ChangeRefusal::NoTransferTarget { id: me })
            });
            self.transfer_to(target.await?)
                .await
                .map_err(MemberAnswer::Failed)?;
            return Err(MemberAnswer::NotLeader);
        }
        let _alone = self.changing.lock().await;
        if self.settled_member_list()?.switching_to.as_ref() == Some(&to) {
            self.judged(|member_list| member_list.majority_of(to.clone()))
                .await?;
            self.change(ChangeMembers::ReplaceAllVoters(to)).await?;
            return Ok(MemberAnswer::Done);
        }
        // Another task has finished the switch, as the next attempt finds.
        Err(MemberAnswer::Unknown)
    }

    /// On the leader: finishes a switch, and keeps the recorded observers in step with the membership.
    pub(super) async fn settle_observers(self: &Arc<Self>) {
        if let Some(to) = self.member_list().switching_to {
            let continued = self.continue_switch(to).await;
            return tracing::info!(?continued, "continued the switch to the standby site");
        }
        // A node that is being let in is recorded before it is a member.
        let Ok(_alone) = self.changing.try_lock() else {
            return;
        };
        let recorded = self.state.read(standby::get);
        let Ok(MemberList {
            observers,
            switching_to: None,
            ..
        }) = self.settled_member_list()
        else {
            return;
        };
        if numbers(&recorded.observers) != observers {
            // The next round retries.
            let _ = self.set_observers(node_ids(&observers), &recorded).await;
        }
    }

    pub(super) async fn add_observer(self: &Arc<Self>, id: u64) -> Step<()> {
        let recorded = self.state.read(standby::get);
        self.set_observers(&recorded.observers | &BTreeSet::from([NodeId(id)]), &recorded)
            .await?;
        if self.state.read(standby::get).includes(NodeId(id)) {
            return Ok(());
        }
        Err(MemberAnswer::Unknown)
    }

    async fn set_observers(self: &Arc<Self>, nodes: BTreeSet<NodeId>, recorded: &Standby) -> Step<()> {
        let after = recorded.modified;
        self.record(
            Actor::new("raft:membership"),
            system::Command::SetObservers { nodes, after },
        )
        .await
    }

    async fn record(self: &Arc<Self>, actor: Actor, command: system::Command) -> Step<()> {
        let proposal = Proposal::new(actor, Command::System(command));
        match NodeProposer(self.clone())
            .propose(proposal, PROPOSE_DEADLINE_MS)
            .await
        {
            Ok(_) => Ok(()),
            Err(error @ ProposeError::TooNew { .. }) => Err(MemberAnswer::Failed(error.to_string())),
            Err(_) => Err(MemberAnswer::NotLeader),
        }
    }
}

//! The leader's handling of each request: one bounded step from the present membership.

use super::RETRY_PAUSE;
use super::admit::Seat;
use super::rules::MemberList;
use crate::node::core::{Leadership, NodeCore};
use crate::peer::wire::{MemberAnswer, MemberRequest};
use crate::types::{PeerNode, TypeConfig, revision_of};
use onward_node::membership::{Activation, ChangeRefusal};
use onward_statemachine::NodeId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::{ChangeMembers, Instant as _};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// How long a change of the membership may take to be committed.
const COMMIT_DEADLINE: Duration = Duration::from_secs(5);
/// How often a voter is asked to take over leadership.
const TRANSFER_TRIES: usize = 4;
/// How often the leader looks for a change of the voters whose own leader died.
const SETTLE_INTERVAL: Duration = Duration::from_millis(500);

type Changes = ChangeMembers<u64, PeerNode>;
pub(super) type Step<T> = Result<T, MemberAnswer>;

const EARLIER_RELEASE: &str =
    "the joining node runs an older version of Onward; upgrade it to the version that the cluster runs";

impl From<ChangeRefusal> for MemberAnswer {
    fn from(refusal: ChangeRefusal) -> Self {
        MemberAnswer::Refused(refusal)
    }
}

impl NodeCore {
    /// Carries out a request on this node, which should lead.
    pub(crate) async fn change_members_here(self: &Arc<Self>, request: MemberRequest) -> MemberAnswer {
        if !self.leads() {
            return MemberAnswer::NotLeader;
        }
        let asked = format!("{request:?}");
        let done = match request {
            MemberRequest::Admit { http, .. } if !http.is_empty() => {
                Err(MemberAnswer::Failed(EARLIER_RELEASE.to_owned()))
            }
            MemberRequest::Admit {
                peer,
                cluster,
                replaces,
                ..
            } => self.admit(peer, &cluster, replaces).await,
            MemberRequest::Reserve { peer, cluster } => self.reserve(&peer, &cluster).await,
            MemberRequest::Enter {
                reserved,
                peer,
                http,
                replaces,
            } => {
                self.enter(&reserved, PeerNode { peer, http }, Seat::Voter { replaces })
                    .await
            }
            MemberRequest::EnterAsObserver { reserved, peer, http } => {
                self.enter(&reserved, PeerNode { peer, http }, Seat::Observer)
                    .await
            }
            MemberRequest::Activate(Activation::Planned { nodes, actor }) => self.switch(nodes, actor).await,
            MemberRequest::Activate(Activation::Forced { .. }) | MemberRequest::Supersede(_) => Err(
                MemberAnswer::Failed("this request is not for the leader".to_owned()),
            ),
            MemberRequest::Promote { cluster, .. } if cluster != self.cluster_id() => {
                Err(self.stranger(cluster))
            }
            MemberRequest::Promote { id, replaces, .. } => {
                self.promote(id.0, replaces.map(|gone| gone.0)).await
            }
            MemberRequest::Remove { id } => self.remove(id.0).await,
            MemberRequest::Transfer { from, to } => self.transfer(from.0, to.map(|to| to.0)).await,
            MemberRequest::Known { id } if self.knows_log_of(id) => Ok(MemberAnswer::Done),
            MemberRequest::Known { id } => Err(MemberAnswer::Failed(format!(
                "this member has no record that node {id} ever stored cluster data"
            ))),
            MemberRequest::Standing { id, cluster } => Ok(self.tell_standing(id, cluster)),
        };
        match &done {
            Ok(MemberAnswer::Following { .. } | MemberAnswer::Standing { .. })
            | Err(MemberAnswer::NotLeader) => {
                tracing::debug!(asked, answer = ?done, "handled a membership request");
            }
            Ok(answer) => tracing::info!(asked, ?answer, "membership request succeeded"),
            Err(answer) => tracing::info!(asked, ?answer, "membership request failed"),
        }
        done.unwrap_or_else(|answer| answer)
    }

    /// Makes a learner a voter once it has caught up, and removes `gone` in the same step.
    async fn promote(self: &Arc<Self>, id: u64, gone: Option<u64>) -> Step<MemberAnswer> {
        let member_list = self.member_list();
        if !member_list.nodes.contains_key(&id) {
            return Err(MemberAnswer::NotMember);
        }
        let gone = gone.filter(|gone| *gone != id && member_list.nodes.contains_key(gone));
        if member_list.votes(id) && gone.is_none() && !member_list.is_joint() {
            return Ok(MemberAnswer::Done);
        }
        if !member_list.votes(id) && !self.catches_up(id).await {
            let lag = self.lag_of(id);
            return Ok(MemberAnswer::Following { lag });
        }
        if gone == Some(self.id()) {
            return self.resign().await;
        }
        let _alone = self.changing.lock().await;
        let wanted = self.judged(|member_list| member_list.with(id, gone)).await?;
        self.change(ChangeMembers::ReplaceAllVoters(wanted)).await?;
        Ok(MemberAnswer::Done)
    }

    /// Whether a learner gets all present entries before an election could be due.
    async fn catches_up(&self, id: u64) -> bool {
        let mut metrics = self.raft.metrics();
        let target = metrics.borrow_watched().last_log_index;
        let reached = async {
            loop {
                let matched = {
                    let metrics = metrics.borrow_watched();
                    metrics
                        .replication
                        .as_ref()
                        .and_then(|known| *known.get(&id)?)
                        .map(|matched| matched.index)
                };
                if matched.is_some() && matched >= target {
                    return true;
                }
                if metrics.changed().await.is_err() {
                    return false;
                }
            }
        };
        tokio::time::timeout(self.timings.lease(), reached)
            .await
            .unwrap_or(false)
    }

    fn lag_of(&self, id: u64) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = (*metrics.replication.as_ref()?.get(&id)?)?;
        Some(metrics.last_log_index?.saturating_sub(matched.index))
    }

    /// Whether `id` is known to have had entries in its log.
    fn knows_log_of(&self, id: NodeId) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|known| known.get(&id.0));
        matched.is_some_and(|matched| matched.is_some())
    }

    /// Removes a member.
    async fn remove(self: &Arc<Self>, id: u64) -> Step<MemberAnswer> {
        let alone = self.changing.lock().await;
        let member_list = self.member_list();
        if !member_list.nodes.contains_key(&id) {
            // A former member is gone already, as was asked for.
            let never = id == 0 || id > self.highest_id();
            return if never {
                Err(member_list.not_member(id).into())
            } else {
                Ok(MemberAnswer::Done)
            };
        }
        if !member_list.votes(id) {
            self.change(ChangeMembers::RemoveNodes(BTreeSet::from([id])))
                .await?;
            return Ok(MemberAnswer::Done);
        }
        let wanted = self.judged(|member_list| member_list.without(id)).await?;
        if id == self.id() {
            drop(alone);
            return self.resign().await;
        }
        // The id of an initial member was never allocated, and must not be allocated now.
        if self.last_id() < id {
            self.allocate(self.highest_id()).await?;
        }
        self.change(ChangeMembers::ReplaceAllVoters(wanted)).await?;
        Ok(MemberAnswer::Done)
    }

    /// Transfers leadership, so that another leader removes this node.
    async fn resign(self: &Arc<Self>) -> Step<MemberAnswer> {
        let transfer_target = self
            .judged(|member_list| member_list.transfer_target(None))
            .await?;
        match self.transfer_to(transfer_target).await {
            Ok(()) => Err(MemberAnswer::NotLeader),
            Err(_) => Err(ChangeRefusal::NotTakenOver {
                id: NodeId(transfer_target),
            }
            .into()),
        }
    }

    /// Transfers leadership, unless `from` has done so already.
    async fn transfer(self: &Arc<Self>, from: u64, to: Option<u64>) -> Step<MemberAnswer> {
        let me = self.id();
        if to == Some(me) || (from != me && to.is_none()) {
            return Ok(MemberAnswer::Leads { id: NodeId(me) });
        }
        let transfer_target = self.judged(|member_list| member_list.transfer_target(to)).await?;
        match self.transfer_to(transfer_target).await {
            Ok(()) => Ok(MemberAnswer::Leads {
                id: NodeId(transfer_target),
            }),
            Err(_) => Err(ChangeRefusal::NotTakenOver {
                id: NodeId(transfer_target),
            }
            .into()),
        }
    }

    /// On the leader, the other voters, the best transfer target first.
    pub(crate) fn transfer_targets(&self) -> Vec<u64> {
        if self.leads() {
            self.member_list().transfer_targets()
        } else {
            Vec::new()
        }
    }

    /// Transfers leadership and waits until another node leads.
    pub(crate) async fn transfer_to(&self, to: u64) -> Result<(), String> {
        if to == self.id() {
            return Ok(());
        }
        if !self.voters().contains(&to) {
            return Err(format!("node {to} is not a voter"));
        }
        let me = self.id();
        let mut leadership = self.watch_leadership();
        // A target that has not caught up declines, and is asked again.
        for _ in 0..TRANSFER_TRIES {
            let declined = self.peers.declined.notified();
            let transferred = self.raft.trigger().transfer_leader(to).await;
            transferred.map_err(|error| error.to_string())?;
            let elsewhere = |now: &Leadership| now.leader.as_ref().is_some_and(|leader| leader.0 != me);
            let moved = async { leadership.wait_for(elsewhere).await.is_ok() };
            let declined = async {
                declined.await;
                tokio::time::sleep(RETRY_PAUSE).await;
            };
            tokio::select! {
                biased;
                true = moved => {
                    self.rounds.handed_over();
                    return Ok(());
                }
                () = declined => {}
                () = tokio::time::sleep(self.timings.lease() * 2) => {}
            }
            // If the whole cluster stops, the target can begin an election and never finish it.
            if self.closing.is_cancelled() && !self.leads() {
                return Ok(());
            }
        }
        Err(format!("leadership transfer to node {to} timed out"))
    }

    /// Waits, though not for long, until the next leader has committed an entry, which is faster with this node than
    /// without it.
    pub(crate) async fn wait_for_next_leader(&self) {
        let mut metrics = self.raft.metrics();
        let committed = async {
            loop {
                let through = {
                    let metrics = metrics.borrow_watched();
                    let committed = metrics.cluster_committed.max(metrics.local_committed);
                    committed.is_some_and(|committed| committed.leader_id.term == metrics.current_term)
                };
                if through || metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        if tokio::time::timeout(self.timings.lease(), committed)
            .await
            .is_err()
        {
            tracing::debug!("timed out waiting for the new leader to commit its first Raft log entry");
        }
    }

    /// The members, and which of them answered lately, as this leader knows it.
    pub(super) fn member_list(&self) -> MemberList {
        self.member_list_since(self.timings.lease() * 2)
    }

    /// The same; a member counts as answering if it answered a request that is not older than `age_max`.
    fn member_list_since(&self, age_max: Duration) -> MemberList {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let answers = |id: &u64| {
            let heard = metrics.heartbeat.as_ref().and_then(|known| *known.get(id)?);
            heard.is_some_and(|heard| heard.into_inner().elapsed() < age_max)
        };
        let matched = |id: &u64| {
            let known = metrics.replication.as_ref().and_then(|known| *known.get(id)?);
            known.map(|matched| matched.index)
        };
        let roles = self.roles(membership);
        MemberList {
            observers: roles.observers,
            switching_to: roles.switch.map(|(_, to)| to),
            me: self.id(),
            revision: revision_of(metrics.membership_config.log_id().as_ref()).0,
            nodes: membership.nodes().map(|(id, node)| (*id, node.clone())).collect(),
            voters: membership.get_joint_config().clone(),
            answering: membership
                .nodes()
                .map(|(id, _)| *id)
                .filter(|id| *id == self.id() || answers(id))
                .collect(),
            matched: membership.nodes().map(|(id, _)| (*id, matched(id))).collect(),
            target: metrics.last_log_index.unwrap_or(0),
        }
    }

    /// Judges by the rules, with the answers that arrive from now on: an earlier answer says little about a node that
    /// has just died, and a change that needs this node would block all writes. So would a change that needs a lagging
    /// node; a node that is about to catch up is waited for briefly.
    pub(super) async fn judged<T>(&self, judge: impl Fn(&MemberList) -> Result<T, ChangeRefusal>) -> Step<T> {
        let began = Instant::now();
        let until = began + self.timings.lease() * 3;
        // Later entries do not count: under load some are always in flight.
        let target = self.member_list().target;
        loop {
            let member_list = MemberList {
                target,
                ..self.member_list_since(began.elapsed())
            };
            let refusal = match judge(&member_list) {
                Ok(fine) => return Ok(fine),
                Err(refusal) => refusal,
            };
            if !self.leads() {
                return Err(MemberAnswer::NotLeader);
            }
            let passing = matches!(
                refusal,
                ChangeRefusal::QuorumLost { .. }
                    | ChangeRefusal::Behind { .. }
                    | ChangeRefusal::Silent { .. }
                    | ChangeRefusal::NoTransferTarget { .. }
                    | ChangeRefusal::Voting
            );
            if !passing || Instant::now() >= until {
                return Err(refusal.into());
            }
            // The other members answer the next heartbeat.
            let asked = self.raft.trigger().heartbeat().await;
            asked.map_err(|error| MemberAnswer::Failed(error.to_string()))?;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Changes the membership; returns once it is committed. Voters that leave in a planned switch stay as observers.
    pub(super) async fn change(&self, changes: Changes) -> Step<()> {
        let retain = self.member_list().switching_to.is_some();
        let change = self.raft.change_membership(changes, retain);
        match tokio::time::timeout(COMMIT_DEADLINE, change).await {
            Ok(changed) => committed(changed),
            Err(_) => Err(MemberAnswer::Unknown),
        }
    }

    /// Finishes a change of the voters whose leader died in the middle. Until then, all writes need a majority of the
    /// old voters and one of the new ones.
    pub(crate) async fn settle_voters(self: Arc<Self>) {
        let waits = || tokio::time::sleep(SETTLE_INTERVAL);
        while self.token().run_until_cancelled(waits()).await.is_some() {
            // Whether the change belongs to a planned switch is recorded in an earlier entry.
            if !self.leads() || self.state.applied().0 < self.member_list().revision {
                continue;
            }
            if !self.member_list().is_joint() {
                self.settle_observers().await;
                continue;
            }
            // A change that is under way on this leader is not one of those.
            let _alone = self.changing.lock().await;
            if self.leads() && self.member_list().is_joint() {
                let settled = self.change(ChangeMembers::AddVoterIds(BTreeSet::new())).await;
                tracing::info!(?settled, "resumed an interrupted membership change");
            }
        }
    }

    /// The refusal for a node of another cluster.
    fn stranger(&self, cluster: Uuid) -> MemberAnswer {
        let ours = self.cluster_id();
        MemberAnswer::Failed(format!("this node belongs to cluster {ours}, not {cluster}"))
    }

    /// Answers a node that asks whether it is still a member.
    pub(crate) fn tell_standing(&self, id: NodeId, cluster: Uuid) -> MemberAnswer {
        if cluster == self.cluster_id() {
            self.standing_of(id)
        } else {
            self.stranger(cluster)
        }
    }

    /// Whether `id` is a member, as of the last change that this node has applied.
    pub(crate) fn standing_of(&self, id: NodeId) -> MemberAnswer {
        match self.state.membership() {
            Ok(applied) => MemberAnswer::Standing {
                revision: revision_of(applied.log_id().as_ref()),
                member: applied.membership().get_node(&id.0).is_some(),
            },
            Err(error) => MemberAnswer::Failed(error.to_string()),
        }
    }
}

/// Translates the error of openraft for a change.
fn committed(
    changed: Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>,
) -> Step<()> {
    let error = match changed {
        Ok(_) => return Ok(()),
        Err(error) => error,
    };
    Err(match &error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => MemberAnswer::NotLeader,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(
            _,
        ))) => ChangeRefusal::Voting.into(),
        _ => MemberAnswer::Failed(error.to_string()),
    })
}

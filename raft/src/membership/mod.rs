//! The members of the cluster: adding, replacing and removing them, and transferring leadership.
//!
//! # How a node becomes a voter
//! It reserves an id that no node ever had ([`MemberRequest::Reserve`]) and writes it down. With that id it is let in
//! as a learner ([`MemberRequest::Enter`]). It then follows the leader and asks to become a voter
//! ([`MemberRequest::Promote`]) until it has caught up; a member that it replaces is removed in the same step. A node
//! that is started with `join` does all of that by itself. An operator may reserve a place for it before, by its
//! address ([`MemberRequest::Admit`]); the first node that asks from there takes that place.
//!
//! A [`replacement`] waits for the stored files, and takes two steps for the only voter.
//!
//! An observer is let in the same way, but never asks to vote. See [`standby`] and [`forced`] for how the observers
//! become the active site.
//!
//! # What keeps changes safe
//! - The leader remembers nothing about a change: each request is one bounded step from the present membership, and
//!   may be repeated. If the leader or the client dies in the middle, asking again goes on from there.
//! - Members change one at a time, and only to voters of which a majority answers and has caught up ([`rules`]). No
//!   request can force a change: without such a majority it would never be committed, and would block the leader.
//! - An id belongs to one log for ever. A node whose data are gone comes back under a new id; a member that was
//!   removed stops ([`removal`]).

mod admit;
pub(crate) mod bootstrap;
mod forced;
mod join;
pub(crate) mod markers;
mod removal;
mod replacement;
mod reservation;
mod rules;
pub(crate) mod standby;
mod steps;

pub(crate) use join::{establish, form_or_join};
pub use markers::{Removal, Takeover};
pub use replacement::FileStoreSlot;

use crate::node::core::NodeCore;
use crate::peer::channel::CallError;
use crate::peer::frame::Lane;
use crate::peer::wire::{MemberAnswer, MemberRequest, kind};
use crate::types::PeerNode;
use onward_node::membership::{Change, ChangeError, Changed};
use onward_statemachine::codec;
use openraft::async_runtime::watch::WatchReceiver;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the leader may take for one request.
const CALL_DEADLINE: Duration = Duration::from_secs(10);
/// How long the request of another node is retried until a leader takes it.
pub(crate) const FORWARD_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl NodeCore {
    /// Sends a request to the leader, and retries it until `until`.
    pub(crate) async fn change_members(
        self: &Arc<Self>,
        request: MemberRequest,
        until: Instant,
    ) -> MemberAnswer {
        let mut lost_sight = false;
        loop {
            let answer = match self.leader() {
                Some((leader, _)) if leader == self.id() => self.change_members_here(request.clone()).await,
                Some((leader, node)) => self.ask_leader_to(leader, &node, &request, until).await,
                None => MemberAnswer::NotLeader,
            };
            lost_sight |= answer == MemberAnswer::Unknown;
            let done = !matches!(answer, MemberAnswer::NotLeader | MemberAnswer::Unknown);
            if done {
                return answer;
            }
            if Instant::now() + RETRY_PAUSE >= until {
                return if lost_sight { MemberAnswer::Unknown } else { answer };
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn ask_leader_to(
        self: &Arc<Self>,
        leader: u64,
        node: &PeerNode,
        request: &MemberRequest,
        until: Instant,
    ) -> MemberAnswer {
        let channel = self.peers.channel(leader, node, Lane::Forward);
        let body = codec::encode(request);
        let timeout = CALL_DEADLINE.min(until.saturating_duration_since(Instant::now()));
        let mut leadership = self.watch_leadership();
        let moved = leadership.wait_for(|now| now.leader.as_ref().map(|now| now.0) != Some(leader));
        let called = tokio::select! {
            biased;
            called = channel.call(kind::MEMBER, &body, timeout) => called,
            // Another node leads now: a leader that hangs is not waited for.
            _ = moved => return MemberAnswer::Unknown,
        };
        match called {
            Ok(body) => codec::decode(&body).unwrap_or_else(|error| MemberAnswer::Failed(error.to_string())),
            Err(CallError::Failed(reason)) => MemberAnswer::Failed(reason),
            Err(error) => {
                tracing::debug!(leader, %error, "no response from the leader to a membership request");
                match error {
                    CallError::NotSent(_) => MemberAnswer::NotLeader,
                    _ => MemberAnswer::Unknown,
                }
            }
        }
    }

    /// Makes a change that a client of this process asks for.
    pub(crate) async fn make_change(
        self: &Arc<Self>,
        change: Change,
        deadline_ms: u64,
    ) -> Result<Changed, ChangeError> {
        let until = Instant::now() + Duration::from_millis(deadline_ms);
        let (request, what) = match change {
            Change::Add {
                peer_address,
                replaces,
            } => {
                let what = format!("cannot confirm that the node at {peer_address} was added");
                let request = MemberRequest::Admit {
                    peer: peer_address,
                    http: String::new(),
                    cluster: self.identity.cluster_name.clone(),
                    replaces,
                };
                (request, what)
            }
            Change::Remove { id } => {
                let what = format!("cannot confirm that node {id} was removed");
                (MemberRequest::Remove { id }, what)
            }
            Change::Transfer { to } => {
                let from = self.leader_until(until).await.ok_or(ChangeError::NoLeader)?;
                let what = format!("cannot confirm the leadership transfer from node {from}");
                let from = onward_statemachine::NodeId(from);
                (MemberRequest::Transfer { from, to }, what)
            }
        };
        let answered = tokio::time::timeout_at(until, self.change_members(request.clone(), until)).await;
        match answered {
            Ok(MemberAnswer::Admitted {
                id,
                cluster_name,
                through,
                ..
            }) => Ok(Changed::Admitted {
                id,
                through,
                cluster_name,
            }),
            Ok(MemberAnswer::Leads { id }) => Ok(Changed::Leads { id }),
            Ok(MemberAnswer::Done) => match request {
                MemberRequest::Remove { id } => Ok(Changed::Removed { id }),
                _ => Err(ChangeError::Unknown(what)),
            },
            Ok(MemberAnswer::Refused(refusal)) => Err(ChangeError::Refused(refusal)),
            Ok(MemberAnswer::NotLeader) => Err(ChangeError::NoLeader),
            Ok(MemberAnswer::Failed(reason)) => Err(ChangeError::Unknown(format!("{what}: {reason}"))),
            Ok(_) | Err(_) => Err(ChangeError::Unknown(what)),
        }
    }

    /// The leader, once there is one.
    async fn leader_until(&self, until: Instant) -> Option<u64> {
        let mut leadership = self.watch_leadership();
        let led = leadership.wait_for(|now| now.leader.is_some());
        let found = tokio::time::timeout_at(until, led).await.ok()?.ok()?;
        found.leader.as_ref().map(|leader| leader.0)
    }

    /// All voters.
    pub(crate) fn voters(&self) -> BTreeSet<u64> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    }

    /// All members with their addresses.
    pub(crate) fn members(&self) -> Vec<(u64, PeerNode)> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        membership.nodes().map(|(id, node)| (*id, node.clone())).collect()
    }
}

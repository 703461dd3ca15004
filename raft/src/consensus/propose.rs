//! Proposing: the way of a command to its outcome, from any node.
//!
//! On the leader a proposal costs one message to openraft and one wake-up back; openraft merges all waiting proposals
//! into one append. A follower forwards to the leader over one pipelined connection. A proposal is retried under the
//! same id until its deadline, across leader changes; duplicates are recognised when they are applied, so the command
//! takes effect once.

use crate::counters::Counters;
use crate::node::core::NodeCore;
use crate::node::disk_space::Shortage;
use crate::peer::channel::CallError;
use crate::peer::frame::Lane;
use crate::peer::wire::{Proposed, kind};
use crate::platform::clock::Clock;
use crate::platform::fault::die;
use crate::platform::runtime::new_uuid;
use crate::state::BatchView;
use crate::types::{Payload, PeerNode, Reply, TypeConfig};
use bytes::Bytes;
use onward_node::{BoxFuture, Proposal, ProposeError, Proposer};
use onward_statemachine::apply::{self, ENVELOPE_BYTES_MAX};
use onward_statemachine::{
    CommandId, Envelope, Fault, Millis, NodeId, Outcome, Refusal, Revision, codec, prefetch, system,
};
use openraft::errors::ClientWriteError;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument;

/// The pause between retries while there is no leader or it cannot be reached.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Up to this many rows are read one by one, which is as fast as a batch.
const FEW_ROWS: usize = 2;
/// When a client may retry that an overloaded node turned away.
const RETRY_AFTER_MS: u64 = 50;
/// When a client may retry that the cluster turned away for lack of disk space.
const ROOM_RETRY_AFTER_MS: u64 = 10_000;

/// A proposal in flight; it ends when this is dropped.
struct InFlight {
    counters: Arc<Counters>,
    count: fn(&Counters) -> &AtomicUsize,
}

impl InFlight {
    fn begin(
        counters: &Arc<Counters>,
        count: fn(&Counters) -> &AtomicUsize,
        max: usize,
    ) -> Result<Self, usize> {
        let before = count(counters).fetch_add(1, Relaxed);
        let guard = InFlight {
            counters: counters.clone(),
            count,
        };
        if before < max { Ok(guard) } else { Err(before) }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        (self.count)(&self.counters).fetch_sub(1, Relaxed);
    }
}

/// The bytes of a command in flight; they are released when this is dropped.
struct Reservation {
    counters: Arc<Counters>,
    bytes: usize,
}

impl Reservation {
    /// Reserves these bytes, unless too many are reserved already. A single command is always taken.
    fn take(counters: &Arc<Counters>, bytes: usize, max: usize) -> Option<Self> {
        let before = counters.bytes_in_flight.fetch_add(bytes, Relaxed);
        let held = Reservation {
            counters: counters.clone(),
            bytes,
        };
        (before == 0 || before + bytes <= max).then_some(held)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.counters.bytes_in_flight.fetch_sub(self.bytes, Relaxed);
    }
}

/// The result of one try.
enum AttemptResult {
    Ended(Result<Outcome, ProposeError>),
    /// The leader did not take the proposal.
    Nowhere,
    /// The command may have taken effect, or may yet.
    LostSight,
}

impl NodeCore {
    /// Stamps a proposal with the time and appends it to the log, if this node leads. `answer` is called once,
    /// whatever happens.
    pub(crate) async fn submit(
        self: &Arc<Self>,
        envelope: &mut Envelope,
        answer: impl FnOnce(Proposed) + Send + 'static,
    ) {
        if self.closing.is_cancelled() {
            return answer(Proposed::ShuttingDown);
        }
        // A leader that does not know the agreed time yet takes no proposals yet.
        if !self.leads() || !self.clock.is_ready() {
            return answer(Proposed::NotLeader);
        }
        if let Some(Shortage { node, measured }) = self.disk_space.refuses(&envelope.command) {
            self.counters.proposals_without_room.fetch_add(1, Relaxed);
            return answer(Proposed::NoRoom {
                node: NodeId(node),
                free_bytes: measured.free_bytes,
                reserve_bytes: measured.reserve_bytes,
            });
        }
        // Twice the limit of one node, so that a busy leader does not turn away its followers.
        let guard = match InFlight::begin(&self.counters, Counters::submitted, self.limits.in_flight_max * 2)
        {
            Ok(guard) => guard,
            Err(in_flight) => {
                self.counters.proposals_overloaded.fetch_add(1, Relaxed);
                tracing::debug!(in_flight, "write rejected: too many writes in flight");
                let in_flight = in_flight as u64;
                return answer(Proposed::Overloaded { in_flight });
            }
        };
        envelope.proposed_at = self.clock.now();
        let bytes = codec::encode(envelope);
        if bytes.len() > ENVELOPE_BYTES_MAX {
            let bytes = bytes.len() as u64;
            return answer(Proposed::TooLarge { bytes });
        }
        // The node that sent the command saw its feature level in force (`wait_for_level`); this leader has yet to
        // apply that entry.
        if self.too_new(&envelope.command).is_some() {
            return answer(Proposed::NotLeader);
        }
        let Some(held) = Reservation::take(&self.counters, bytes.len(), self.limits.in_flight_bytes_max)
        else {
            self.counters.proposals_overloaded.fetch_add(1, Relaxed);
            let in_flight = self.counters.submissions_in_flight.load(Relaxed) as u64;
            return answer(Proposed::Overloaded { in_flight });
        };
        let dry_run = self.state.try_read(|view| {
            let keys = prefetch::of_dry_run(&envelope.command);
            match keys.len() {
                ..=FEW_ROWS => apply::dry_run(view, envelope),
                _ => apply::dry_run(&BatchView::ahead(view, keys)?, envelope),
            }
        });
        match dry_run {
            Ok(()) => {}
            Err(fault @ Fault::Store(_)) => die("reading the state", fault),
            Err(fault) => {
                tracing::error!(command_id = %envelope.command_id, %fault, "internal error: rejected a write because applying it would crash every node");
                return answer(Proposed::Rejected(fault.to_string()));
            }
        }
        let core = self.clone();
        let is_blind = envelope.command.is_blind();
        let reply = Reply::new(
            move |written: Option<openraft::raft::ClientWriteResult<TypeConfig>>| {
                let under_way = (guard, held);
                let answer = move |proposed| {
                    drop(under_way);
                    answer(proposed);
                };
                match written {
                    Some(Ok(written)) => match written.data.0 {
                        Some(outcome) => {
                            core.tell(Revision(written.log_id.index), outcome, is_blind, answer);
                        }
                        None => answer(Proposed::Unknown),
                    },
                    // openraft rejected the proposal before it appended it.
                    Some(Err(ClientWriteError::ForwardToLeader(_))) => answer(Proposed::NotLeader),
                    Some(Err(_)) | None => answer(Proposed::Unknown),
                }
            },
        );
        tracing::debug!(command_id = %envelope.command_id, bytes = bytes.len(), "submitted to Raft");
        let mut payload = Payload::from(Bytes::from(bytes));
        payload.passed.proposed = Some(Instant::now());
        // A stopped openraft drops the reply, and dropping it answers.
        drop(self.raft.client_write_ff(payload, Some(reply)).await);
    }

    /// Answers with the outcome of the entry at `at`: at once if the outcome would be the same on any state, and
    /// otherwise once a majority has confirmed the state that it was decided on.
    fn tell(
        self: Arc<Self>,
        at: Revision,
        outcome: Outcome,
        is_blind: bool,
        answer: impl FnOnce(Proposed) + Send + 'static,
    ) {
        // The outcome of a duplicate was read from the state.
        let is_new = matches!(outcome, Outcome::Accepted { revision, .. } if revision == at);
        if (is_blind && is_new) || self.is_state_confirmed(at) {
            return answer(Proposed::Done(outcome));
        }
        self.tasks().spawn({
            let core = self.clone();
            async move {
                let state_confirmed = core.token().run_until_cancelled(core.state_confirmed(at)).await;
                answer(match state_confirmed {
                    Some(Ok(())) => Proposed::Done(outcome),
                    Some(Err(_)) | None => Proposed::Unknown,
                });
            }
        });
    }

    /// A new id, by the agreed time, which is also what its age is measured by. Until there is one, the time is not before
    /// that of the log: this machine's own clock may be far behind.
    fn new_command_id(&self) -> CommandId {
        let mut now = self.clock.now();
        if self.clock.agreed().is_none() {
            now = now.max(self.state.read(|view| Ok(system::clock(view)?.now)));
        }
        CommandId::at(now, new_uuid())
    }

    async fn propose_here(self: &Arc<Self>, envelope: &mut Envelope, until: Instant) -> AttemptResult {
        let (answer, answered) = oneshot::channel();
        self.submit(envelope, |proposed| {
            drop(answer.send((proposed, Instant::now())));
        })
        .await;
        match tokio::time::timeout_at(until, answered).await {
            Ok(Ok((proposed, at))) => {
                if matches!(proposed, Proposed::Done(_)) {
                    self.counters.steps.reply.count(at.elapsed());
                }
                tried(proposed)
            }
            Ok(Err(_)) | Err(_) => AttemptResult::LostSight,
        }
    }

    async fn propose_at(
        &self,
        leader: u64,
        node: &PeerNode,
        envelope: &Bytes,
        until: Instant,
    ) -> AttemptResult {
        self.counters.proposals_forwarded.fetch_add(1, Relaxed);
        tracing::debug!(leader, "forwarded");
        let channel = self.peers.channel(leader, node, Lane::Forward);
        let left = until.saturating_duration_since(Instant::now());
        let mut leadership = self.watch_leadership();
        let moved = leadership.wait_for(|now| now.leader.as_ref().map(|now| now.0) != Some(leader));
        let called = tokio::select! {
            biased;
            called = channel.call(kind::PROPOSE, envelope, left) => called,
            // Another node leads now: a leader that hangs is not waited for.
            _ = moved => return AttemptResult::LostSight,
        };
        match called {
            Ok(body) => match codec::decode::<Proposed>(&body) {
                Ok(proposed) => tried(proposed),
                Err(error) => {
                    tracing::error!(leader, %error, "cannot decode the leader's response");
                    AttemptResult::LostSight
                }
            },
            Err(CallError::NotSent(_)) => AttemptResult::Nowhere,
            Err(CallError::Lost | CallError::Timeout) => AttemptResult::LostSight,
            Err(CallError::Failed(reason)) => AttemptResult::Ended(Err(ProposeError::Rejected(reason))),
        }
    }

    /// Follows one proposal to its end, in a span that names its command on this node.
    pub(crate) async fn propose_timed(
        self: &Arc<Self>,
        proposal: Proposal,
        deadline_ms: u64,
    ) -> Result<Outcome, ProposeError> {
        let begun = Instant::now();
        let id = proposal.command_id.unwrap_or_else(|| self.new_command_id());
        let span = tracing::debug_span!("propose", command_id = %id);
        if !span.is_disabled() {
            // The span of the request was opened before the id was made here.
            tracing::Span::current().record("command_id", tracing::field::display(id));
        }
        let result = self
            .propose_until_done(proposal, id, begun + Duration::from_millis(deadline_ms))
            .instrument(span.clone())
            .await;
        let took = begun.elapsed();
        self.counters.proposing.count(took);
        span.in_scope(|| match &result {
            Ok(outcome) => tracing::debug!(revision = %outcome.revision(), ?took, "proposal completed"),
            Err(error) => tracing::debug!(%error, ?took, "proposal did not complete"),
        });
        result
    }

    /// Counts a proposal that was turned away.
    fn overloaded(&self) -> ProposeError {
        self.counters.proposals_overloaded.fetch_add(1, Relaxed);
        ProposeError::Overloaded {
            in_flight: self.counters.proposals_in_flight.load(Relaxed),
            retry_after_ms: RETRY_AFTER_MS,
        }
    }

    async fn propose_until_done(
        self: &Arc<Self>,
        proposal: Proposal,
        mut id: CommandId,
        until: Instant,
    ) -> Result<Outcome, ProposeError> {
        if self.closing.is_cancelled() {
            return Err(ProposeError::ShuttingDown);
        }
        self.counters.proposals.fetch_add(1, Relaxed);
        let _guard = InFlight::begin(&self.counters, Counters::in_flight, self.limits.in_flight_max)
            .map_err(|_| self.overloaded())?;
        if self.too_new(&proposal.command).is_some() {
            self.wait_for_level(&proposal.command, until).await?;
        }
        let mut envelope = Envelope {
            command_id: id,
            actor: proposal.actor,
            // The leader stamps the time.
            proposed_at: Millis(0),
            command: proposal.command,
        };
        let mut encoded: Option<Bytes> = None;
        let mut lost_sight = false;
        let mut may_renew_id = proposal.command_id.is_none();
        let mut leadership = self.watch_leadership();
        loop {
            leadership.mark_unchanged();
            let tried = match self.leader() {
                Some((leader, _)) if leader == self.id() => self.propose_here(&mut envelope, until).await,
                Some((leader, node)) => {
                    let bytes = encoded.get_or_insert_with(|| codec::encode(&envelope).into());
                    if bytes.len() > ENVELOPE_BYTES_MAX {
                        AttemptResult::Ended(Err(too_large(bytes.len())))
                    } else {
                        match Reservation::take(&self.counters, bytes.len(), self.limits.in_flight_bytes_max)
                        {
                            Some(_held) => self.propose_at(leader, &node, bytes, until).await,
                            None => AttemptResult::Ended(Err(self.overloaded())),
                        }
                    }
                }
                None => AttemptResult::Nowhere,
            };
            match tried {
                // The clocks jumped after this node made the id. Nothing was done under it, and no caller knows it.
                AttemptResult::Ended(Ok(Outcome::Refused {
                    refusal: Refusal::System(system::Refusal::CommandIdStale { age_ms, .. }),
                    ..
                })) if may_renew_id && !lost_sight => {
                    id = CommandId::at(id.time().unwrap_or_default().plus(age_ms), new_uuid());
                    (envelope.command_id, encoded, may_renew_id) = (id, None, false);
                    continue;
                }
                AttemptResult::Ended(Ok(outcome)) => return Ok(outcome),
                // A later try says nothing about an earlier one, which may have taken effect.
                AttemptResult::Ended(Err(_)) if lost_sight => return Err(ProposeError::Unknown(id)),
                AttemptResult::Ended(Err(error)) => return Err(error),
                AttemptResult::Nowhere => {}
                AttemptResult::LostSight => lost_sight = true,
            }
            let ended = if lost_sight {
                ProposeError::Unknown(id)
            } else {
                ProposeError::NoLeader
            };
            if Instant::now() + RETRY_PAUSE >= until {
                return Err(ended);
            }
            tokio::select! {
                biased;
                _ = leadership.changed() => {}
                () = tokio::time::sleep(RETRY_PAUSE) => {}
                () = self.closing.cancelled() => {
                    return Err(if lost_sight { ended } else { ProposeError::ShuttingDown });
                }
            }
        }
    }
}

fn too_large(bytes: usize) -> ProposeError {
    ProposeError::TooLarge {
        bytes,
        max: ENVELOPE_BYTES_MAX,
    }
}

fn tried(proposed: Proposed) -> AttemptResult {
    AttemptResult::Ended(match proposed {
        Proposed::Done(outcome) => Ok(outcome),
        Proposed::NotLeader | Proposed::ShuttingDown => return AttemptResult::Nowhere,
        Proposed::Unknown => return AttemptResult::LostSight,
        Proposed::Overloaded { in_flight } => Err(ProposeError::Overloaded {
            in_flight: in_flight as usize,
            retry_after_ms: RETRY_AFTER_MS,
        }),
        Proposed::TooLarge { bytes } => Err(too_large(bytes as usize)),
        Proposed::NoRoom {
            node,
            free_bytes,
            reserve_bytes,
        } => Err(ProposeError::DiskNearlyFull {
            node,
            free_bytes,
            reserve_bytes,
            retry_after_ms: ROOM_RETRY_AFTER_MS,
        }),
        Proposed::Rejected(why) => Err(ProposeError::Rejected(why)),
    })
}

/// The proposer of a node.
pub(crate) struct NodeProposer(pub(crate) Arc<NodeCore>);

impl Proposer for NodeProposer {
    fn propose(&self, proposal: Proposal, deadline_ms: u64) -> BoxFuture<'_, Result<Outcome, ProposeError>> {
        Box::pin(self.0.propose_timed(proposal, deadline_ms))
    }

    fn now(&self) -> Millis {
        self.0.clock.now()
    }

    fn wall_clock(&self) -> Millis {
        self.0.clock.median()
    }
}

//! Reading: how a node makes sure that its replica is fresh enough.
//!
//! A linearizable read takes the leader's commit index, once the leader has made sure that it still leads, and waits
//! until that index is applied here. The leader is sure if a majority answered it within half of its lease; otherwise
//! it asks by a round of heartbeats. An answer may be older than it seems by a quarter of the lease
//! ([`crate::peer::network`]), so clocks may drift apart by a quarter without harm. Followers ask the leader, and all
//! waiting reads share one round.
//!
//! The number of waiting reads is limited: without a leader each would wait for seconds, and clients would keep
//! sending more.

use super::read_rounds::Waits;
use crate::node::core::NodeCore;
use crate::peer::frame::Lane;
use crate::peer::wire::kind;
use onward_node::{BoxFuture, Freshness, Past, PastError, ReadError, Reader, Stamp};
use onward_statemachine::{Fault, Revision, View, codec};
use openraft::raft::linearizable_read::LinearizerOption;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The longest that a read waits to be fresh.
const READ_DEADLINE: Duration = Duration::from_secs(5);
/// The pause between retries while there is no leader.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// When a client may retry whose read found too many others waiting.
const OVERLOADED_RETRY_MS: u64 = 500;

impl NodeCore {
    /// The commit index that a read which begins now must see. This node must lead.
    pub(crate) async fn read_index_here(&self) -> Result<u64, String> {
        let option = LinearizerOption::new(Some(self.timings.lease() / 2), true)
            .with_wait_timeout(Duration::from_millis(self.timings.election_max_ms));
        let linearizer = self.raft.get_read_linearizer(option).await;
        linearizer
            .map(|linearizer| linearizer.read_log_id().index())
            .map_err(|error| error.to_string())
    }

    /// The same on any node; `None` if no leader confirmed it this time.
    async fn read_index(self: &Arc<Self>) -> Option<u64> {
        if self.leads() {
            return self.read_index_here().await.ok();
        }
        let (reader, read) = oneshot::channel();
        let idle = {
            let mut waiting = self.rounds.lock();
            waiting.readers.push(reader);
            !std::mem::replace(&mut waiting.running, true)
        };
        if idle {
            self.tasks().spawn(self.clone().run_rounds());
        }
        read.await.ok().flatten()
    }

    /// Asks the leader, round after round, as long as reads wait. A read that arrives during a round joins the next
    /// one, since the leader may have answered this one before the read began.
    async fn run_rounds(self: Arc<Self>) {
        loop {
            let readers = {
                let mut waiting = self.rounds.lock();
                waiting.running = !waiting.readers.is_empty();
                std::mem::take(&mut waiting.readers)
            };
            if readers.is_empty() {
                return;
            }
            let index = self.ask_leader().await;
            for reader in readers {
                // A reader that gave up has dropped its end.
                let _ = reader.send(index);
            }
        }
    }

    async fn ask_leader(&self) -> Option<u64> {
        let (leader, node) = self.leader()?;
        self.counters.read_rounds.fetch_add(1, Relaxed);
        let channel = self.peers.channel(leader, &node, Lane::Forward);
        let deadline = self.peers.rpc_deadline;
        let answer = self
            .token()
            .run_until_cancelled(channel.call(kind::READ_INDEX, &[], deadline))
            .await?;
        match answer {
            Ok(body) => codec::decode(&body).ok(),
            Err(error) => {
                tracing::debug!(leader, %error, "cannot confirm with the leader that this node's data is up to date for a read");
                None
            }
        }
    }

    /// Whether a read that asks for this freshness can be answered at once.
    fn is_fresh(&self, freshness: Freshness) -> bool {
        match freshness {
            Freshness::Local => true,
            Freshness::AtLeast(revision) => self.state.applied() >= revision,
            Freshness::Linearizable => self.rounds.are_skipped(),
        }
    }

    fn admit_read(&self) -> Result<Waits<'_>, ReadError> {
        let max = self.limits.reads_waiting_max;
        self.rounds.admit(max).ok_or_else(|| {
            self.counters.reads_overloaded.fetch_add(1, Relaxed);
            ReadError::Overloaded {
                waiting: max,
                retry_after_ms: OVERLOADED_RETRY_MS,
            }
        })
    }

    async fn linearize(self: &Arc<Self>) -> Result<Revision, ReadError> {
        let until = Instant::now() + READ_DEADLINE;
        let mut leadership = self.watch_leadership();
        loop {
            leadership.mark_unchanged();
            let asked = self
                .closing
                .run_until_cancelled(tokio::time::timeout_at(until, self.read_index()));
            match asked.await {
                None => return Err(ReadError::ShuttingDown),
                Some(Ok(Some(index))) => return Ok(Revision(index)),
                Some(Ok(None)) => {}
                Some(Err(_)) => return Err(ReadError::NoLeader),
            }
            tokio::select! {
                biased;
                _ = leadership.changed() => {}
                () = tokio::time::sleep(RETRY_PAUSE) => {}
                () = tokio::time::sleep_until(until) => return Err(ReadError::NoLeader),
            }
        }
    }

    async fn wait_applied(&self, wanted: Revision) -> Result<(), ReadError> {
        if self.state.applied() >= wanted {
            return Ok(());
        }
        let mut applied = self.state.watch_applied();
        let waiting = tokio::time::timeout(READ_DEADLINE, applied.wait_for(|now| *now >= wanted));
        match self.closing.run_until_cancelled(waiting).await {
            None => Err(ReadError::ShuttingDown),
            Some(Ok(_)) => Ok(()),
            Some(Err(_)) => Err(ReadError::NotApplied {
                wanted,
                applied: self.state.applied(),
            }),
        }
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            applied: self.state.applied(),
            age_ms: self.age_ms(),
        }
    }
}

/// The reader of a node.
pub(crate) struct NodeReader(pub(crate) Arc<NodeCore>);

impl Reader for NodeReader {
    fn barrier(&self, freshness: Freshness) -> BoxFuture<'_, Result<Stamp, ReadError>> {
        Box::pin(async move {
            if !self.0.is_fresh(freshness) {
                let _waits = self.0.admit_read()?;
                let wanted = match freshness {
                    Freshness::AtLeast(revision) => revision,
                    Freshness::Linearizable | Freshness::Local => self.0.linearize().await?,
                };
                self.0.wait_applied(wanted).await?;
            }
            Ok(self.0.stamp())
        })
    }

    fn confirm_state(&self, seen: Revision) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            if self.0.state_quorum.has(seen) {
                return Ok(());
            }
            let _waits = self.0.admit_read()?;
            self.0.state_confirmed(seen).await
        })
    }

    fn with_view(&self, read: &mut dyn FnMut(&dyn View) -> Result<(), Fault>) {
        self.0.state.read(|view| read(view));
    }

    fn stamp(&self) -> Stamp {
        self.0.stamp()
    }

    fn cut_off_ms(&self) -> u64 {
        self.0.cut_off_ms()
    }

    fn past(&self, at: Revision) -> BoxFuture<'_, Result<Arc<dyn Past>, PastError>> {
        Box::pin(self.0.past(at))
    }

    fn changed(&self, after: Revision) -> BoxFuture<'_, Revision> {
        Box::pin(async move {
            let mut applied = self.0.state.watch_applied();
            let reached = applied.wait_for(|now| *now > after).await.map(|now| *now);
            match reached {
                Ok(now) => now,
                // The sender lives as long as the state, which this reader holds.
                Err(_) => std::future::pending().await,
            }
        })
    }
}

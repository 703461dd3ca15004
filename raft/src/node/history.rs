//! Earlier states: reading them, compacting the journal on disk, and, on the leader, proposing what retention asks
//! for.
//!
//! The floor of the journal is replicated. Each node then folds the events below the floor into its base and deletes
//! them, at its own pace. A node whose disk is nearly full waits until there is space ([`crate::node::disk_space`]),
//! and makes no copies of earlier states.

use crate::node::core::NodeCore;
use crate::platform::clock::Clock;
use crate::platform::fault::die;
use crate::platform::full_disk;
use crate::platform::runtime::blocking;
use crate::state::historical::{CopyResult, IDLE_MAX};
use onward_node::{Past, PastError, Proposal};
use onward_statemachine::mutant::{self, Mutant};
use onward_statemachine::{Actor, Command, Outcome, Revision, history, retention, system};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long a read waits until an earlier state is made.
const WAIT_MAX: Duration = Duration::from_secs(8);
/// When a client may retry whose read waited that long, or found too many others waiting.
const RETRY_AFTER_MS: u64 = 1000;
/// The most reads that wait for earlier states.
const WAITING_MAX: usize = 64;
/// Between two looks whether there is space to compact the journal.
const PUT_OFF_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between scans for unused copies.
const TIDY_INTERVAL: Duration = Duration::from_secs(30);
/// After repeating a cut, the node waits this many times as long as the cut took.
const RECUT_REST_FACTOR: u32 = 10;
/// Between two looks of the leader whether retention asks for something.
const RETENTION_INTERVAL: Duration = Duration::from_secs(1);
/// How long a proposal to compact the journal may take.
const PROPOSE_MS: u64 = 5000;

impl NodeCore {
    /// The state as of `at`.
    pub(crate) async fn past(self: &Arc<Self>, at: Revision) -> Result<Arc<dyn Past>, PastError> {
        let head = self.state.applied();
        self.state.read(|view| history::check(view, at, head))?;
        let not_ready = PastError::NotReady {
            at,
            retry_after_ms: RETRY_AFTER_MS,
        };
        let to = if mutant::on(Mutant::PastOffByOne) {
            Revision(at.0.saturating_sub(1)).max(self.state.base())
        } else {
            at
        };
        if let Some(past) = self.state.pasts.find(to) {
            return Ok(past);
        }
        if let Some(own) = self.disk_space.own_shortage() {
            return Err(PastError::NoRoom {
                at,
                free_bytes: own.free_bytes,
                reserve_bytes: own.reserve_bytes,
                retry_after_ms: RETRY_AFTER_MS,
            });
        }
        if self.queue.waiting.fetch_add(1, Relaxed) >= WAITING_MAX {
            self.queue.waiting.fetch_sub(1, Relaxed);
            return Err(not_ready);
        }
        let (sender, made) = oneshot::channel();
        let core = self.clone();
        self.tasks().spawn(async move {
            let made = core.make_past(to).await;
            core.queue.waiting.fetch_sub(1, Relaxed);
            // A reader that gave up asks again and then finds it.
            drop(sender.send(made));
        });
        match tokio::time::timeout(WAIT_MAX, made).await {
            Ok(Ok(Some(past))) => Ok(past),
            Ok(Ok(None) | Err(_)) if self.closing.is_cancelled() => Err(PastError::ShuttingDown),
            Ok(Ok(None) | Err(_)) | Err(_) => Err(not_ready),
        }
    }

    async fn make_past(self: &Arc<Self>, at: Revision) -> Option<Arc<dyn Past>> {
        let making = self.queue.making.clone();
        let _alone = self.closing.run_until_cancelled(making.lock()).await?;
        let core = self.clone();
        // The disk may have become short meanwhile.
        let goes_on = move || !core.closing.is_cancelled() && core.disk_space.own_shortage().is_none();
        if !goes_on() {
            return None;
        }
        let state = self.state.clone();
        match blocking(move || state.make_past(at, goes_on)).await {
            Ok(Ok(CopyResult::Whole(past))) => Some(past),
            Ok(Ok(CopyResult::Stopped)) => None,
            Ok(Err(error)) | Err(error) => {
                tracing::error!(%at, %error, "cannot reconstruct the cluster's data as of an earlier revision");
                None
            }
        }
    }

    /// Compacts the journal on disk and deletes copies that nobody reads, until the node stops.
    pub(crate) async fn keep_history(self: Arc<Self>) {
        let mut floor = self.state.watch_floor();
        let work = async {
            let core = self.clone();
            // A crash may have come after events were folded and before they were deleted.
            settle(blocking(move || full_disk::retry(|| core.state.cut_journal())).await);
            let mut told = false;
            let mut recut_at = Instant::now();
            loop {
                floor.mark_unchanged();
                self.replace_stale_snapshot().await;
                let pause = self.move_base(&mut told).await;
                self.recut(&mut recut_at).await;
                self.vacuum().await;
                let core = self.clone();
                // Closing and deleting a database takes a while.
                drop(blocking(move || core.state.pasts.let_go(IDLE_MAX)).await);
                tokio::select! {
                    _ = floor.changed() => {}
                    () = tokio::time::sleep(pause) => {}
                }
            }
        };
        self.closing.run_until_cancelled(work).await;
        self.state.pasts.let_go(Duration::ZERO);
    }

    /// Moves the base up to the floor of the journal, or as far as there is disk space; returns when to look again.
    /// `told` keeps the warning from repeating.
    async fn move_base(self: &Arc<Self>, told: &mut bool) -> Duration {
        while self.disk_space.lets_base_move() {
            if !self.advance_base().await {
                *told = false;
                return TIDY_INTERVAL;
            }
            // During a long import, the base never catches up.
            self.vacuum().await;
        }
        if !self.state.base_is_behind() {
            return TIDY_INTERVAL;
        }
        if !std::mem::replace(told, true) {
            tracing::warn!(
                base = %self.state.base(),
                "postponed deleting compacted events on this node because the disk is nearly full; free up \
                 space or enlarge the disk"
            );
        }
        PUT_OFF_INTERVAL
    }

    /// Cuts the journal again if its files still hold deleted events, but not before `due`.
    async fn recut(self: &Arc<Self>, due: &mut Instant) {
        let began = Instant::now();
        if began < *due || self.state.base_is_behind() || !self.disk_space.lets_base_move() {
            return;
        }
        let state = self.state.clone();
        let cut = move || {
            if state.has_deleted_events()? {
                state.cut_journal()?;
            }
            Ok(())
        };
        if let Err(error) = blocking(cut).await.flatten() {
            tracing::warn!(%error, "cannot free the disk space of deleted events");
        }
        *due = began + TIDY_INTERVAL.max(began.elapsed() * RECUT_REST_FACTOR);
    }

    /// One step, and then a pause of the same length, so that requests go first.
    async fn advance_base(self: &Arc<Self>) -> bool {
        let (core, began) = (self.clone(), Instant::now());
        let more = settle(blocking(move || full_disk::retry(|| core.state.advance_base())).await);
        if more {
            tokio::time::sleep(began.elapsed()).await;
        }
        more
    }

    /// Proposes what retention asks for, while this node leads, until the node stops.
    pub(crate) async fn keep_retention(self: Arc<Self>) {
        let actor = Actor::new("raft:journal");
        let work = async {
            loop {
                tokio::time::sleep(RETENTION_INTERVAL).await;
                if !self.leads() {
                    continue;
                }
                let wall = self.clock.now();
                let due = self
                    .state
                    .read(|view| retention::due(view, wall.max(system::clock(view)?.now)));
                let Some(below) = due else { continue };
                let command = Command::System(system::Command::Retain { below });
                let proposal = Proposal::new(actor.clone(), command);
                match self.propose_timed(proposal, PROPOSE_MS).await {
                    Ok(Outcome::Accepted { revision, .. }) => {
                        tracing::info!(%below, %revision, "compacted the event log according to the retention policy");
                    }
                    // The settings or the journal changed meanwhile; the next look takes that into account.
                    Ok(Outcome::Refused { refusal, .. }) => {
                        tracing::debug!(%below, %refusal, "event log compaction skipped");
                    }
                    Err(error) => tracing::debug!(%below, %error, "event log compaction postponed"),
                }
            }
        };
        self.closing.run_until_cancelled(work).await;
    }
}

/// Unwraps the result of a write to this node's own state; a failed write stops the node.
fn settle<T>(done: std::io::Result<std::io::Result<T>>) -> T {
    match done {
        Ok(Ok(value)) => value,
        Ok(Err(error)) | Err(error) => die("compacting the event log", error),
    }
}

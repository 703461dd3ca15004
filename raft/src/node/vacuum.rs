//! Frees disk space that RocksDB, the snapshots and the Raft log would keep until enough new writes had displaced it:
//! after ZODB data was offloaded, and after a burst of writes.

use crate::node::core::NodeCore;
use crate::platform::runtime::blocking;
use onward_node::Proposal;
use onward_statemachine::objects::segments::bytes_moved;
use onward_statemachine::{Actor, Command, history, retention, system};
use openraft::async_runtime::watch::WatchReceiver;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long the proposal before the snapshot may take.
const PROPOSE_MS: u64 = 5000;

/// A node is quiet if it has written little for this long.
const QUIET_PERIOD: Duration = Duration::from_secs(10);
/// Snapshots may always hold this many bytes that the database has deleted.
const PINNED_BYTES_MIN: u64 = 8 << 20;

impl NodeCore {
    /// Shrinks the log and the snapshots whenever the node is quiet, until it stops.
    pub(crate) async fn keep_small(self: Arc<Self>) {
        let written = || self.counters.log_synced_bytes.load(Relaxed);
        let work = async {
            loop {
                let before = written();
                tokio::time::sleep(QUIET_PERIOD).await;
                if written() - before < self.log.segment_bytes() / 32
                    && let Err(error) = self.shrink().await
                {
                    tracing::warn!(%error, "cannot free the disk space of old snapshots and Raft log files");
                }
            }
        };
        self.closing.run_until_cancelled(work).await;
    }

    /// Lets the log and the newest snapshot each add a tenth to the size of the database.
    async fn shrink(self: &Arc<Self>) -> io::Result<()> {
        let state = self.state.clone();
        let usage = blocking(move || {
            // Older snapshots only save replaying events, so they are not worth more space than the events.
            let events = state.read(retention::size).unwrap_or_default().kept();
            state.limit_older_snapshots(events.max(PINNED_BYTES_MIN));
            state.disk_usage()
        })
        .await??;
        let allowed = (usage.state + usage.events) / 10;
        let applied = self.state.applied().0;
        if usage.newest_snapshot > allowed.max(PINNED_BYTES_MIN) {
            self.disk_space.snapshots_stale_to.store(applied, Relaxed);
            self.replace_stale_snapshot().await;
        }
        // An absent member holds up the purge, and another snapshot would not help.
        let unwanted_to = self.disk_space.log_unwanted_to.load(Relaxed);
        let is_purged = unwanted_to == 0 || self.log.first_index() > unwanted_to;
        if is_purged && applied > unwanted_to && usage.log > allowed.max(self.log.segment_bytes() / 2) {
            let log = self.log.clone();
            blocking(move || log.shrink()).await??;
            self.disk_space
                .log_unwanted_to
                .store(self.state.applied().0, Relaxed);
        }
        if self.newest_snapshot() < self.disk_space.log_unwanted_to.load(Relaxed) {
            self.request_snapshot().await;
        }
        Ok(())
    }

    fn newest_snapshot(&self) -> u64 {
        self.raft
            .metrics()
            .borrow_watched()
            .snapshot
            .map_or(0, |id| id.index)
    }

    pub(super) async fn request_snapshot(&self) {
        if let Err(error) = self.raft.trigger().snapshot().await {
            tracing::debug!(%error, "cannot trigger a snapshot");
        }
    }

    pub(crate) async fn vacuum(self: &Arc<Self>) {
        // The rows are deleted twice: from the current state, and later from the base.
        let deleted = self
            .state
            .read(|view| Ok(bytes_moved(view)? + bytes_moved(&history::Base(view))?));
        if deleted == 0 || !self.disk_space.lets_base_move() {
            return;
        }
        let own = self.disk_space.own();
        let spare_bytes = own.map_or(u64::MAX, |own| own.free_bytes.saturating_sub(own.reserve_bytes));
        let state = self.state.clone();
        match blocking(move || state.vacuum(deleted, spare_bytes))
            .await
            .flatten()
        {
            Ok(true) => tracing::info!("freed the disk space of offloaded ZODB data"),
            Ok(false) => return,
            Err(error) => return tracing::warn!(%error, "cannot free the disk space of offloaded ZODB data"),
        }
        self.disk_space
            .snapshots_stale_to
            .store(self.state.applied().0, Relaxed);
        self.replace_stale_snapshot().await;
    }

    /// Requests a snapshot if the newest one still holds many deleted files. The caller repeats this,
    /// because openraft ignores the request while it is building another snapshot.
    pub(crate) async fn replace_stale_snapshot(self: &Arc<Self>) {
        let stale_to = self.disk_space.snapshots_stale_to.load(Relaxed);

        if stale_to == 0 || self.newest_snapshot() > stale_to {
            return;
        }
        // A snapshot replaces the previous one only if an entry was applied in between.
        if self.state.applied().0 == stale_to {
            let mark = Command::System(system::Command::MarkState { agreed: None });
            let proposal = Proposal::new(Actor::new("raft:vacuum"), mark);
            if let Err(error) = self.propose_timed(proposal, PROPOSE_MS).await {
                tracing::debug!(%error, "cannot append an entry before the snapshot");
            }
        }
        self.request_snapshot().await;
    }
}

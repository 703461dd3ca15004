//! Frees the disk space of offloaded ZODB data. RocksDB, the newest snapshot and the Raft log would all keep that data
//! until enough new writes had displaced it.

use crate::node::core::NodeCore;
use crate::platform::runtime::blocking;
use onward_node::Proposal;
use onward_statemachine::objects::segments::bytes_moved;
use onward_statemachine::{Actor, Command, history, system};
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// How long the proposal before the snapshot may take.
const PROPOSE_MS: u64 = 5000;

impl NodeCore {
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
        self.disk_space.vacuumed_at.store(self.state.applied().0, Relaxed);
        self.replace_stale_snapshot().await;
    }

    /// Requests a snapshot if the newest one still holds files from before the last vacuum. The caller repeats this,
    /// because openraft ignores the request while it is building another snapshot.
    pub(crate) async fn replace_stale_snapshot(self: &Arc<Self>) {
        let vacuumed_at = self.disk_space.vacuumed_at.load(Relaxed);
        let newest = self.raft.metrics().borrow_watched().snapshot.map(|id| id.index);
        if vacuumed_at == 0 || newest > Some(vacuumed_at) {
            return;
        }
        // A snapshot replaces the previous one only if an entry was applied in between.
        if self.state.applied().0 == vacuumed_at {
            let mark = Command::System(system::Command::MarkState { agreed: None });
            let proposal = Proposal::new(Actor::new("raft:vacuum"), mark);
            if let Err(error) = self.propose_timed(proposal, PROPOSE_MS).await {
                tracing::debug!(%error, "cannot append an entry before the snapshot");
            }
        }
        if let Err(error) = self.raft.trigger().snapshot().await {
            tracing::debug!(%error, "cannot trigger a snapshot");
        }
    }
}

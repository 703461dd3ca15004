//! Keeps the log small: takes snapshots by its size, and purges it behind them.
//!
//! Entries that a member may lack after a short absence are kept, so that a restart does not cost it a copy of the
//! state. They take about as many bytes as the snapshot at most, because sending the snapshot is cheaper beyond that.
//! Every node keeps them, since any may lead next.
//!
//! openraft would purge by the number of entries behind each snapshot, even while a member is being sent one. A member
//! that takes longer to install a snapshot than the cluster takes to write those entries would then need the next
//! snapshot, and the next, for as long as writes go on. So openraft purges nothing by itself; the entries that such a
//! member will need are kept until it has caught up, within bounds.

use crate::log::holds::LogState;
use crate::node::core::NodeCore;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A member that lacks no more than this has caught up.
const NEAR_ENTRIES: u64 = 10_000;
/// However small the state is, the log may grow by this much between two snapshots.
const GROWTH_BYTES_MIN: u64 = 64 << 20;
/// The time between two checks of the log's size: while nothing is written, during writes, and while this node catches up.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
const SETTLE_INTERVAL: Duration = Duration::from_millis(20);

impl NodeCore {
    /// Takes a snapshot when the log has grown by a number of bytes, which openraft does not count; purges the log
    /// behind snapshots; and notes when this node has caught up.
    pub(crate) async fn watch_log(self: Arc<Self>) {
        let mut bytes_at_snapshot = self.counters.log_synced_bytes.load(Relaxed);
        let mut built = self.counters.snapshots_built.load(Relaxed);
        let mut applied = self.state.watch_applied();
        let mut purge_asked = 0;
        let work = async {
            loop {
                self.settle();
                purge_asked = self.purge(purge_asked).await;
                // A cluster that was just formed depends on each member until all have caught up.
                if !self.log_loss.is_ruled_out() {
                    sleep(SETTLE_INTERVAL).await;
                } else if timeout(IDLE_INTERVAL, applied.changed()).await.is_ok() {
                    sleep(BUSY_INTERVAL).await;
                }
                let bytes = self.counters.log_synced_bytes.load(Relaxed);
                let built_now = self.counters.snapshots_built.load(Relaxed);
                let growth_max = self
                    .state
                    .snapshot_bytes()
                    .max(GROWTH_BYTES_MIN)
                    .min(self.snapshots.log_bytes);
                if built_now != built {
                    (built, bytes_at_snapshot) = (built_now, bytes);
                } else if bytes - bytes_at_snapshot > growth_max {
                    bytes_at_snapshot = bytes;
                    if self.raft.trigger().snapshot().await.is_err() {
                        return;
                    }
                }
            }
        };
        self.token().run_until_cancelled(work).await;
    }

    /// Purges the log up to the snapshot, except for the entries that are kept behind it and those that a member will
    /// need after a transfer. Does nothing if that was `asked` before. Returns the index that openraft was asked to
    /// purge up to.
    async fn purge(&self, asked: u64) -> u64 {
        let short = self.disk_space.own_shortage().is_some();
        let kept_bytes = if short { 0 } else { self.state.snapshot_bytes() };
        let upto = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let Some(snapshot) = metrics.snapshot.as_ref().map(|id| id.index) else {
                return asked;
            };
            let near = self.snapshots.keep_entries.min(NEAR_ENTRIES);
            let by_size = self.log.start_of_kept(snapshot, kept_bytes).saturating_sub(1);
            let by_count = snapshot.saturating_sub(self.snapshots.keep_entries);
            let members = metrics.replication.iter().flat_map(|known| known.values());
            let on_all_members = members
                .map(|matched| matched.map_or(0, |id| id.index))
                .fold(snapshot, u64::min);
            let unwanted = if short {
                snapshot
            } else {
                self.disk_space.log_unwanted_to.load(Relaxed)
            };
            let upto = by_size.max(by_count).max(unwanted.min(on_all_members));
            let floor = match &metrics.replication {
                Some(known) if !short => {
                    let matched = known
                        .iter()
                        .map(|(id, matched)| (*id, matched.map(|id| id.index)));
                    let log = LogState {
                        last: metrics.last_log_index.unwrap_or(0),
                        written: self.counters.log_synced_bytes.load(Relaxed),
                        matched: &matched.collect(),
                    };
                    self.peers.holds.floor(log, near, self.snapshots.log_bytes)
                }
                // This node does not lead, or has no disk space to keep more.
                _ => {
                    self.peers.holds.clear();
                    None
                }
            };
            let purged = metrics.purged.as_ref().map_or(0, |id| id.index);
            let upto = upto.min(floor.unwrap_or(u64::MAX));
            if upto <= asked.max(purged) {
                return asked;
            }
            upto
        };
        // This fails only when the node stops.
        let _ = self.raft.trigger().purge_log(upto).await;
        upto
    }
}

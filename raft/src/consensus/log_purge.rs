//! Purging the log behind a snapshot.
//!
//! Entries that a member may lack after a short absence are kept, so that a restart does not cost it a copy of the
//! state: the configured number, as long as they are in the last few segments, and always some. Every node keeps them,
//! since any may lead next.
//!
//! openraft would purge by the number of entries behind each snapshot, even while a member is being sent one. A member
//! that takes longer to install a snapshot than the cluster takes to write those entries would then need the next
//! snapshot, and the next, for as long as writes go on. So openraft purges nothing by itself; the entries that such a
//! member will need are kept until it has caught up, within bounds.

use crate::log::holds::LogState;
use crate::node::core::NodeCore;
use crate::node::disk_space::Stage;
use openraft::async_runtime::watch::WatchReceiver;
use std::sync::atomic::Ordering::Relaxed;

/// A member that lacks no more than this has caught up. This many entries are always kept, however long they are and
/// however full the disk is. The exception is the entries before a vacuum (`node/vacuum.rs`).
const NEAR_ENTRIES: u64 = 10_000;

impl NodeCore {
    /// Purges the log up to the snapshot, except for the entries that are kept behind it and those that a member will
    /// need after a transfer. Does nothing if that was `asked` before. Returns the index that openraft was asked to
    /// purge up to.
    pub(crate) async fn purge(&self, asked: u64) -> u64 {
        let upto = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let Some(snapshot) = metrics.snapshot.as_ref().map(|id| id.index) else {
                return asked;
            };
            let short = self.disk_space.own().is_some_and(|own| own.stage > Stage::Enough);
            let near = self.snapshots.keep_entries.min(NEAR_ENTRIES);
            let least = snapshot.saturating_sub(near);
            let before_kept = self.log.start_of_kept(snapshot).saturating_sub(1);
            let upto = if short {
                least
            } else {
                let most = snapshot.saturating_sub(self.snapshots.keep_entries);
                most.max(before_kept).min(least)
            };
            let upto = upto.max(before_kept.min(self.disk_space.vacuumed_at.load(Relaxed)));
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

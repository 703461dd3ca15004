//! A slow background scan that finds damaged rows before they are rewritten.
//!
//! The running state hash notices a damaged row only when the row is overwritten. Each node therefore recomputes the
//! hash from its rows, at startup and then about once an hour.
//!
//! A node that finds damage raises an alarm, and from then on reports a hash that no other member has. The usual
//! comparison ([`super::state_hash_check`]) then stops it, but only if a majority of the voters agrees without it. A
//! single server therefore keeps running, and damage that all members share cannot stop them all.

use crate::node::core::NodeCore;
use crate::platform::runtime::blocking;
use crate::state::damage::Damage;
use onward_node::alarms::ServerAlarm;
use onward_statemachine::NodeId;
use onward_statemachine::replica_hash::HashValue;
use onward_statemachine::system::Mark;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest time between two scans.
const INTERVAL: Duration = Duration::from_secs(3600);
/// After a long scan, the node waits this many times as long as the scan took.
const REST_FACTOR: u32 = 10;
/// The delay after a scan that was incomplete.
const RETRY: Duration = Duration::from_secs(60);
/// The scan pauses after each chunk, which limits it to 16 MiB per second.
const CHUNK_BYTES: usize = 256 << 10;
const CHUNK_PAUSE: Duration = Duration::from_millis(16);

impl NodeCore {
    /// Scans the database repeatedly until the node stops.
    pub(crate) async fn keep_scrubbed(self: Arc<Self>) {
        loop {
            let began = Instant::now();
            let core = self.clone();
            // Not cancelled at shutdown: the scan notices that itself, and must release the database first.
            let rest = if blocking(move || core.scrub()).await.unwrap_or(false) {
                INTERVAL.max(began.elapsed() * REST_FACTOR)
            } else {
                RETRY
            };
            let rested = self.closing.run_until_cancelled(tokio::time::sleep(rest));
            if rested.await.is_none() {
                return;
            }
        }
    }

    /// Returns whether the scan was complete.
    fn scrub(&self) -> bool {
        let mut chunk = 0;
        let is_complete = self.state.scan_for_damage(&mut |bytes| {
            chunk += bytes;
            while chunk >= CHUNK_BYTES {
                chunk -= CHUNK_BYTES;
                // The scan's view keeps RocksDB from freeing the space of deleted rows.
                if self.closing.is_cancelled() || self.disk_space.own_shortage().is_some() {
                    return ControlFlow::Break(());
                }
                std::thread::sleep(CHUNK_PAUSE);
            }
            ControlFlow::Continue(())
        });
        if is_complete {
            self.counters.state_scans.fetch_add(1, Relaxed);
            if let Some(alarm) = self.damage_alarm() {
                tracing::error!("{alarm}");
            }
        }
        is_complete
    }

    pub(crate) fn damage_alarm(&self) -> Option<ServerAlarm> {
        let read_error = match self.state.damage()? {
            Damage::Altered { .. } => None,
            Damage::Unreadable(error) => Some(error),
        };
        Some(ServerAlarm::DatabaseDamaged {
            node: NodeId(self.id()),
            read_error,
        })
    }

    /// The last mark, as this node reports it to the leader.
    pub(crate) fn reported_mark(&self) -> Option<Mark> {
        let mut mark = self.state.last_mark()?;
        if let Some(Damage::Altered { .. }) = self.state.damage() {
            // The ID keeps damaged nodes from forming a majority with each other.
            mark.hash = HashValue(mark.hash.0 ^ u128::from(self.id()));
        }
        Some(mark)
    }
}

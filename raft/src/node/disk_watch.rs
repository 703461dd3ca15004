//! Measuring the disk of this node, and freeing space while it is short.

use super::disk_space::{Measured, Shortage, Stage, judge, lock};
use crate::node::config::Limits;
use crate::node::core::NodeCore;
use crate::node::reports::Report;
use crate::platform::runtime::blocking;
use onward_statemachine::{Revision, replica_hash, system};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Between two looks at the disk.
const INTERVAL: Duration = Duration::from_millis(500);
/// The same while less than twice the reserve is free: there, writes between two looks matter.
const CLOSE_INTERVAL: Duration = Duration::from_millis(50);
/// Between two tries to free space.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(2);
/// Freeing space begins with writing a snapshot, which would stall the database on a disk that is completely full.
const RECLAIM_BYTES_MIN: u64 = 4 << 20;

impl NodeCore {
    /// Measures this node's disk again and again, and frees space while it is short.
    pub(crate) async fn keep_disk_measured(self: Arc<Self>, limits: Limits) {
        let rounds = async {
            let mut reclaimed: Option<(Instant, Revision)> = None;
            while self.measure(limits.disk_reserve_bytes).await {
                let own = self.disk_space.own();
                let shortage = self.disk_space.own_shortage();
                if shortage.is_some_and(|own| own.stage == Stage::Critical) {
                    self.hand_over().await;
                }
                let short = shortage.is_some_and(|own| own.free_bytes >= RECLAIM_BYTES_MIN);
                if short && reclaimed.is_none_or(|(at, _)| at.elapsed() >= RECLAIM_INTERVAL) {
                    let before = reclaimed.map(|(_, applied)| applied);
                    let applied = self.state.applied();
                    reclaimed = Some((Instant::now(), applied));
                    self.reclaim(before != Some(applied)).await;
                }
                let close = own.is_some_and(|own| own.free_bytes / 2 < own.reserve_bytes);
                tokio::time::sleep(if close { CLOSE_INTERVAL } else { INTERVAL }).await;
            }
        };
        self.token().run_until_cancelled(rounds).await;
    }

    /// Lets a member with enough space lead, so that one full disk does not stop the cluster's writes.
    async fn hand_over(&self) {
        let reports = self.reports.fresh();
        let has_space = |node: &u64| {
            let measured = reports.get(node).and_then(|report| report.disk_space);
            measured.is_some_and(|it| it.stage == Stage::Enough)
        };
        if let Some(node) = self.transfer_targets().into_iter().find(has_space) {
            tracing::warn!(node, "transferring leadership, because this node's disk is full");
            if let Err(reason) = self.transfer_to(node).await {
                tracing::warn!(node, %reason, "leadership transfer failed");
                // Reads pause during each attempt.
                tokio::time::sleep(RECLAIM_INTERVAL).await;
            }
        }
    }

    /// One look at the disk; `false` if it cannot be measured.
    async fn measure(&self, reserve: Option<u64>) -> bool {
        let (files, root) = (self.state.files().clone(), self.state.root().to_owned());
        let space = match blocking(move || files.space(&root)).await {
            Ok(Ok(Some(space))) => space,
            Ok(Ok(None)) | Err(_) => return false,
            Ok(Err(error)) => {
                tracing::debug!(%error, "cannot determine free disk space");
                return true;
            }
        };
        let before = self.disk_space.own().map_or(Stage::Enough, |own| own.stage);
        let measured = Measured::new(space, reserve, before);
        *lock(&self.disk_space.own) = Some(measured);
        let Measured {
            free_bytes,
            reserve_bytes,
            stage,
            ..
        } = measured;
        if stage != before {
            let state = self.state.clone();
            // This deletes files, so it must not block.
            let _ = blocking(move || state.pasts.spare(stage > Stage::Enough)).await;
            self.disk_space.moved.notify_one();
        }
        if stage > before {
            tracing::warn!(
                free_bytes,
                reserve_bytes,
                ?stage,
                "this node's disk is nearly full; free up space or enlarge the disk"
            );
        } else if stage < before {
            tracing::info!(
                free_bytes,
                reserve_bytes,
                ?stage,
                "free disk space on this node has increased"
            );
        }
        true
    }

    /// Decides, on the leader, whether writes are taken.
    pub(crate) fn judge_disk_space(&self, voters: &BTreeSet<u64>, reports: &BTreeMap<u64, Report>) {
        let all_heard = self.disk_space.has_heard_all(self.term(), Instant::now());
        let measured = reports
            .iter()
            .map(|(id, report)| (*id, report.disk_space))
            .collect();
        let shortage = judge(self.id(), voters, &measured, all_heard);
        if self.disk_space.limit(shortage) {
            match shortage {
                Some(Shortage { node, measured }) => tracing::warn!(
                    node, free_bytes = measured.free_bytes, stage = ?measured.stage,
                    "rejecting writes because a disk is nearly full; deletes are still allowed"
                ),
                None => tracing::info!("accepting writes again: enough disk space is free"),
            }
        }
    }

    /// Clears the limit: this node does not lead.
    pub(crate) fn clear_disk_limit(&self) {
        self.disk_space.limit(None);
    }

    /// Frees what can be spared. A new snapshot frees nothing unless something was applied since the last one, so if
    /// nothing `moved`, the leader first appends an entry that changes nothing.
    async fn reclaim(self: &Arc<Self>, moved: bool) {
        let state = self.state.clone();
        // A copy that was being made when the disk became short was kept after that.
        let _ = blocking(move || state.pasts.spare(true)).await;
        let level = self.feature_level();
        if !moved && self.leads() && level >= replica_hash::FEATURE_LEVEL {
            self.command(system::Command::MarkState { agreed: None }).await;
        }
        self.request_snapshot().await;
        let log = self.log.clone();
        if let Ok(Err(error)) = blocking(move || log.reclaim()).await {
            tracing::warn!(%error, "cannot delete Raft log files that are no longer needed");
        }
    }
}

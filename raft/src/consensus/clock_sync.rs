//! Asking the other members for their clocks, once a second.

use super::cluster_clock::{Reading, SKEW_MS_MAX};
use crate::node::core::NodeCore;
use crate::peer::frame::Lane;
use crate::peer::wire::{self, kind};
use futures::future::join_all;
use onward_statemachine::{Millis, NodeId, system};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often the others are asked.
const ROUND: Duration = Duration::from_secs(1);
/// Between two rounds until one has heard a majority.
const FIRST_ROUND: Duration = Duration::from_millis(20);
/// How long a member may take to answer. The time that its clock showed is known to within half of that.
const ANSWER_DEADLINE: Duration = Duration::from_millis(500);

impl NodeCore {
    /// Asks the others for their clocks again and again, until the node stops.
    pub(crate) async fn keep_clock(self: Arc<Self>) {
        let mut off = false;
        let rounds = async {
            loop {
                self.clock_round().await;
                let offset_ms = self.clock.offset_ms();
                let now_off = offset_ms.unsigned_abs() > SKEW_MS_MAX;
                if now_off && !off {
                    tracing::warn!(offset_ms, "this server's clock is out of sync with the cluster");
                } else if off && !now_off {
                    tracing::info!(offset_ms, "this server's clock is back in sync with the cluster");
                }
                off = now_off;
                let agreed = self.clock.agreed().is_some();
                tokio::time::sleep(if agreed { ROUND } else { FIRST_ROUND }).await;
            }
        };
        self.token().run_until_cancelled(rounds).await;
    }

    /// One round. Clocks of less than a majority of the voters change nothing.
    async fn clock_round(&self) {
        let voters = self.voters();
        let members = self.members();
        let others = members
            .iter()
            .filter(|(id, _)| *id != self.id() && voters.contains(id));
        let round_began = Instant::now();
        let asked = others.map(async |(id, node)| {
            let channel = self.peers.channel(*id, node, Lane::Control);
            let began = Instant::now();
            let body = channel.call(kind::CLOCK, &[], ANSWER_DEADLINE).await.ok()?;
            let Millis(ms) = wire::decode(&body).ok()?;
            let halfway = began + began.elapsed() / 2;
            Some((NodeId(*id), Reading { at: halfway, ms }))
        });
        let mut readings: Vec<(NodeId, Reading)> = join_all(asked).await.into_iter().flatten().collect();
        if voters.contains(&self.id()) {
            let own = Reading {
                at: Instant::now(),
                ms: self.clock.own().0,
            };
            readings.push((NodeId(self.id()), own));
        }
        if !voters.is_empty() && readings.len() > voters.len() / 2 {
            let log_time = self.state.read(|view| Ok(system::clock(view)?.now));
            let clocks = Vec::from_iter(readings.iter().map(|(_, reading)| *reading));
            self.clock.agree(Instant::now(), &clocks, log_time);
            // If this process was paused during the round, the readings are too imprecise to blame a clock.
            if round_began.elapsed() < ROUND {
                self.clock.compare(Instant::now(), &readings);
            }
        }
    }
}

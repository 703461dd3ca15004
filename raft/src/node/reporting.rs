//! Sending this node's report to the leader, and answering the reports of followers.

use super::reports::{Passed, Report};
use crate::node::core::NodeCore;
use crate::peer::frame::Lane;
use crate::peer::wire::{self, kind};
use onward_statemachine::codec;
use onward_statemachine::system;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Between two reports of a member.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the leader may take to answer one.
const ANSWER_DEADLINE: Duration = Duration::from_secs(1);

impl NodeCore {
    /// The report of this node.
    fn own_report(&self) -> Report {
        Report {
            feature_level_max: system::supported_level(),
            mark: self.reported_mark(),
            disk_space: self.disk_space.own(),
        }
    }

    /// The answer to a member's report, on the leader.
    pub(crate) fn hear_report(&self, node: u64, report: Report) -> Vec<u8> {
        self.reports.take(node, Instant::now(), report);
        self.judge.notify_one();
        codec::encode(&self.reports.passed_on())
    }

    /// Reports again and again, until the node stops.
    pub(crate) async fn keep_reporting(self: Arc<Self>) {
        let mut marks = self.state.watch_marks();
        let mut leadership = self.watch_leadership();
        let rounds = async {
            loop {
                leadership.mark_unchanged();
                self.report_once().await;
                tokio::select! {
                    biased;
                    _ = marks.changed() => {}
                    _ = leadership.changed() => {}
                    () = self.disk_space.moved.notified() => {}
                    () = tokio::time::sleep(INTERVAL) => {}
                }
            }
        };
        self.token().run_until_cancelled(rounds).await;
    }

    async fn report_once(&self) {
        let report = self.own_report();
        self.reports.take(self.id(), Instant::now(), report.clone());
        match self.leader() {
            Some((leader, _)) if leader == self.id() => self.judge.notify_one(),
            Some((leader, node)) => {
                let channel = self.peers.channel(leader, &node, Lane::Control);
                let asked = Instant::now();
                let answer = channel
                    .call(kind::REPORT, &codec::encode(&report), ANSWER_DEADLINE)
                    .await;
                // A leader of an earlier release knows no reports, and one that is gone is followed by another.
                let passed = answer
                    .ok()
                    .and_then(|body| wire::decode::<Vec<Passed>>(&body).ok());
                for Passed { node, age_ms, report } in passed.unwrap_or_default() {
                    let at = asked.checked_sub(Duration::from_millis(age_ms));
                    if let Some(at) = at.filter(|_| node != self.id()) {
                        self.reports.take(node, at, report);
                    }
                }
            }
            None => {}
        }
    }
}

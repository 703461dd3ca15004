//! The leader compares the states of all replicas, and decides what holds for the whole cluster.
//!
//! # State hash
//! Each node maintains the hash of its state as it applies ([`onward_statemachine::replica_hash`]). Five times a second, if
//! anything was written, the leader appends a **mark** to the log; every node takes its hash at that revision and
//! reports it. The hash that a majority of the voters had goes into the log with the next mark. A node that had
//! another hash stops when it applies that entry, before it applies or answers anything after it. A leader that
//! differs stops as soon as the majority has reported.
//!
//! A node that stopped leaves the file [`super::state_hash::NOTE`] and does not start again from its directory.
//!
//! # Limits
//! A difference is found up to a fifth of a second late; answers of that time are confirmed one by one
//! ([`crate::integrity::state_quorum`]). Without a majority (two members differ, or three have three states) nobody
//! knows which is right: no node stops, and the log and the metrics say so. A cluster of one compares with nobody.

use super::state_hash::judge;
use crate::node::core::NodeCore;
use crate::node::reports::Report;
use crate::platform::runtime::watch;
use onward_node::Proposal;
use onward_statemachine::system::{self, Mark};
use onward_statemachine::{Actor, Command, Revision, replica_hash};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;

/// Between two marks while all members agree.
const INTERVAL: Duration = Duration::from_millis(200);
/// How long a proposal of the leader itself may take.
const PROPOSE_DEADLINE_MS: u64 = 2_000;

/// The leader's state between rounds.
#[derive(Default)]
struct Rounds {
    /// When the leader appended its last mark.
    marked: Option<Instant>,
    /// The mark for which differing members were announced.
    told: Option<Revision>,
    /// The mark at which there was no majority.
    disputed: Option<Revision>,
}

impl NodeCore {
    /// Decides what is due after each report and each interval, while this node leads.
    pub(crate) async fn keep_agreement(self: Arc<Self>) {
        let rounds = async {
            let mut rounds = Rounds::default();
            let mut applied = self.state.watch_applied();
            loop {
                tokio::select! {
                    biased;
                    () = self.judge.notified() => {}
                    () = self.mark_due(&rounds, &mut applied) => {}
                }
                if self.leads() {
                    self.settle_all(&mut rounds).await;
                } else {
                    self.clear_disk_limit();
                    self.counters.hash_disputed.store(0, Relaxed);
                    rounds = Rounds::default();
                }
            }
        };
        self.token().run_until_cancelled(rounds).await;
    }

    /// Waits until the next mark is due. The first mark of a leader is due with the first report.
    async fn mark_due(&self, rounds: &Rounds, applied: &mut watch::Receiver<Revision>) {
        let Some(marked) = rounds.marked else {
            return std::future::pending().await;
        };
        tokio::time::sleep_until(marked + INTERVAL).await;
        let mark = self.state.last_mark().map_or(Revision(0), |mark| mark.at);
        if applied.wait_for(|revision| *revision > mark).await.is_err() {
            std::future::pending::<()>().await; // The state is gone, and so is this node.
        }
    }

    async fn settle_all(self: &Arc<Self>, rounds: &mut Rounds) {
        let voters = self.voters();
        let reports = self.reports.fresh();
        self.judge_disk_space(&voters, &reports);
        let level = self.feature_level();
        if let Some(next) = self.next_feature_level(&reports).await {
            tracing::info!(from = level, to = next, "raising the feature level");
            return self.maintain(self.raise_to(next, &reports)).await;
        }
        if level >= replica_hash::FEATURE_LEVEL && voters.len() > 1 {
            self.settle_hash(rounds, &voters, &reports).await;
        } else {
            self.counters.hash_disputed.store(0, Relaxed);
            *rounds = Rounds::default();
        }
    }

    async fn settle_hash(
        self: &Arc<Self>,
        rounds: &mut Rounds,
        voters: &BTreeSet<u64>,
        reports: &BTreeMap<u64, Report>,
    ) {
        let mark = self.state.last_mark();
        let mut agreed = None;
        let mut hurry = false;
        if let Some(own) = mark {
            let marked = |report: &Report| report.mark.filter(|mark| mark.at == own.at).map(|mark| mark.hash);
            let had = reports.iter().map(|(node, report)| (*node, marked(report)));
            let judged = judge(voters, &had.collect());
            agreed = judged.agreed.map(|hash| Mark { at: own.at, hash });
            if let Some(agreed) = agreed.filter(|agreed| agreed.hash != own.hash) {
                self.state.stop_odd(own, agreed.hash);
            }
            if !judged.odd.is_empty() && rounds.told != Some(own.at) {
                rounds.told = Some(own.at);
                hurry = true;
                self.counters
                    .hash_odd_members
                    .fetch_add(judged.odd.len() as u64, Relaxed);
                tracing::error!(
                    revision = %own.at, odd = ?judged.odd,
                    "some members have diverged from the majority and will shut down; replace them"
                );
            }
            self.counters
                .hash_disputed
                .store(u64::from(judged.disputed), Relaxed);
            if judged.disputed && rounds.disputed != Some(own.at) {
                rounds.disputed = Some(own.at);
                tracing::error!(
                    revision = %own.at,
                    "the members hold different data, and no majority agrees on one version; compare their \
                     data with `onward verify` and restore the correct version"
                );
            }
        }
        let news = mark.is_none_or(|mark| self.state.applied() > mark.at);
        let due = rounds.marked.is_none_or(|at| at.elapsed() >= INTERVAL);
        if hurry || (news && due) {
            rounds.marked = Some(Instant::now());
            self.command(system::Command::MarkState { agreed }).await;
        }
    }

    /// Proposes a command of the leader itself; its effect shows in the next round.
    pub(crate) async fn command(self: &Arc<Self>, command: system::Command) {
        self.maintain(Command::System(command)).await;
    }

    async fn maintain(self: &Arc<Self>, command: Command) {
        let proposal = Proposal::new(Actor::new("raft:agreement"), command);
        if let Err(error) = self.propose_timed(proposal, PROPOSE_DEADLINE_MS).await {
            tracing::debug!(%error, "a cluster maintenance write by the leader did not complete");
        }
    }
}

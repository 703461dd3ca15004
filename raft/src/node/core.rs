//! The state shared by all parts of a running node.

use crate::consensus::cluster_clock::ClusterClock;
use crate::consensus::last_contact::LastContact;
use crate::consensus::read_rounds::Rounds;
use crate::consensus::vote_guard::VoteGuard;
use crate::counters::Counters;
use crate::integrity::generation::{DirectoryCheck, Generations};
use crate::integrity::log_loss::{DirectoryIds, LogLoss};
use crate::integrity::state_quorum::StateQuorum;
use crate::log::LogStore;
use crate::membership::FileStoreSlot;
use crate::membership::markers::OwnMembership;
use crate::node::config::{InitialMember, Limits, SnapshotPolicy, Timings};
use crate::node::disk_space::DiskSpace;
use crate::node::identity::Identity;
use crate::node::reports::Reports;
use crate::peer::Peers;
use crate::platform::fault::die;
use crate::platform::runtime::{Tasks, watch};
use crate::platform::tls::TakesPlain;
use crate::state::{State, StateStore};
use crate::types::{PeerNode, TypeConfig};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::raft::AppendEntriesRequest;
use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateStore>;

/// The leader, as far as this node knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: Option<(u64, PeerNode)>,
}

/// Reads that wait for an earlier state.
#[derive(Default)]
pub(crate) struct PastQueue {
    /// Earlier states are put together one at a time.
    pub(crate) making: Arc<tokio::sync::Mutex<()>>,
    pub(crate) waiting: AtomicUsize,
}

/// One running node.
pub(crate) struct NodeCore {
    parts: Parts,
    pub(crate) rounds: Rounds,
    pub(crate) reports: Reports,
    pub(crate) state_quorum: StateQuorum,
    pub(crate) last_contact: LastContact,
    pub(crate) disk_space: DiskSpace,
    pub(crate) file_store: FileStoreSlot,
    /// Notified when the leader has something to decide for all members.
    pub(crate) judge: Notify,
    pub(crate) queue: PastQueue,
    /// Whether the data directory is known to be the newest that this node had.
    pub(crate) directory_check: watch::Sender<DirectoryCheck>,
    /// Held while this leader changes the membership, one step at a time.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// Cancelled first when the node shuts down: nothing new begins.
    pub(crate) closing: CancellationToken,
    leadership: watch::Sender<Leadership>,
    pub(crate) started: Instant,
    /// When a leader was last heard, in ms since `started`.
    heard_ms: AtomicU64,
}

/// The parts that a node is built from.
pub(crate) struct Parts {
    pub(crate) identity: Identity,
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) log: LogStore,
    pub(crate) peers: Arc<Peers>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) clock: ClusterClock,
    pub(crate) timings: Timings,
    pub(crate) snapshots: SnapshotPolicy,
    pub(crate) limits: Limits,
    pub(crate) log_loss: LogLoss,
    pub(crate) standing: OwnMembership,
    /// The initial members, if this node is one of them.
    pub(crate) initial_members: Vec<InitialMember>,
    pub(crate) vote_guard: VoteGuard,
    pub(crate) generations: Generations,
    /// Whether members without TLS are accepted; `None` where nobody has any.
    pub(crate) takes_plain: Option<TakesPlain>,
}

impl Deref for NodeCore {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.parts
    }
}

impl NodeCore {
    pub(crate) fn new(mut parts: Parts) -> Arc<Self> {
        let me = parts.identity.node;
        if parts.standing.joins() || !parts.initial_members.iter().any(|member| member.id == me) {
            parts.initial_members.clear();
        }
        Arc::new(NodeCore {
            parts,
            rounds: Rounds::default(),
            reports: Reports::default(),
            state_quorum: StateQuorum::default(),
            last_contact: LastContact::default(),
            disk_space: DiskSpace::default(),
            file_store: FileStoreSlot::default(),
            judge: Notify::new(),
            queue: PastQueue::default(),
            directory_check: watch::Sender::default(),
            changing: tokio::sync::Mutex::default(),
            closing: CancellationToken::new(),
            leadership: watch::Sender::default(),
            started: Instant::now(),
            heard_ms: AtomicU64::new(0),
        })
    }

    pub(crate) fn id(&self) -> u64 {
        self.identity.node.0
    }

    pub(crate) fn cluster_id(&self) -> Uuid {
        self.identity.cluster_id
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn state(&self) -> &Arc<State> {
        &self.state
    }

    pub(crate) fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    pub(crate) fn token(&self) -> &CancellationToken {
        &self.peers.token
    }

    pub(crate) fn tasks(&self) -> &Tasks {
        &self.peers.tasks
    }

    pub(crate) fn leader(&self) -> Option<(u64, PeerNode)> {
        self.leadership.borrow().leader.clone()
    }

    /// The term that this node knows of.
    pub(crate) fn term(&self) -> u64 {
        self.leadership.borrow().term
    }

    /// Watches who leads.
    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    pub(crate) fn leads(&self) -> bool {
        let leadership = self.leadership.borrow();
        leadership.leader.as_ref().is_some_and(|(id, _)| *id == self.id())
    }

    /// Notes an append request from `node`: a sign of life, if that node leads.
    pub(crate) fn hear(&self, node: u64, request: &AppendEntriesRequest<TypeConfig>) {
        self.log_loss.learn(&request.vote, request.leader_commit.as_ref());
        self.settle();
        let leadership = self.leadership.borrow();
        if leadership.leader.as_ref().is_some_and(|(id, _)| *id == node) {
            let since = self.started.elapsed().as_millis() as u64;
            self.heard_ms.store(since, Relaxed);
        }
    }

    /// Lets the node vote and stand for election once it has caught up.
    pub(crate) fn settle(&self) {
        if !self.log_loss.is_ruled_out() {
            self.log_loss.rule_out(self.state.applied());
            self.let_stand();
        }
    }

    /// Whether the node may stand for election. It may not while it lacks, or may lack, entries that it acknowledged,
    /// while the lease of a leader may hold, or while it shuts down.
    pub(crate) fn may_stand(&self) -> bool {
        self.is_directory_checked()
            && self.log_loss.is_ruled_out()
            && !self.vote_guard.holds(Instant::now())
            && !self.closing.is_cancelled()
    }

    pub(crate) fn let_stand(&self) {
        self.raft.runtime_config().elect(self.may_stand());
    }

    /// Lets the node stand for election once the lease of an earlier leader is over.
    pub(crate) async fn keep_vote_guard(self: Arc<Self>) {
        let over = self.token().run_until_cancelled(self.vote_guard.is_over());
        if over.await.flatten().is_some() {
            self.let_stand();
        }
    }

    /// Notes that all initial members began without a log, if the id of this node's directory is among those that said
    /// so.
    pub(crate) fn note_bootstrap(&self, directory_ids: &DirectoryIds) -> io::Result<bool> {
        let founded = self.log_loss.note_bootstrap(self.identity.node, directory_ids)?;
        self.let_stand();
        Ok(founded)
    }

    /// How long ago this node heard from a leader, in ms; 0 on the leader.
    pub(crate) fn age_ms(&self) -> u64 {
        if self.leads() {
            return 0;
        }
        let now = self.started.elapsed().as_millis() as u64;
        now.saturating_sub(self.heard_ms.load(Relaxed))
    }

    /// Publishes who leads, until the node stops.
    pub(crate) async fn follow_leadership(self: Arc<Self>) {
        let mut metrics = self.raft.server_metrics();
        loop {
            let now = {
                let metrics = metrics.borrow_watched();
                self.last_contact.note(&metrics);
                self.peers.lazy_replication.know(
                    match &metrics.membership_config.membership().get_joint_config()[..] {
                        [voters] => voters.clone(),
                        _ => BTreeSet::new(),
                    },
                );
                let leader = metrics.current_leader.and_then(|id| {
                    let node = metrics.membership_config.get_node(&id)?;
                    Some((id, node.clone()))
                });
                Leadership {
                    term: metrics.vote.leader_id.term,
                    leader,
                }
            };
            let before = self.leadership.borrow().clone();
            if now != before {
                if now.leader.as_ref().map(|leader| leader.0) != before.leader.as_ref().map(|leader| leader.0)
                {
                    let leader = now.leader.as_ref().map(|leader| leader.0);
                    tracing::info!(node = self.id(), term = now.term, ?leader, "leader changed");
                    if leader.is_some() {
                        self.counters.leader_changes.fetch_add(1, Relaxed);
                    }
                    if leader == Some(self.id()) {
                        self.counters.elections_won.fetch_add(1, Relaxed);
                    }
                }
                self.leadership.send_replace(now);
            }
            match self.token().run_until_cancelled(metrics.changed()).await {
                Some(Ok(())) => {}
                Some(Err(_)) => return self.stop_with_raft().await,
                None => return,
            }
        }
    }

    /// A node whose consensus failed must not go on answering.
    async fn stop_with_raft(&self) {
        match self.raft.is_initialized().await {
            Ok(_) | Err(Fatal::Stopped) => {}
            Err(fatal) => die("consensus", fatal),
        }
    }
}

//! The status that a node reports about itself and the cluster.

use crate::membership::standby::Roles;
use crate::node::core::NodeCore;
use crate::node::disk_space::{Measured, Stage};
use crate::node::{alarms, metrics};
use crate::types::{PeerNode, StoredMembership, TypeConfig, revision_of};
use onward_node::alarms::ServerAlarm;
use onward_node::membership::{Activation, Change, ChangeError, Changed, JoinStep, UnderWay};
use onward_node::{BoxFuture, Cluster, ClusterStatus, Disk, Member, Metric, Role, StoreUsage};
use onward_statemachine::{Millis, NodeId, Revision, history, retention, standby, system, upgrades};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

/// The cluster as one node sees it.
pub(crate) struct NodeCluster(Arc<NodeCore>, Mutex<Option<Arc<Recorded>>>);

/// What a status needs from the state. Every applier pass requests a status, so this is read once per revision.
pub(crate) struct Recorded {
    applied: Revision,
    membership: Option<Arc<StoredMembership>>,
    standby: standby::Standby,
    log_time: Millis,
    feature_level: u32,
    oldest: Revision,
    journal_bytes: Option<u64>,
    pub(super) retention: retention::Retention,
    pub(super) upgrade: Option<upgrades::Upgrade>,
    pub(super) feature_level_hold: Option<u32>,
}

impl NodeCluster {
    pub(crate) fn new(core: Arc<NodeCore>) -> Self {
        NodeCluster(core, Mutex::default())
    }

    fn recorded(&self) -> Arc<Recorded> {
        let NodeCluster(core, last) = self;
        let last = || last.lock().unwrap_or_else(PoisonError::into_inner);
        // Read before the rest, which is then at least as new.
        let applied = core.state.applied();
        if let Some(current) = last().clone().filter(|it| it.applied == applied) {
            return current;
        }
        let membership = core.state.membership().ok().map(Arc::new);
        let feature_level_hold = core.feature_level_hold();
        let recorded = Arc::new(core.state.read(|view| {
            Ok(Recorded {
                applied,
                membership,
                standby: standby::get(view)?,
                log_time: system::clock(view)?.now,
                feature_level: system::gate(view)?.feature_level,
                oldest: history::oldest(view)?,
                journal_bytes: retention::size(view)?.map(|size| size.kept()),
                retention: retention::settings(view)?,
                upgrade: upgrades::get(view)?,
                feature_level_hold,
            })
        }));
        *last() = Some(Arc::clone(&recorded));
        recorded
    }
}

impl Cluster for NodeCluster {
    fn status(&self) -> ClusterStatus {
        let core = &self.0;
        let recorded = self.recorded();
        let metrics = core.raft.metrics();
        let mut metrics = metrics.borrow_watched().clone();
        if let Some(known) = &recorded.membership
            && known.log_id() > metrics.membership_config.log_id()
        {
            metrics.membership_config = Arc::clone(known);
        }
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let role = match metrics.state {
            ServerState::Leader => Role::Leader,
            ServerState::Candidate => Role::Candidate,
            ServerState::Learner => Role::Learner,
            ServerState::Follower | ServerState::Shutdown => Role::Follower,
        };
        let roles = Roles::of(membership, &recorded.standby);
        let (observers, members) = members(core, &metrics, &voters)
            .into_iter()
            .partition(|member| roles.observers.contains(&member.id.0));
        let mut status = ClusterStatus {
            alarms: Vec::new(),
            notes: Vec::new(),
            agreed: Revision(core.counters.hash_agreed_revision.load(Relaxed)),
            cluster_id: core.cluster_id(),
            node: core.identity.node,
            role,
            leader: core.leader().map(|(id, _)| NodeId(id)),
            term: metrics.current_term,
            last_log: Revision(metrics.last_log_index.unwrap_or(0)),
            committed: revision_of(metrics.cluster_committed.max(metrics.local_committed).as_ref()),
            applied: recorded.applied,
            snapshot: revision_of(metrics.snapshot.as_ref()),
            first_log: Revision(core.log.first_index()),
            log_time: recorded.log_time,
            oldest: recorded.oldest,
            journal_bytes: recorded.journal_bytes,
            members,
            observers,
            healthy: is_healthy(core, &metrics),
            under_way: under_way(core, &metrics, &roles),
            feature_level: recorded.feature_level,
            feature_level_max: system::supported_level(),
        };
        status.alarms = alarms::of(core, &status, &recorded);
        status.notes = alarms::notes(core, &status, &recorded);
        status
    }

    fn change(&self, change: Change, deadline_ms: u64) -> BoxFuture<'_, Result<Changed, ChangeError>> {
        Box::pin(self.0.make_change(change, deadline_ms))
    }

    fn damage_alarm(&self) -> Option<ServerAlarm> {
        self.0.damage_alarm()
    }

    fn store_usage(&self) -> Option<StoreUsage> {
        self.0.state.disk_usage().ok()
    }

    fn is_observer(&self) -> bool {
        self.0.is_observer()
    }

    fn activate(&self, activation: Activation, deadline_ms: u64) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(self.0.activate(activation, deadline_ms))
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics::of(&self.0, &self.status())
    }
}

impl NodeCore {
    pub(crate) fn has_leader(&self) -> bool {
        let metrics = self.raft.metrics().borrow_watched().clone();
        is_healthy(self, &metrics)
    }

    /// See [`Reader::cut_off_ms`](onward_node::Reader::cut_off_ms).
    pub(crate) fn cut_off_ms(&self) -> u64 {
        if !self.leads() {
            return self.age_ms();
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics
            .membership_config
            .membership()
            .voter_ids()
            .all(|id| id == self.id())
        {
            return 0;
        }
        let acked = metrics
            .last_quorum_acked
            .map(|acked| acked.into_inner().elapsed());
        acked.unwrap_or_else(|| self.started.elapsed()).as_millis() as u64
    }
}

/// See [`ClusterStatus::healthy`].
fn is_healthy(core: &NodeCore, metrics: &RaftMetrics<TypeConfig>) -> bool {
    if metrics.state != ServerState::Leader {
        return core.leader().is_some() && core.age_ms() < core.timings.election_max_ms * 2;
    }
    let acked = metrics
        .last_quorum_acked
        .map(|acked| acked.into_inner().elapsed());
    let mut voters = metrics.membership_config.membership().voter_ids();
    voters.all(|id| id == core.id()) || acked.is_some_and(|age| age < core.timings.lease() * 2)
}

/// All members as far as this node knows. Only the leader knows how far the others are.
fn members(core: &NodeCore, metrics: &RaftMetrics<TypeConfig>, voters: &BTreeSet<u64>) -> Vec<Member> {
    let reports = core.reports.fresh();
    let leads = metrics.state == ServerState::Leader;
    let member = |(id, node): (&u64, &PeerNode)| {
        let myself = *id == core.id();
        let report = reports.get(id);
        let heard = metrics.heartbeat.as_ref().and_then(|known| *known.get(id)?);
        let silent = heard.map(|heard| heard.into_inner().elapsed());
        // A leader expects to hear from each member, except for a reserved place.
        let last_contact = leads && !node.http.is_empty();
        let silent = silent
            .or_else(|| last_contact.then(|| core.last_contact.for_how_long(metrics.current_term, *id)));
        Member {
            id: NodeId(*id),
            peer_address: node.peer.clone(),
            http_url: http_url(core, node),
            voter: voters.contains(id),
            matched: if myself {
                metrics.last_log_index.map(Revision)
            } else {
                matched(metrics, *id)
            },
            last_contact_ms: if myself {
                Some(0)
            } else {
                silent.map(|silent| silent.as_millis() as u64)
            },
            disk: report.and_then(|report| report.disk_space).map(disk),
            feature_level_max: report.map(|report| report.feature_level_max),
        }
    };
    metrics
        .membership_config
        .membership()
        .nodes()
        .map(member)
        .collect()
}

/// Where a member has its API. Members that require TLS of each other speak HTTPS, whatever they said when they joined.
fn http_url(core: &NodeCore, node: &PeerNode) -> String {
    let requires_tls = core
        .takes_plain
        .as_ref()
        .is_some_and(|takes_plain| !takes_plain());
    match node.http.strip_prefix("http://") {
        Some(rest) if requires_tls => format!("https://{rest}"),
        _ => node.http.clone(),
    }
}

/// How much of this leader's log a member is known to have; `None` if it has not answered yet.
fn matched(metrics: &RaftMetrics<TypeConfig>, id: u64) -> Option<Revision> {
    let known = metrics.replication.as_ref()?.get(&id)?;
    known.as_ref().map(|matched| Revision(matched.index))
}

fn disk(measured: Measured) -> Disk {
    let Measured {
        free_bytes,
        total_bytes,
        reserve_bytes,
        stage,
    } = measured;
    Disk {
        free_bytes,
        total_bytes,
        reserve_bytes,
        nearly_full: stage > Stage::Enough,
    }
}

/// The change of the membership that is under way, as far as this node knows.
fn under_way(core: &NodeCore, metrics: &RaftMetrics<TypeConfig>, roles: &Roles) -> Option<UnderWay> {
    let membership = metrics.membership_config.membership();
    let ids = |voters: &BTreeSet<u64>| voters.iter().copied().map(NodeId).collect();
    if let Some((from, to)) = &roles.switch {
        return Some(UnderWay::Voting {
            from: ids(from),
            to: ids(to),
        });
    }
    if let [from, .., to] = membership.get_joint_config().as_slice() {
        return Some(UnderWay::Voting {
            from: ids(from),
            to: ids(to),
        });
    }
    let id = membership
        .non_write_voter_ids()
        .filter(|id| !roles.observers.contains(id))
        .min()?;
    let awaited = membership.get_node(&id).is_some_and(|node| node.http.is_empty());
    let step = match core.peers.transfer_to(id) {
        _ if awaited => JoinStep::Awaited,
        Some((sent_bytes, total_bytes)) => JoinStep::Snapshot {
            sent_bytes,
            total_bytes,
        },
        None => {
            let last = metrics.last_log_index.unwrap_or(0);
            JoinStep::CatchingUp {
                lag: matched(metrics, id).map(|matched| last.saturating_sub(matched.0)),
            }
        }
    };
    Some(UnderWay::Joining { id: NodeId(id), step })
}

//! The metrics of a node for `/metrics`. All are there from the start, at 0 where nothing has happened, so that a
//! dashboard finds them. Those about other members are there while this node leads.

use crate::node::core::NodeCore;
use crate::node::disk_space::Stage;
use onward_node::{ClusterStatus, Metric, Reading, Role};
use std::sync::atomic::Ordering::Relaxed;

/// All metrics, those of one name together.
pub(crate) fn of(core: &NodeCore, status: &ClusterStatus) -> Vec<Metric> {
    let mut all = counted(core);
    all.extend(standing(core, status));
    all.extend(timed(core));
    all.extend(peers(status));
    all
}

fn counted(core: &NodeCore) -> Vec<Metric> {
    let counters = &core.counters;
    let rows = [
        (
            "onward_raft_log_syncs_total",
            "Syncs of the log.",
            &counters.log_syncs,
        ),
        (
            "onward_raft_log_synced_entries_total",
            "Entries made durable; by the syncs: entries a sync.",
            &counters.log_synced_entries,
        ),
        (
            "onward_raft_log_synced_bytes_total",
            "Bytes of entries made durable; by the syncs: bytes a sync.",
            &counters.log_synced_bytes,
        ),
        (
            "onward_raft_applied_entries_total",
            "Entries applied.",
            &counters.applied_entries,
        ),
        (
            "onward_raft_apply_batches_total",
            "Write batches of applied entries.",
            &counters.apply_batches,
        ),
        (
            "onward_raft_snapshots_built_total",
            "Snapshots built.",
            &counters.snapshots_built,
        ),
        (
            "onward_raft_snapshots_sent_total",
            "Snapshots sent to peers.",
            &counters.snapshots_sent,
        ),
        (
            "onward_raft_snapshots_installed_total",
            "Snapshots installed.",
            &counters.snapshots_installed,
        ),
        (
            "onward_raft_backups_streamed_total",
            "Backups that this node streamed to their end, asked for or on schedule.",
            &counters.backups_streamed,
        ),
        (
            "onward_raft_proposals_total",
            "Proposals made on this node.",
            &counters.proposals,
        ),
        (
            "onward_raft_proposals_overloaded_total",
            "Proposals turned away.",
            &counters.proposals_overloaded,
        ),
        (
            "onward_raft_proposals_without_room_total",
            "Proposals refused because the disk is nearly full.",
            &counters.proposals_without_room,
        ),
        (
            "onward_raft_proposals_forwarded_total",
            "Proposals sent to the leader.",
            &counters.proposals_forwarded,
        ),
        (
            "onward_raft_proposals_for_peers_total",
            "Proposals taken from peers.",
            &counters.proposals_served_for_peers,
        ),
        (
            "onward_raft_read_rounds_total",
            "Rounds of reads asked of the leader.",
            &counters.read_rounds,
        ),
        (
            "onward_raft_reads_overloaded_total",
            "Reads turned away.",
            &counters.reads_overloaded,
        ),
        (
            "onward_raft_vouching_rounds_total",
            "Questions to other members what their state was, so that an answer of this node can be vouched for.",
            &counters.vouching_rounds,
        ),
        (
            "onward_raft_leader_changes_total",
            "Leaders seen.",
            &counters.leader_changes,
        ),
        (
            "onward_raft_elections_total",
            "Elections that this node stood in.",
            counters.elections(),
        ),
        (
            "onward_raft_elections_won_total",
            "Times that this node became the leader.",
            &counters.elections_won,
        ),
        (
            "onward_raft_state_hash_checks_total",
            "Marks at which this node had the state of the majority.",
            &counters.hash_checks,
        ),
        (
            "onward_raft_state_hash_odd_members_total",
            "Members that this node, as the leader, found with another state than the majority's.",
            &counters.hash_odd_members,
        ),
        (
            "onward_raft_peer_connections_total",
            "Connections opened to peers.",
            &counters.peer_connections,
        ),
        (
            "onward_raft_peer_refusals_total",
            "Peer connections refused.",
            &counters.peer_refusals,
        ),
    ];
    rows.into_iter()
        .map(|(name, help, counter)| Metric::new(name, help, Reading::Counter(counter.load(Relaxed))))
        .collect()
}

/// Gauges.
fn standing(core: &NodeCore, status: &ClusterStatus) -> Vec<Metric> {
    let counters = &core.counters;
    let disk_space = core.disk_space.own();
    let rows = [
        (
            "onward_raft_proposals_in_flight",
            "Proposals under way.",
            counters.proposals_in_flight.load(Relaxed) as u64,
        ),
        (
            "onward_raft_submissions_in_flight",
            "Proposals in this node's log, its own and its peers', that wait to be applied.",
            counters.submissions_in_flight.load(Relaxed) as u64,
        ),
        (
            "onward_raft_in_flight_bytes",
            "Bytes of commands that wait to be applied, or to be answered by the leader.",
            counters.bytes_in_flight.load(Relaxed) as u64,
        ),
        ("onward_raft_term", "The term.", status.term),
        (
            "onward_raft_is_leader",
            "1 on the leader.",
            u64::from(status.role == Role::Leader),
        ),
        (
            "onward_raft_healthy",
            "1 where a majority is in touch.",
            u64::from(status.healthy),
        ),
        (
            "onward_raft_last_log_revision",
            "The last entry of the log.",
            status.last_log.0,
        ),
        (
            "onward_raft_committed_revision",
            "The last committed entry.",
            status.committed.0,
        ),
        (
            "onward_raft_applied_revision",
            "The last applied entry.",
            status.applied.0,
        ),
        (
            "onward_raft_snapshot_revision",
            "The last entry of the newest snapshot.",
            status.snapshot.0,
        ),
        (
            "onward_raft_snapshot_bytes",
            "The size of the newest snapshot.",
            core.state.snapshot_bytes(),
        ),
        (
            "onward_raft_first_log_revision",
            "The first entry still in the log.",
            status.first_log.0,
        ),
        (
            "onward_raft_leader_age_ms",
            "How long ago a leader was heard.",
            core.age_ms(),
        ),
        (
            "onward_raft_disk_free_bytes",
            "What is free on the disk of this node's data.",
            disk_space.map_or(0, |disk_space| disk_space.free_bytes),
        ),
        (
            "onward_raft_disk_total_bytes",
            "The size of that disk; 0 where it cannot be measured.",
            disk_space.map_or(0, |disk_space| disk_space.total_bytes),
        ),
        (
            "onward_raft_disk_reserve_bytes",
            "What is kept free: with less, writes that add are refused.",
            disk_space.map_or(0, |disk_space| disk_space.reserve_bytes),
        ),
        (
            "onward_raft_disk_nearly_full",
            "1 where less than the reserve is free.",
            u64::from(disk_space.is_some_and(|disk_space| disk_space.stage > Stage::Enough)),
        ),
        (
            "onward_raft_writes_refused",
            "1 on a leader that refuses writes for lack of room on the disks.",
            u64::from(core.disk_space.shortage().is_some()),
        ),
        (
            "onward_raft_state_hash_agreed_revision",
            "The last mark at which this node had the state of the majority.",
            counters.hash_agreed_revision.load(Relaxed),
        ),
        (
            "onward_raft_state_hash_disputed",
            "1 on a leader whose members hold different states without a majority for one.",
            counters.hash_disputed.load(Relaxed),
        ),
        (
            "onward_raft_feature_level",
            "The feature level that is in force.",
            u64::from(status.feature_level),
        ),
        (
            "onward_raft_feature_level_max",
            "The highest feature level that this node's release knows.",
            u64::from(status.feature_level_max),
        ),
        (
            "onward_raft_clock_offset_ms",
            "How far this machine's clock is from that of most members, whether ahead or behind.",
            core.clock.offset_ms().unsigned_abs(),
        ),
    ];
    rows.into_iter()
        .map(|(name, help, value)| Metric::new(name, help, Reading::Gauge(value)))
        .collect()
}

fn timed(core: &NodeCore) -> Vec<Metric> {
    let counters = &core.counters;
    let steps = counters.steps.all().into_iter().map(|(step, histogram)| {
        Metric::new(
            "onward_raft_write_step_seconds",
            "How long writes take for each step of their way through this node; `reply`, on the leader, until its own caller \
             goes on or the outcome is written to the connection of the node that forwarded it (docs/metrics.md).",
            histogram.times().into(),
        )
        .labelled("step", &step)
    });
    let rows = [
        (
            "onward_raft_proposal_seconds",
            "From a proposal made on this node to its outcome.",
            &counters.proposing,
        ),
        (
            "onward_raft_log_sync_seconds",
            "One write and sync of the log each.",
            &counters.log_sync,
        ),
        (
            "onward_raft_apply_batch_seconds",
            "One batch of applied entries each.",
            &counters.apply_batch,
        ),
        (
            "onward_raft_snapshot_build_seconds",
            "One snapshot each.",
            &counters.snapshot_build,
        ),
    ];
    let rows = rows.map(|(name, help, histogram)| Metric::new(name, help, histogram.times().into()));
    steps.chain(rows).collect()
}

/// The leader's metrics about the members.
fn peers(status: &ClusterStatus) -> Vec<Metric> {
    let lag = status.members.iter().filter_map(|member| {
        let matched = member.matched?;
        let lag = Metric::new(
            "onward_raft_peer_lag_entries",
            "Entries that a member lacks, once it has answered this leader.",
            Reading::Gauge(status.last_log.0.saturating_sub(matched.0)),
        );
        Some(lag.labelled("node", &member.id))
    });
    let contact = status.members.iter().filter_map(|member| {
        let contact = Metric::new(
            "onward_raft_peer_last_contact_ms",
            "How long ago a member last answered the leader; where it never has, how long the leader has waited for it.",
            Reading::Gauge(member.last_contact_ms?),
        );
        Some(contact.labelled("node", &member.id))
    });
    lag.chain(contact).collect()
}

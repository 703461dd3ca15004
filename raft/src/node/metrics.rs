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
            "Number of times the Raft log was synced to disk.",
            &counters.log_syncs,
        ),
        (
            "onward_raft_log_synced_entries_total",
            "Raft log entries synced to disk. Divide by `onward_raft_log_syncs_total` for entries per sync.",
            &counters.log_synced_entries,
        ),
        (
            "onward_raft_log_synced_bytes_total",
            "Bytes of Raft log entries synced to disk. Divide by `onward_raft_log_syncs_total` for bytes \
             per sync.",
            &counters.log_synced_bytes,
        ),
        (
            "onward_raft_applied_entries_total",
            "Raft log entries applied on this node.",
            &counters.applied_entries,
        ),
        (
            "onward_raft_apply_batches_total",
            "Batches of Raft log entries applied on this node.",
            &counters.apply_batches,
        ),
        (
            "onward_raft_snapshots_built_total",
            "Snapshots built by this node.",
            &counters.snapshots_built,
        ),
        (
            "onward_raft_snapshots_sent_total",
            "Snapshots sent to other members.",
            &counters.snapshots_sent,
        ),
        (
            "onward_raft_snapshots_installed_total",
            "Snapshots received from the leader and installed.",
            &counters.snapshots_installed,
        ),
        (
            "onward_raft_backups_streamed_total",
            "Manual and scheduled backups that this node finished streaming.",
            &counters.backups_streamed,
        ),
        (
            "onward_raft_proposals_total",
            "Writes (Raft proposals) submitted to this node.",
            &counters.proposals,
        ),
        (
            "onward_raft_proposals_overloaded_total",
            "Writes rejected because too many were in flight.",
            &counters.proposals_overloaded,
        ),
        (
            "onward_raft_proposals_without_room_total",
            "Writes rejected because a disk was nearly full.",
            &counters.proposals_without_room,
        ),
        (
            "onward_raft_proposals_forwarded_total",
            "Writes that this node forwarded to the leader.",
            &counters.proposals_forwarded,
        ),
        (
            "onward_raft_proposals_for_peers_total",
            "Writes that other members forwarded to this node.",
            &counters.proposals_served_for_peers,
        ),
        (
            "onward_raft_read_rounds_total",
            "Requests to the leader to confirm a batch of linearizable reads.",
            &counters.read_rounds,
        ),
        (
            "onward_raft_reads_overloaded_total",
            "Reads rejected because too many were waiting.",
            &counters.reads_overloaded,
        ),
        (
            "onward_raft_vouching_rounds_total",
            "Number of times this node asked other members to confirm that its data matches theirs before \
             responding to a client.",
            &counters.vouching_rounds,
        ),
        (
            "onward_raft_leader_changes_total",
            "Leader changes seen by this node.",
            &counters.leader_changes,
        ),
        (
            "onward_raft_elections_total",
            "Elections in which this node was a candidate.",
            counters.elections(),
        ),
        (
            "onward_raft_elections_won_total",
            "Elections won by this node.",
            &counters.elections_won,
        ),
        (
            "onward_raft_state_hash_checks_total",
            "State hash checks in which this node matched the majority.",
            &counters.hash_checks,
        ),
        (
            "onward_raft_state_hash_odd_members_total",
            "Members whose state diverged from the majority, as detected by this node while it was the \
             leader.",
            &counters.hash_odd_members,
        ),
        (
            "onward_raft_state_scans_total",
            "Completed background scans of this node's database for damaged rows.",
            &counters.state_scans,
        ),
        (
            "onward_raft_peer_connections_total",
            "Connections opened to other members.",
            &counters.peer_connections,
        ),
        (
            "onward_raft_peer_refusals_total",
            "Peer connections refused, for example because the peer belongs to another cluster or was \
             replaced.",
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
            "Writes in flight on this node.",
            counters.proposals_in_flight.load(Relaxed) as u64,
        ),
        (
            "onward_raft_submissions_in_flight",
            "Writes in this node's Raft log that are waiting to be applied, including writes forwarded by \
             other members.",
            counters.submissions_in_flight.load(Relaxed) as u64,
        ),
        (
            "onward_raft_in_flight_bytes",
            "Total size of the writes that are waiting to be applied or for a response from the leader, in \
             bytes.",
            counters.bytes_in_flight.load(Relaxed) as u64,
        ),
        ("onward_raft_term", "Current Raft term.", status.term),
        (
            "onward_raft_is_leader",
            "1 if this node is the leader, otherwise 0.",
            u64::from(status.role == Role::Leader),
        ),
        (
            "onward_raft_healthy",
            "1 if this node is in contact with a quorum, otherwise 0.",
            u64::from(status.healthy),
        ),
        (
            "onward_raft_last_log_revision",
            "Revision of the last entry in the Raft log.",
            status.last_log.0,
        ),
        (
            "onward_raft_committed_revision",
            "Revision of the last committed entry.",
            status.committed.0,
        ),
        (
            "onward_raft_applied_revision",
            "Revision of the last entry applied on this node.",
            status.applied.0,
        ),
        (
            "onward_raft_snapshot_revision",
            "Revision of the latest snapshot.",
            status.snapshot.0,
        ),
        (
            "onward_raft_snapshot_bytes",
            "Size of the latest snapshot, in bytes.",
            core.state.snapshot_bytes(),
        ),
        (
            "onward_raft_first_log_revision",
            "Revision of the oldest entry retained in the Raft log.",
            status.first_log.0,
        ),
        (
            "onward_raft_leader_age_ms",
            "Time since this node last heard from a leader, in milliseconds.",
            core.age_ms(),
        ),
        (
            "onward_raft_disk_free_bytes",
            "Free space on the disk that holds `data_dir`, in bytes.",
            disk_space.map_or(0, |disk_space| disk_space.free_bytes),
        ),
        (
            "onward_raft_disk_total_bytes",
            "Size of the disk that holds `data_dir`, in bytes; 0 if unknown.",
            disk_space.map_or(0, |disk_space| disk_space.total_bytes),
        ),
        (
            "onward_raft_disk_reserve_bytes",
            "Reserved disk space, in bytes. If less is free, writes that add data are rejected.",
            disk_space.map_or(0, |disk_space| disk_space.reserve_bytes),
        ),
        (
            "onward_raft_disk_nearly_full",
            "1 if free disk space is below the reserve, otherwise 0.",
            u64::from(disk_space.is_some_and(|disk_space| disk_space.stage > Stage::Enough)),
        ),
        (
            "onward_raft_writes_refused",
            "1 if this node is the leader and is rejecting writes because disk space is low, otherwise 0.",
            u64::from(core.disk_space.shortage().is_some()),
        ),
        (
            "onward_raft_state_hash_agreed_revision",
            "Latest revision at which this node's state hash was confirmed to match the majority.",
            counters.hash_agreed_revision.load(Relaxed),
        ),
        (
            "onward_raft_state_hash_disputed",
            "1 on the leader if the members hold different data and no majority agrees on one version, \
             otherwise 0.",
            counters.hash_disputed.load(Relaxed),
        ),
        (
            "onward_raft_state_damaged",
            "1 if the last background scan found damage in this node's database, otherwise 0.",
            u64::from(core.state.damage().is_some()),
        ),
        (
            "onward_raft_feature_level",
            "Current feature level of the cluster.",
            u64::from(status.feature_level),
        ),
        (
            "onward_raft_feature_level_max",
            "Highest feature level that this node's version of Onward supports.",
            u64::from(status.feature_level_max),
        ),
        (
            "onward_raft_clock_offset_ms",
            "Absolute offset of this server's clock from the clocks of the majority of members, in \
             milliseconds.",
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
            "Time that writes spend in each step on this node: `queue` (waiting for the leader's Raft \
             thread), `append` (waiting for the log writer), `sync` (writing and syncing the log), \
             `replicate` (waiting for a quorum; overlaps `append` and `sync`), `apply` (updating the \
             state) and `reply` (returning the result from the leader to the caller or the forwarding \
             node).",
            histogram.times().into(),
        )
        .labelled("step", &step)
    });
    let rows = [
        (
            "onward_raft_proposal_seconds",
            "Latency of writes submitted to this node, from proposal to result.",
            &counters.proposing,
        ),
        (
            "onward_raft_log_sync_seconds",
            "Time to write a batch to the Raft log and sync it to disk.",
            &counters.log_sync,
        ),
        (
            "onward_raft_apply_batch_seconds",
            "Time to apply a batch of Raft log entries.",
            &counters.apply_batch,
        ),
        (
            "onward_raft_snapshot_build_seconds",
            "Time to build a snapshot.",
            &counters.snapshot_build,
        ),
    ];
    let rows = rows.map(|(name, help, histogram)| Metric::new(name, help, histogram.times().into()));
    steps.chain(rows).collect()
}

/// The leader's metrics about the members.
fn peers(status: &ClusterStatus) -> Vec<Metric> {
    let lag = status.servers().filter_map(|member| {
        let matched = member.matched?;
        let lag = Metric::new(
            "onward_raft_peer_lag_entries",
            "Number of log entries by which a member lags behind the leader. Reported by the leader once \
             the member has responded.",
            Reading::Gauge(status.last_log.0.saturating_sub(matched.0)),
        );
        Some(lag.labelled("node", &member.id))
    });
    let contact = status.servers().filter_map(|member| {
        let contact = Metric::new(
            "onward_raft_peer_last_contact_ms",
            "Time since a member last responded to the leader, in milliseconds. If it has never responded, \
             the time that the leader has been waiting. Reported by the leader.",
            Reading::Gauge(member.last_contact_ms?),
        );
        Some(contact.labelled("node", &member.id))
    });
    lag.chain(contact).collect()
}

//! Alarms about consensus.

use super::ObjectKind::Node;
use super::alarms;
use super::description::{about, about_site};
use onward_statemachine::{NodeId, Revision, Span};

alarms! {
    /// Every server has its own view of these, and only the leader's is complete.
    ClusterAlarm as Cluster;

    /// A majority of the members is unreachable, so writes fail.
    NoQuorum { node: NodeId } ("quorum", "members", Critical, "troubleshooting.md#quorum-is-lost") {
        about(Node, node, "no quorum: writes fail until a majority of the members is reachable")
    }

    /// A server does not respond.
    Unresponsive { node: NodeId, seconds: Option<u64> }
    ("unresponsive", "members", Critical, "troubleshooting.md#a-server-is-down") {
        about(Node, node, match seconds {
            Some(seconds) => format!("node {node} has not responded for {seconds} s"),
            None => format!("node {node} is not responding"),
        })
    }

    /// The members have different data, and no majority agrees.
    Diverged {} ("diverged", "members", Critical, "troubleshooting.md#diverged-state") {
        about_site("the members hold different data, and no majority agrees on one version")
    }

    /// A server has less free disk space than its reserve.
    DiskNearlyFull { node: NodeId, free_mib: u64, reserve_mib: u64 }
    ("disk", "members", Critical, "troubleshooting.md#disk-nearly-full") {
        about(Node, node, format!(
            "the disk on node {node} is nearly full ({free_mib} MiB free, {reserve_mib} MiB reserved)"
        ))
    }

    /// The event log has no retention policy, and is larger than a tenth of a server's disk.
    EventLogUnlimited { mib: u64, limit_mib: u64 } ("event_log_size", "members", Warning, "history.md#retention-and-compaction") {
        about_site(format!("the event log has grown to {mib} MiB and has no limit"))
            .command("; delete the oldest events automatically with ", format!("event retention --bytes {limit_mib}MiB"))
    }

    /// Writes are rejected for lack of disk space.
    WritesRejected {} ("writes_rejected", "members", Critical, "troubleshooting.md#disk-nearly-full") {
        about_site("writes are rejected because disk space is low; deletes are still allowed")
    }

    /// A server's clock differs from the others.
    ClockSkew { node: NodeId, offset_ms: i64 } ("clock", "members", Critical, "troubleshooting.md#clock-skew") {
        let way = if *offset_ms > 0 { "ahead of" } else { "behind" };
        about(Node, node, format!(
            "the clock on node {node} is wrong ({} {way} the other servers); synchronize it with NTP",
            Span(offset_ms.unsigned_abs())
        ))
    }

    /// The cluster time is more than a minute ahead of the servers' clocks.
    TimeAhead { lead_ms: u64 } ("time_ahead", "members", Critical, "troubleshooting.md#clock-skew") {
        about_site(format!(
            "the cluster time is ahead of the servers' clocks (by {}); synchronize the clocks with NTP. If they are \
             correct now, they catch up within {}",
            Span(*lead_ms),
            Span(lead_ms.saturating_mul(4))
        ))
    }

    /// An observer cannot reach the active site.
    ObserverCutOff { applied: Revision } ("observer_cut_off", "members", Critical, "standby-site.md#monitor-the-lag") {
        about_site(format!(
            "this observer has no contact with the active site's leader, and serves the data as of revision {applied}"
        ))
    }

    /// An observer is behind the active site.
    ObserverLag { node: NodeId, seconds: u64 } ("observer_lag", "members", Critical, "standby-site.md#monitor-the-lag") {
        about(Node, node, format!(
            "observer {node} is {seconds} s behind; a forced activation of the standby site could lose these writes"
        ))
    }
}

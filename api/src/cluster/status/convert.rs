//! Conversions to and from [`wire::cluster`](crate::wire::cluster).

use crate::convert::{ConvertFrom, time};
use crate::wire::cluster::{Disk, Member, Role, Status, Task};
use crate::wire::members::UnderWay;
use onward_node::{ClusterStatus, Disk as NodeDisk, Member as NodeMember, Role as NodeRole, TaskStatus};

impl ConvertFrom<TaskStatus> for Task {
    fn convert_from(task: TaskStatus) -> Self {
        let (error, error_age_ms) = task.error.map(|error| (error.text, error.age_ms)).unzip();
        Task {
            name: task.name.to_owned(),
            listens: task.listens.iter().map(ToString::to_string).collect(),
            state: task.state,
            state_ms: task.state_ms,
            error,
            error_age_ms,
        }
    }
}

impl ConvertFrom<NodeDisk> for Disk {
    fn convert_from(disk: NodeDisk) -> Self {
        Disk {
            free_bytes: disk.free_bytes,
            total_bytes: disk.total_bytes,
            reserve_bytes: disk.reserve_bytes,
            nearly_full: disk.nearly_full,
        }
    }
}

impl ConvertFrom<ClusterStatus> for Status {
    fn convert_from(status: ClusterStatus) -> Self {
        let member = |member: NodeMember| Member {
            id: member.id.0,
            peer_address: member.peer_address,
            http_url: member.http_url,
            voter: member.voter,
            matched: member.matched.map(|revision| revision.0),
            lag: member
                .matched
                .map(|revision| status.last_log.0.saturating_sub(revision.0)),
            last_contact_ms: member.last_contact_ms,
            disk: member.disk.map(Disk::convert_from),
            feature_level_max: member.feature_level_max,
            tasks: Vec::new(),
            healthy: None,
            applied: None,
            alarms: Vec::new(),
        };
        Status {
            cluster_id: status.cluster_id,
            node: status.node.0,
            role: match status.role {
                NodeRole::Leader => Role::Leader,
                NodeRole::Follower => Role::Follower,
                NodeRole::Candidate => Role::Candidate,
                NodeRole::Learner => Role::Learner,
            },
            leader: status.leader.map(|id| id.0),
            term: status.term,
            healthy: status.healthy,
            last_log: status.last_log.0,
            committed: status.committed.0,
            applied: status.applied.0,
            snapshot: status.snapshot.0,
            first_log: status.first_log.0,
            log_time: time(status.log_time),
            members: status
                .members
                .into_iter()
                .chain(status.observers)
                .map(member)
                .collect(),
            under_way: status.under_way.map(UnderWay::convert_from),
            agreed: status.agreed.0,
            oldest: status.oldest.0,
            journal_bytes: status.journal_bytes,
            alarms: status
                .alarms
                .iter()
                .map(ToString::to_string)
                .chain(status.notes.clone())
                .collect(),
            notes: status.notes,
            feature_level: status.feature_level,
            feature_level_max: status.feature_level_max,
        }
    }
}

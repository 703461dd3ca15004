use crate::alarms::{ClusterAlarm, ServerAlarm};
use crate::membership::{Activation, ChangeRefusal};
use crate::{BoxFuture, Change, ChangeError, Changed, Metric, UnderWay};
use onward_statemachine::{Millis, NodeId, Revision};
use std::net::IpAddr;

/// The Raft role of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Orders the log.
    Leader,
    /// Votes and follows.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Follows without a vote.
    Learner,
}

/// A member, as the node that is asked sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    /// Where its peers reach it, `host:port`.
    pub peer_address: String,
    /// Where its HTTP API is, `http://host:port`.
    pub http_url: String,
    /// Whether it votes.
    pub voter: bool,
    /// The last log entry that the member is known to have. Only the leader knows it of other members, once they have
    /// answered.
    pub matched: Option<Revision>,
    /// How long ago the member last answered the leader, in ms; of a member that has not answered this leader yet, how long
    /// the leader has waited. Only the leader knows it. `None` for a member that was added and never started.
    pub last_contact_ms: Option<u64>,
    /// The member's disk, as last reported.
    pub disk: Option<Disk>,
    /// The highest feature level that the member's release knows, as it last reported it.
    pub feature_level_max: Option<u32>,
}

impl Member {
    /// The IP addresses at which peers and clients reach the member. Host names are not resolved.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let http = self.http_url.split('/').nth(2).unwrap_or_default();
        let address = |authority: &str| {
            let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
            host.trim_matches(['[', ']']).parse::<IpAddr>().ok()
        };
        let mut addresses =
            Vec::from_iter([self.peer_address.as_str(), http].into_iter().filter_map(address));
        addresses.dedup();
        addresses
    }
}

/// The disk that a member keeps its data on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    pub free_bytes: u64,
    pub total_bytes: u64,
    pub reserve_bytes: u64,
    /// Whether less than the reserve is free.
    pub nearly_full: bool,
}

/// The cluster, as the node that is asked sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The identity of the cluster.
    pub cluster_id: uuid::Uuid,
    /// The node that was asked.
    pub node: NodeId,
    pub role: Role,
    /// The leader, as far as the node knows.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// The last entry of its log.
    pub last_log: Revision,
    /// The last entry known to be on a majority.
    pub committed: Revision,
    /// The last entry applied.
    pub applied: Revision,
    /// The last entry of its newest snapshot.
    pub snapshot: Revision,
    /// The first entry that is still in its log.
    pub first_log: Revision,
    /// Log time as of the last applied entry.
    pub log_time: Millis,
    /// The voters, and a learner that is about to vote.
    pub members: Vec<Member>,
    /// The members that never vote, which form the standby site.
    pub observers: Vec<Member>,
    /// Whether a majority answered lately (on the leader) or a leader is known (elsewhere).
    pub healthy: bool,
    /// The membership change that is not finished.
    pub under_way: Option<UnderWay>,
    /// The last revision at which this node was found to have the state of the majority; 0 before the first.
    pub agreed: Revision,
    /// The oldest revision whose state can be read, and after which the events are kept.
    pub oldest: Revision,
    /// The size of the events that are kept; `None` below the feature level that counts it.
    pub journal_bytes: Option<u64>,
    /// Problems that an operator has to fix, the worst first.
    pub alarms: Vec<ClusterAlarm>,
    /// Information for an operator that is not a problem.
    pub notes: Vec<String>,
    /// The feature level that is in force, as of the last applied entry.
    pub feature_level: u32,
    /// The highest feature level that this node's release knows.
    pub feature_level_max: u32,
}

impl ClusterStatus {
    /// The members and the observers.
    pub fn servers(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().chain(&self.observers)
    }

    /// The node that was asked, once it knows that it is a member or an observer.
    pub fn own(&self) -> Option<&Member> {
        self.servers().find(|member| member.id == self.node)
    }
}

/// Shows the cluster as this node sees it, and changes its membership.
pub trait Cluster: Send + Sync + 'static {
    fn status(&self) -> ClusterStatus;
    /// The metrics of the engine.
    fn metrics(&self) -> Vec<Metric>;
    /// Asks the leader for a membership change, from any node.
    fn change(&self, change: Change, deadline_ms: u64) -> BoxFuture<'_, Result<Changed, ChangeError>>;

    /// The alarm for damage in this node's database. Unlike the alarms in the status, only this node knows it.
    fn damage_alarm(&self) -> Option<ServerAlarm> {
        None
    }

    /// Measures this node's store, and blocks meanwhile.
    fn store_usage(&self) -> Option<StoreUsage> {
        None
    }

    /// Whether this node is an observer. Cheap enough for every write.
    fn is_observer(&self) -> bool {
        false
    }

    /// Makes the standby site the active one.
    fn activate(&self, _activation: Activation, _deadline_ms: u64) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async {
            Err(ChangeRefusal::NotTheStandbySite {
                observers: Vec::new(),
            }
            .into())
        })
    }
}

/// The disk space of a server's store, in bytes. Each file counts once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreUsage {
    pub state: u64,
    pub events: u64,
    pub log: u64,
    pub newest_snapshot: u64,
    pub older_snapshots: u64,
}

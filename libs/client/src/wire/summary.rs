//! The whole site in figures, on the wire.

use super::cluster::Member;
use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The topics of alarms, the gravest first.
pub const TOPICS: [&str; 15] = [
    "members",
    "agents",
    "apps",
    "networks",
    "dhcp",
    "zones",
    "certificates",
    "backups",
    "storages",
    "files",
    "settings",
    "services",
    "machines",
    "access",
    "notifications",
];

/// A summary of the site's status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteSummary)]
pub struct Summary {
    /// Problems that need an operator's attention, most severe first. Similar problems are grouped into one alarm.
    pub alarms: Vec<Alarm>,
    /// Informational notes that do not indicate a problem.
    pub notes: Vec<String>,
    /// The information missing from this response, with reasons.
    pub left_out: Vec<String>,
    /// Suggested first steps, if the site is empty.
    pub first_steps: Vec<Step>,
    /// The live status of the servers; null when reading an earlier revision.
    pub servers: Option<Servers>,
    /// The number of agents in each state: `joined`, `ready`, `unreachable` or `lost`. Empty if the site has no agents.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub agents: BTreeMap<String, u64>,
    /// The number of machines in each state, by node pool. Empty if the site has no node pools.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_pools: BTreeMap<String, BTreeMap<String, u64>>,
    /// The number of machines in each state.
    pub machines: BTreeMap<String, u64>,
    /// Whether DHCP is disabled or listens only on loopback on every server, because `dhcp.port` is 0 or unset.
    #[serde(default)]
    pub dhcp_disabled: bool,
    /// The DHCP pools, fullest first.
    pub pools: Vec<Pool>,
    /// The DNS zone counts.
    pub zones: Tally,
    /// The service counts. A service is failing if none of its instances is available.
    pub services: Tally,
    /// The app counts.
    pub apps: Tally,
    /// The space used by each ZODB storage, keyed by name.
    pub storages: BTreeMap<String, Space>,
    /// The total space used by files.
    pub files: Space,
    /// The number of site settings that differ from their defaults.
    pub settings: u64,
    /// The nodes on which a disk that apps use is nearly full.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub full_nodes: Vec<u64>,
    /// The disk space used on the server that responded. Absent for an earlier revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_usage: Option<ServerDiskUsage>,
}

/// What uses a server's disk, besides files. Recent writes count as Raft log until the database has flushed them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct ServerDiskUsage {
    /// The server's ID.
    pub node: u64,
    /// The cluster's data, including ZODB records.
    pub state_bytes: u64,
    /// The event log, after compression.
    pub event_bytes: u64,
    /// The Raft log.
    pub raft_log_bytes: u64,
    /// What snapshots add to the state and the event log.
    pub snapshot_bytes: u64,
    /// The apps' data directories, as of the last measurement; null if that is still in progress.
    pub app_data_bytes: Option<u64>,
}

/// A problem that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Alarm {
    /// The alarm's topic: `members`, `agents`, `apps`, `networks`, `dhcp`, `zones`, `certificates`, `backups`, `storages`,
    /// `files`, `settings`, `services`, `machines`, `access` or `notifications`. Later versions may add topics.
    pub topic: String,
    /// A human-readable description of the problem and the command to run next.
    pub text: String,
}

impl Alarm {
    pub fn new(topic: &str, text: impl Into<String>) -> Self {
        debug_assert!(TOPICS.contains(&topic), "unknown alarm topic {topic}");
        Alarm {
            topic: topic.to_owned(),
            text: text.into(),
        }
    }
}

/// A suggested step for setting up a new site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FirstStep)]
pub struct Step {
    /// What the step accomplishes.
    pub about: String,
    /// The command to run, with example arguments.
    pub command: String,
}

/// Live server status, which is not stored in the replicated log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryServers)]
pub struct Servers {
    /// The ID of the leader; null if no leader is known.
    pub leader: Option<u64>,
    /// Whether the cluster has a quorum.
    pub healthy: bool,
    /// The members and their disk usage, as reported by the leader if it is reachable.
    pub members: Vec<Member>,
    /// Whether the cluster issues its own server certificates, which are renewed automatically.
    pub issues_certificates: bool,
    /// The certificates specified in the servers' configuration files, earliest expiration first.
    pub certificates: Vec<Certificate>,
    /// The scheduled backups; null if there is no schedule.
    pub backups: Option<Backups>,
}

/// A certificate issued by an external CA.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryCertificate)]
pub struct Certificate {
    /// The ID of the server that uses the certificate.
    pub node: u64,
    /// The setting that specifies the certificate file.
    pub setting: String,
    /// When the certificate expires.
    pub ends: Time,
}

/// Scheduled backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryBackups)]
pub struct Backups {
    /// The interval between backups, in milliseconds.
    pub interval_ms: u64,
    /// The number of backups at the destination.
    pub kept: u64,
    /// The age of the newest backup, in milliseconds; null if there are no backups.
    pub newest_age_ms: Option<u64>,
}

/// A DHCP pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryPool)]
pub struct Pool {
    /// The pool's address range, such as `10.0.0.100-10.0.0.200`.
    pub range: String,
    /// The number of addresses in the pool.
    pub addresses: u64,
    /// The number of addresses that are leased, quarantined or assigned to registered machines.
    pub used: u64,
}

/// The number of objects of a kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryTally)]
pub struct Tally {
    /// The total number of objects.
    pub count: u64,
    /// The number of failing objects.
    pub failing: u64,
}

/// Space usage and an optional quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummarySpace)]
pub struct Space {
    /// The size, in bytes.
    pub bytes: u64,
    /// The quota, in bytes; null if there is no quota.
    pub quota_bytes: Option<u64>,
}

/// One server's contribution to the site summary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeSummary)]
pub struct OfNode {
    /// The ID of the server.
    pub node: u64,
    /// The cluster's status as seen by this server. Includes only the server's own certificates.
    pub servers: Servers,
    /// The server's alarms about members, backups, certificates and external name servers.
    pub alarms: Vec<Alarm>,
    /// The details of each alarm, for other servers. Their format may change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// The server's informational notes.
    pub notes: Vec<String>,
}

//! The whole site in figures, on the wire.

use super::cluster::Member;
use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The topics of alarms, the gravest first.
pub const TOPICS: [&str; 12] = [
    "members",
    "apps",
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
];

/// How the site is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SiteSummary)]
pub struct Summary {
    /// What an operator has to see to, the gravest first. Many of one kind share an alarm.
    pub alarms: Vec<Alarm>,
    /// What an operator may want to know, though nothing is wrong.
    pub notes: Vec<String>,
    /// What this answer lacks, and why.
    pub left_out: Vec<String>,
    /// What to do first, while the site is empty.
    pub first_steps: Vec<Step>,
    /// What only running servers know; null at an earlier revision.
    pub servers: Option<Servers>,
    /// The number of machines in each state.
    pub machines: BTreeMap<String, u64>,
    /// The pools of DHCP, the fullest first.
    pub pools: Vec<Pool>,
    /// The zones of DNS.
    pub zones: Tally,
    /// The services; one fails while none of its instances serves.
    pub services: Tally,
    /// The apps.
    pub apps: Tally,
    /// The storages of objects, by name.
    pub storages: BTreeMap<String, Space>,
    /// All files together.
    pub files: Space,
    /// The number of settings of the site that are not at their default.
    pub settings: u64,
}

/// Something that an operator has to see to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Alarm {
    /// `members`, `apps`, `dhcp`, `zones`, `certificates`, `backups`, `storages`, `files`, `settings`, `services`,
    /// `machines` or `access`; later releases may add others.
    pub topic: String,
    /// The fault and the next command, for people.
    pub text: String,
}

impl Alarm {
    pub fn new(topic: &str, text: impl Into<String>) -> Self {
        debug_assert!(TOPICS.contains(&topic), "{topic} is no topic");
        Alarm {
            topic: topic.to_owned(),
            text: text.into(),
        }
    }
}

/// Something to do on a new site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FirstStep)]
pub struct Step {
    /// The purpose.
    pub about: String,
    /// The command, with examples for its arguments.
    pub command: String,
}

/// What running servers know, and the log does not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryServers)]
pub struct Servers {
    /// The id of the leader; null while none is known.
    pub leader: Option<u64>,
    /// Whether a majority is in touch.
    pub healthy: bool,
    /// The members with their disks, as the leader sees them if it answers.
    pub members: Vec<Member>,
    /// Whether the cluster issues certificates to its servers, which renew them by themselves.
    pub issues_certificates: bool,
    /// The certificates that the files of servers name, the first to end first.
    pub certificates: Vec<Certificate>,
    /// The scheduled backups; null where there is no schedule.
    pub backups: Option<Backups>,
}

/// A certificate of another authority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryCertificate)]
pub struct Certificate {
    /// The server that shows it.
    pub node: u64,
    /// The setting that names its file.
    pub setting: String,
    /// The end of its validity.
    pub ends: Time,
}

/// Scheduled backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryBackups)]
pub struct Backups {
    /// The interval between backups, in ms.
    pub interval_ms: u64,
    /// The number of backups at the destination.
    pub kept: u64,
    /// The age of the newest, in ms; null while there is none.
    pub newest_age_ms: Option<u64>,
}

/// A pool of DHCP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryPool)]
pub struct Pool {
    /// Its first and its last address: `10.0.0.100-10.0.0.200`.
    pub range: String,
    /// The number of its addresses.
    pub addresses: u64,
    /// The addresses that are leased, quarantined, or those of registered machines.
    pub used: u64,
}

/// The number of objects of a kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummaryTally)]
pub struct Tally {
    /// All of them.
    pub count: u64,
    /// Those that are in trouble.
    pub failing: u64,
}

/// The size of something that may have a quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SummarySpace)]
pub struct Space {
    /// The size, in bytes.
    pub bytes: u64,
    /// The quota, in bytes; null where the disks are the limit.
    pub quota_bytes: Option<u64>,
}

/// The part of a summary that one server knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeSummary)]
pub struct OfNode {
    /// The id of the server.
    pub node: u64,
    /// The cluster as it sees it, with its own certificates alone.
    pub servers: Servers,
    /// Its alarms about members, backups, certificates, and other name servers.
    pub alarms: Vec<Alarm>,
    /// Its notes.
    pub notes: Vec<String>,
}

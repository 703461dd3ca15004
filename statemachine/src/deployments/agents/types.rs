use crate::access::{Hash, Issuer};
use crate::core::{Millis, NodeId, Revision, Table, Tables};
use crate::keys;
use crate::machines::registry::Serial;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FEATURE_LEVEL: u32 = 11;
pub const AGENTS_MAX: usize = 5_000;
/// The maximum number of unused join tokens.
pub const TOKENS_MAX: usize = 5_000;
/// The maximum lifetime of a join token.
pub const TOKEN_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// The maximum length of an agent's address and of its version.
pub const TEXT_BYTES_MAX: usize = 300;
/// The IDs of agents begin this far above those of the members, which leaves room for new members.
pub const ID_GAP: u64 = 1_000;

/// What an agent may do besides running apps. Each role gives it access to more credentials.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roles {
    /// It serves all routes and published ports.
    pub ingress: bool,
    /// It fetches sources and builds them.
    pub builder: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    pub name: String,
    /// The SHA-256 hash of its certificate.
    pub key: Hash,
    pub roles: Roles,
    /// The machine that it runs on, if Onward booted it.
    pub machine: Option<Serial>,
    /// The labels from its machine or its token. The node's own labels override them.
    pub labels: BTreeMap<String, String>,
    /// `None` until it has connected for the first time.
    pub registration: Option<Registration>,
    pub lost_since: Option<Millis>,
    /// Whether it has failed together with many others, or the leader cannot use the API of a Kubernetes cluster. Unlike a lost
    /// node's replicas, its own are not replaced.
    pub is_unreachable: bool,
    /// When this key replaced one whose holder was not yet lost, and so may still have run single-instance apps.
    pub replaced_at: Option<Millis>,
    pub joined_at: Millis,
    pub modified: Revision,
}

/// What an agent reports about itself when it connects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// Where other nodes reach it, as `host:port`.
    pub address: String,
    pub version: String,
}

impl Agent {
    /// Whether it has connected, and has not been lost since.
    pub fn is_ready(&self) -> bool {
        self.registration.is_some() && self.lost_since.is_none()
    }

    /// Whether it predates feature level 12. It cannot decode that level's fields, and ignores WAL and some volumes.
    pub fn is_outdated(&self) -> bool {
        let version = self.registration.as_ref().map_or("", |it| &it.version);
        version.starts_with("0.1.") || version.starts_with("0.2.")
    }

    pub fn predates_level_13(&self) -> bool {
        let version = self.registration.as_ref().map_or("", |it| &it.version);
        self.is_outdated() || version.starts_with("0.3.")
    }
}

/// The agent that a join token admits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    pub roles: Roles,
    /// By default, the name of the replaced agent, or else the host name that the new one reports.
    pub name: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// The machine whose name and labels the agent inherits. It replaces that machine's earlier agent.
    pub machine: Option<Serial>,
    /// The agent whose node ID it takes over.
    pub replaces: Option<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Token {
    pub(super) invitation: Invitation,
    pub(super) expires: Millis,
}

pub(super) const AGENTS: Table<u64, Agent> = Table::new(keys::AGENTS, "agents");
pub(super) const LAST: Table<(), u64> = Table::new(keys::LAST_AGENT, "last agent");
pub(super) const TOKENS: Table<Vec<u8>, Token> = Table::new(keys::JOIN_TOKENS, "join tokens");
pub(super) const ISSUERS: Table<Vec<u8>, Issuer> = Table::new(keys::JOIN_TOKEN_ISSUERS, "join token issuers");
pub(crate) const TABLES: Tables = &[&AGENTS, &LAST, &TOKENS, &ISSUERS, &super::kubernetes::CLUSTERS];

use crate::core::{NodeId, Revision, Table, Tables};
use crate::deployments::addons;
use crate::deployments::agents::kubernetes;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The feature level from which on the log knows secrets.
pub const FEATURE_LEVEL: u32 = 4;
/// The feature level from which on the log knows which secrets are those of servers.
pub const SERVERS_FEATURE_LEVEL: u32 = 6;
/// The feature level from which clients can retrieve the values of secrets.
pub const REVEAL_FEATURE_LEVEL: u32 = 11;
/// The name prefix of secrets that servers keep for themselves.
pub const KEPT: &str = "onward.";
/// The most that all secrets take, with their names, in bytes.
pub const BYTES_MAX: usize = 1 << 20;
/// The most secrets that one program is given at once.
pub const READ_MAX: usize = 512;

/// The key that seals all secrets, itself sealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealingKey {
    /// The key, sealed for the servers of the cluster.
    #[serde(with = "crate::core::bytes_field")]
    pub by_servers: Vec<u8>,
    /// The key, sealed with the recovery key.
    #[serde(with = "crate::core::bytes_field")]
    pub by_recovery: Vec<u8>,
    /// The revision at which the key was set, which identifies it.
    pub created: Revision,
    /// When anything that it seals last changed.
    pub changed: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    #[serde(with = "crate::core::bytes_field")]
    pub sealed: Vec<u8>,
    pub created: Revision,
    /// When its value last changed.
    pub modified: Revision,
}

/// The log's record of the secrets that servers work with.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfServers {
    /// The secrets that the settings of each server name.
    pub named: BTreeMap<NodeId, BTreeSet<String>>,
    /// The secrets that servers made for themselves.
    pub kept: BTreeSet<String>,
}

pub(super) const SEALING_KEY: Table<(), SealingKey> = Table::new(keys::SEALING_KEY, "sealing key");
pub(super) const SECRETS: Table<String, Secret> = Table::new(keys::SECRETS, "secrets");

pub(super) const OF_SERVERS: Table<(), OfServers> =
    Table::new(keys::SECRETS_OF_SERVERS, "secrets of servers");

/// The size of all secrets with their names. The first change at [`BYTES_FEATURE_LEVEL`] creates the row.
pub(super) const BYTES: Table<(), u64> = Table::new(keys::SECRET_BYTES, "secret bytes");
pub(super) const BYTES_FEATURE_LEVEL: u32 = 12;

/// This area's tables.
pub(crate) const TABLES: Tables = &[&SEALING_KEY, &SECRETS, &OF_SERVERS, &BYTES];

/// Whether a secret that the servers keep belongs to an object that can be removed.
pub(super) fn is_discardable(name: &str) -> bool {
    name.starts_with(addons::SECRETS) || name.starts_with(kubernetes::SECRETS)
}

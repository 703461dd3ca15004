//! Leases, locks, retention and imports of the key-value store.

use super::common::Time;
use super::kv::{Key, Put};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request for a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvGrant)]
pub struct Grant {
    /// How long the lease lasts without a renewal, in seconds.
    pub ttl_s: u64,
}

/// A lease that was granted or renewed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvGranted)]
pub struct Granted {
    /// The lease's ID, in hexadecimal.
    pub id: String,
    /// How long the lease lasts without a renewal, in seconds.
    pub ttl_s: u64,
}

/// A lease. Its keys are deleted when it expires or is revoked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = KvLease)]
pub struct Lease {
    /// The lease's ID, in hexadecimal.
    pub id: String,
    /// How long the lease lasts without a renewal, in seconds.
    pub ttl_s: u64,
    /// When the lease expires unless it is renewed.
    pub deadline: Time,
    /// The number of keys that are attached to the lease.
    pub key_count: u64,
    /// The attached keys that the caller may read. Omitted in lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<Key>,
}

/// The holder of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = KvLock)]
pub struct Lock {
    /// The holder's key.
    pub key: String,
    /// The holder's lease.
    pub lease: Option<String>,
    /// The value of the holder's key, which usually describes the holder.
    pub value: String,
    /// A number that is higher for each new holder, even after a restore. Use it as a fencing token.
    pub token: u64,
}

/// A request to join the queue of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvLockRequest)]
pub struct LockRequest {
    /// The ID of a lease. Revoking it releases the lock.
    pub lease: String,
    /// A description of the contender.
    #[serde(default)]
    pub value: String,
}

/// The key prefixes whose changes are not recorded in the event log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = KvRetention)]
pub struct Retention {
    /// The prefixes with a short retention.
    pub short: Vec<String>,
    /// The oldest revision at which their keys can be read. Omitted if no versions are recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest: Option<u64>,
}

/// A part of an import from etcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvImport)]
pub struct Import {
    /// etcd's revision. The revisions that etcd clients see continue above it, unless it is 0.
    pub source_revision: u64,
    /// The keys to write (maximum 400).
    pub entries: Vec<ImportedEntry>,
}

/// A key that is imported from etcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvImportedEntry)]
pub struct ImportedEntry {
    /// The key and its value.
    pub put: Put,
    /// The key's lease, which is created if it does not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Granted>,
}

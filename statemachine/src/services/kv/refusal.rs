use super::leases::TTL_S_MAX;
use super::retention::{PREFIXES_MAX, RESTORED_BYTES_MAX};
use super::types::*;
use super::versions::REVISION_MAX;
use crate::core::{Revision, Stop};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// A key that is empty or too long.
    #[error("a key must be 1 to {KEY_BYTES_MAX} bytes long (got {length})")]
    KeyLength {
        /// Its length in bytes.
        length: usize,
    },
    /// A value that is too large.
    #[error("the value of key `{key}` is too large: {length} bytes (maximum {})", limit_below(*.length))]
    ValueLength {
        key: Key,
        /// Its length in bytes.
        length: usize,
    },
    /// A compare-and-set lost.
    #[error("revision mismatch: key `{key}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        key: Key,
        /// The revision that the caller read.
        expected: Revision,
        /// The current revision; 0 if the key does not exist.
        actual: Revision,
    },
    /// A precondition on a prefix.
    #[error("an expected revision can be used only with a single key, not with a prefix")]
    ExpectWithPrefix,
    /// A transaction that is too long.
    #[error("too many {what} in one transaction: {count} (maximum {TXN_OPS_MAX})")]
    TxnLength {
        /// Conditions or operations.
        what: TxnPart,
        count: usize,
    },
    /// Two puts of one key.
    #[error("key `{key}` is written twice in one transaction")]
    DuplicateKey { key: Key },
    /// A deletion of more keys than one revision takes.
    #[error("cannot delete more than {max} keys in one request; use a more specific prefix")]
    DeleteTooWide {
        /// The most that one command deletes.
        max: usize,
    },
    #[error("lease {id} not found; it may have expired")]
    LeaseNotFound { id: LeaseId },
    #[error("lease {id} already exists")]
    LeaseExists { id: LeaseId },
    #[error("the TTL of a lease must be 1 to {TTL_S_MAX} seconds (got {ttl_s})")]
    LeaseTtl { ttl_s: u64 },
    #[error("lease {id} cannot have more than {DELETE_KEYS_MAX} keys; use another lease")]
    LeaseFull { id: LeaseId },
    #[error("permission denied: lease {id} has keys that the token may not write")]
    LeaseForbidden { id: LeaseId },
    /// A put that keeps the value or the lease of a missing key.
    #[error("key `{key}` not found")]
    KeyNotFound { key: Key },
    #[error("revision {revision} has been compacted")]
    Compacted { revision: u64 },
    #[error("revision {revision} does not exist yet")]
    FutureRevision { revision: u64 },
    #[error("the request reads too many keys or bytes; use a smaller range")]
    ReadTooLarge,
    #[error("cannot advance to revision {revision} (maximum {REVISION_MAX})")]
    RevisionTooLarge { revision: u64 },
    #[error("at most {PREFIXES_MAX} prefixes can have a short retention; use a common prefix")]
    TooManyPrefixes,
    #[error("`{prefix}` is not one of the prefixes with a short retention; see `onward kv retention list`")]
    NotShort { prefix: Key },
    #[error(
        "the keys under `{prefix}` are too large to be added to the event log at once (maximum {} MiB); delete some first",
        RESTORED_BYTES_MAX >> 20
    )]
    PrefixTooLarge { prefix: Key },
}

/// The limit that a value of this length exceeds, which depends on the feature level.
fn limit_below(length: usize) -> usize {
    if length > VALUE_BYTES_MAX {
        VALUE_BYTES_MAX
    } else {
        BASIC_VALUE_BYTES_MAX
    }
}

pub(super) fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

/// The countable parts of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnPart {
    /// Conditions.
    Compares,
    /// Operations of a branch.
    Operations,
}

impl std::fmt::Display for TxnPart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            TxnPart::Compares => "comparisons",
            TxnPart::Operations => "operations",
        })
    }
}

use super::{leases, retention, transaction, versions};
use crate::core::{Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;

/// The longest key, in bytes.
pub const KEY_BYTES_MAX: usize = 2048;
/// The largest value, in bytes.
pub const VALUE_BYTES_MAX: usize = 3 << 19;
/// The largest value below [`FEATURE_LEVEL`], in bytes.
pub(super) const BASIC_VALUE_BYTES_MAX: usize = 1 << 20;
/// The most keys that one command deletes.
pub const DELETE_KEYS_MAX: usize = 10_000;
/// The feature level that adds leases, recent versions and larger values.
pub const FEATURE_LEVEL: u32 = 11;
/// The most comparisons, and the most operations of a branch, in one transaction.
pub const TXN_OPS_MAX: usize = 512;

/// A key: 1 to [`KEY_BYTES_MAX`] bytes of any kind.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Key(#[serde(with = "crate::core::bytes_field")] pub Vec<u8>);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.utf8_chunks() {
            for c in chunk.valid().chars() {
                // A backslash, too, so that no two keys look alike.
                match c.is_control() || c == '\\' {
                    true => write!(f, "{}", c.escape_default())?,
                    false => write!(f, "{c}")?,
                }
            }
            write!(f, "{}", chunk.invalid().escape_ascii())?;
        }
        Ok(())
    }
}

/// The ID of a lease. It is written in hexadecimal, as `etcdctl` does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseId(pub u64);

impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// A stored pair. Its encoding is in `compat::kv_pair`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pair {
    /// The bytes.
    pub value: Vec<u8>,
    /// When the key came into being (again after each deletion).
    pub created: Revision,
    /// When it was last put.
    pub modified: Revision,
    /// How often it was put since it came into being, from 1.
    pub version: u64,
    /// The lease that the key is deleted with.
    pub lease: Option<LeaseId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// Exactly this one.
    Key(Key),
    /// All that begin with these bytes; empty for all keys.
    Prefix(#[serde(with = "crate::core::bytes_field")] Vec<u8>),
}

impl Selection {
    /// The key, where exactly one is selected.
    pub(super) fn key(&self) -> Option<&Key> {
        match self {
            Selection::Key(key) => Some(key),
            Selection::Prefix(_) => None,
        }
    }
}

/// A condition of a transaction on one key. A key that does not exist has revisions and version 0 and no value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    pub key: Key,
    /// The compared property and its operand.
    pub target: Target,
    pub relation: Relation,
}

/// The property that a [`Compare`] looks at, and the value that it compares it with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// The revision of the last put.
    Modified(Revision),
    /// The revision of the first put.
    Created(Revision),
    /// The count of puts.
    Version(u64),
    /// The bytes; a key that does not exist equals nothing and is less than everything.
    Value(#[serde(with = "crate::core::bytes_field")] Vec<u8>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Relation {
    /// The same.
    Equal,
    /// Not the same.
    NotEqual,
    /// The stored side is greater.
    Greater,
    /// The stored side is less.
    Less,
}

impl Relation {
    /// Whether the relation holds, given how the stored side compares with the operand.
    pub(super) fn holds(self, ordering: Ordering) -> bool {
        match self {
            Relation::Equal => ordering.is_eq(),
            Relation::NotEqual => ordering.is_ne(),
            Relation::Greater => ordering.is_gt(),
            Relation::Less => ordering.is_lt(),
        }
    }
}

/// One operation of a transaction. Operations run in order and see the ones before them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Read a key.
    Get(Key),
    /// Put a key.
    Put {
        key: Key,
        #[serde(with = "crate::core::bytes_field")]
        value: Vec<u8>,
    },
    /// Delete keys.
    Delete(Selection),
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// How many keys were deleted.
    Deleted {
        /// The count.
        count: u64,
    },
    Txn {
        /// Whether all conditions held, so that `then` ran.
        succeeded: bool,
        /// One for each operation of the branch that ran.
        results: Vec<OpResult>,
    },
    Transacted(transaction::Response),
    LeaseGranted(LeaseId),
    /// The TTL of each lease in seconds, or 0 if the lease does not exist.
    LeasesRenewed(Vec<u64>),
}

/// The result of one operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OpResult {
    /// The pair read, if there was one.
    Got(Option<Pair>),
    /// Put.
    Put,
    /// How many keys were deleted.
    Deleted(u64),
}

pub(super) const PAIRS: Table<Vec<u8>, Pair> = Table::new(keys::KV, "kv");

/// This area's tables.
pub(crate) const TABLES: Tables = &[
    &PAIRS,
    &leases::LEASES,
    &leases::LEASE_KEYS,
    &versions::TIMELINE,
    &versions::CHANGES,
    &versions::DELETIONS,
    &retention::SHORT,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_shown_as_text_and_no_two_alike() {
        for (bytes, shown) in [
            (&b"site/name"[..], "site/name"),
            ("ü/\u{df} x".as_bytes(), "ü/ß x"),
            (b"a\x1b[31m", "a\\u{1b}[31m"),
            (b"a\\x", "a\\\\x"),
            (b"\xff\xc3", "\\xff\\xc3"),
        ] {
            assert_eq!(Key(bytes.to_vec()).to_string(), shown);
        }
    }
}

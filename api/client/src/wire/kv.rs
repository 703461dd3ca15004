//! Key-value pairs.

use super::common::{Invalid, join_bytes, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A stored pair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvPair)]
pub struct Pair {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision at which the key was created (anew after each deletion).
    pub created: u64,
    /// The revision of the last put: what `If-Match` compares with.
    pub modified: u64,
    /// How often the key was put since its creation, from 1.
    pub version: u64,
}

impl Pair {
    /// The key as bytes.
    pub fn key_bytes(&self) -> Result<Vec<u8>, Invalid> {
        join_bytes("key", self.key.clone(), self.key_base64.clone())
    }

    /// The value as bytes.
    pub fn value_bytes(&self) -> Result<Vec<u8>, Invalid> {
        join_bytes("value", self.value.clone(), self.value_base64.clone())
    }
}

/// The JSON form of a value to put; the key is in the path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvValue)]
pub struct Value {
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

impl From<Vec<u8>> for Value {
    fn from(bytes: Vec<u8>) -> Self {
        let (value, value_base64) = split_bytes(bytes);
        Value { value, value_base64 }
    }
}

impl Value {
    pub fn into_bytes(self) -> Result<Vec<u8>, Invalid> {
        join_bytes("value", self.value, self.value_base64)
    }
}

/// Puts a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvPut)]
pub struct Put {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Only if the key's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl Put {
    /// Puts `value` at `key`, whatever is there.
    pub fn new(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        let (key, key_base64) = split_bytes(key.into());
        let (value, value_base64) = split_bytes(value.into());
        Put {
            key,
            key_base64,
            value,
            value_base64,
            expect_revision: None,
        }
    }
}

/// Deletes one key, or all with a prefix.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvDelete)]
pub struct Delete {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// Instead of a key: all keys with this prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Only if the key's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// How many keys a deletion took away.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvDeleted)]
pub struct Deleted {
    /// How many keys were deleted.
    pub deleted: u64,
}

/// Runs a transaction: compares keys, then applies one of two branches, in one revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvTxn)]
pub struct Txn {
    /// Conditions, at most 512; without any, `then` runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compare: Vec<Compare>,
    /// Operations that run where all conditions hold, at most 512.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub then: Vec<Op>,
    /// Operations that run where a condition does not hold, at most 512.
    #[serde(default, rename = "else", skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<Op>,
}

/// A condition on one key. A key that does not exist has revisions and version 0 and no value. One of `modified`,
/// `created`, `version`, `value` and `value_base64` says what is compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvCompare)]
pub struct Compare {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// How the stored side compares with the one that is given.
    #[serde(default)]
    pub is: Relation,
    /// The revision of the last put.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<u64>,
    /// The revision of the first put.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// How often the key was put since its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

/// How two sides compare.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvRelation)]
pub enum Relation {
    /// The same.
    #[default]
    Equal,
    /// Not the same.
    NotEqual,
    /// The stored side is greater.
    Greater,
    /// The stored side is less.
    Less,
}

/// One operation of a transaction. Operations run in order and see the ones before them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvOp)]
pub enum Op {
    /// Reads a key.
    Get(Key),
    /// Puts a key. Conditions belong in `compare`, not in `expect_revision`.
    Put(Put),
    /// Deletes a key, or all with a prefix.
    Delete(Delete),
}

/// A key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvKey)]
pub struct Key {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
}

/// The result of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvTxnResult)]
pub struct TxnResult {
    /// Whether all conditions held, so that `then` ran.
    pub succeeded: bool,
    /// One for each operation of the branch that ran.
    pub results: Vec<OpResult>,
}

/// The result of one operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvOpResult)]
pub enum OpResult {
    /// The value that was read, or null.
    Got(Option<Got>),
    /// The key was put.
    Put,
    /// How many keys were deleted.
    Deleted(u64),
}

/// A value that a transaction read. Its revisions are 0 where the transaction itself made them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvGot)]
pub struct Got {
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision at which the key was created.
    pub created: u64,
    /// The revision of the last put.
    pub modified: u64,
    /// How often the key was put since its creation.
    pub version: u64,
}

/// An event of a key-value pair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = KvEvent)]
pub enum Event {
    /// A key was put.
    Put {
        /// The key, where it is text; at most 2048 bytes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        /// The key as base64, where it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
        /// The value, where it is text; at most 1 MiB.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
        /// The value as base64, where it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value_base64: Option<String>,
    },
    /// A key was deleted.
    Deleted {
        /// The key, where it is text; at most 2048 bytes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        /// The key as base64, where it is not text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
    },
}

/// All events of the watched pairs in one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvChange)]
pub struct Change {
    /// The revision: the `after` to go on with.
    pub revision: u64,
    /// The events, in order.
    pub events: Vec<Event>,
}

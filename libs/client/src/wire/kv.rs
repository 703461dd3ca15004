//! Key-value pairs.

use super::common::{Invalid, join_bytes, split_bytes};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An entry in the key-value store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvPair)]
pub struct Pair {
    /// The key, as UTF-8 text. Maximum: 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The base64-encoded key. Used instead of `key` for binary keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, as UTF-8 text. Maximum: 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision at which the key was created. Resets if the key is deleted and recreated.
    pub created: u64,
    /// The revision of the last write. Use this value in `If-Match`.
    pub modified: u64,
    /// The number of writes since the key was created, starting at 1.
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

/// The value to write, as a JSON request body. The URL path specifies the key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvValue)]
pub struct Value {
    /// The value, as UTF-8 text. Maximum: 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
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

/// Sets the value of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvPut)]
pub struct Put {
    /// The key, as UTF-8 text. Maximum: 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The base64-encoded key. Used instead of `key` for binary keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, as UTF-8 text. Maximum: 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Precondition: the key's `modified` revision must equal this value. Use 0 to require that the key does not exist.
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

/// Deletes a key, or all keys with a given prefix.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvDelete)]
pub struct Delete {
    /// The key, as UTF-8 text. Maximum: 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The base64-encoded key. Used instead of `key` for binary keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// Deletes all keys with this prefix. Use instead of `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Precondition: the key's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The result of deleting keys.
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
    /// The conditions to check (maximum 512). If empty, the `then` branch runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compare: Vec<Compare>,
    /// The operations to run if all conditions are true (maximum 512).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub then: Vec<Op>,
    /// The operations to run if any condition is false (maximum 512).
    #[serde(default, rename = "else", skip_serializing_if = "Vec::is_empty")]
    pub otherwise: Vec<Op>,
}

/// A condition on a key. Specify one of `modified`, `created`, `version`, `value` or `value_base64` to compare. A
/// nonexistent key has no value, and its revisions and version are 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvCompare)]
pub struct Compare {
    /// The key, as UTF-8 text. Maximum: 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The base64-encoded key. Used instead of `key` for binary keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The comparison operator. The stored value is the left operand.
    #[serde(default)]
    pub is: Relation,
    /// The revision of the last write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<u64>,
    /// The revision at which the key was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<u64>,
    /// The number of writes since the key was created, starting at 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// The value, as UTF-8 text. Maximum: 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

/// A comparison operator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvRelation)]
pub enum Relation {
    /// The values are equal.
    #[default]
    Equal,
    /// The values are not equal.
    NotEqual,
    /// The stored value is greater than the given value.
    Greater,
    /// The stored value is less than the given value.
    Less,
}

/// An operation in a transaction. Operations run in order, and each sees the effects of earlier operations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvOp)]
pub enum Op {
    /// Reads a key.
    Get(Key),
    /// Sets the value of a key. Specify conditions in `compare`, not in `expect_revision`.
    Put(Put),
    /// Deletes a key, or all keys with a given prefix.
    Delete(Delete),
}

/// A key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = KvKey)]
pub struct Key {
    /// The key, as UTF-8 text. Maximum: 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The base64-encoded key. Used instead of `key` for binary keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
}

/// The result of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvTxnResult)]
pub struct TxnResult {
    /// Whether all conditions were true and the `then` branch ran.
    pub succeeded: bool,
    /// One result per operation in the branch that ran.
    pub results: Vec<OpResult>,
}

/// The result of one operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = KvOpResult)]
pub enum OpResult {
    /// The value that was read, or null.
    Got(Option<Got>),
    /// The key was written.
    Put,
    /// How many keys were deleted.
    Deleted(u64),
}

/// A value read by a transaction. A revision of 0 refers to a write in the same transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvGot)]
pub struct Got {
    /// The value, as UTF-8 text. Maximum: 1.5 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The revision at which the key was created.
    pub created: u64,
    /// The revision of the last write.
    pub modified: u64,
    /// The number of writes since the key was created, starting at 1.
    pub version: u64,
}

/// An event in the key-value store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = KvEvent)]
pub enum Event {
    /// A key was written.
    Put {
        /// The key, as UTF-8 text. Maximum: 2048 bytes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        /// The base64-encoded key. Used instead of `key` for binary keys.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
        /// The value, as UTF-8 text. Maximum: 1.5 MiB.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
        /// The base64-encoded value. Used instead of `value` for binary data.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value_base64: Option<String>,
    },
    /// A key was deleted.
    Deleted {
        /// The key, as UTF-8 text. Maximum: 2048 bytes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        /// The base64-encoded key. Used instead of `key` for binary keys.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
    },
}

/// All events for the watched keys in one revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = KvChange)]
pub struct Change {
    /// The revision. Pass this value as `after` to resume from here.
    pub revision: u64,
    /// The events, in order.
    pub events: Vec<Event>,
}

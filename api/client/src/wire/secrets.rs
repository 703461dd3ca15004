//! Secrets as JSON, without their values.

use super::common::{Invalid, join_bytes, split_bytes};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// A secret, without its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Secret {
    pub name: String,
    /// The revision at which it was first put.
    pub created: u64,
    /// The revision at which the value last changed. Apps that were started earlier have the old value.
    pub modified: u64,
}

/// The value of a secret, in one of two ways.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SecretValue)]
pub struct Value {
    /// The value, where it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Value")
    }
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

/// The name of a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretName {
    pub name: String,
}

/// The key that decrypts the secrets of future backups.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rotated {
    /// The recovery key, which is returned only this once: `onward restore` asks for it.
    pub recovery_key: String,
}

/// An event of secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = SecretEvent)]
pub enum Event {
    /// A new key seals all secrets.
    KeySet {},
    /// The sealing key was handed to servers with other keys: those of a cluster restored from a backup.
    KeyHandedOver {},
    Put {
        name: String,
    },
    Removed {
        name: String,
    },
    /// A program was given the values of secrets.
    Read {
        names: Vec<String>,
        /// The reader: `app/NAME/RELEASE/INSTANCE`, or the build of an app.
        reader: String,
    },
    /// The settings of a server name these secrets.
    Named {
        node: u64,
        names: Vec<String>,
    },
}

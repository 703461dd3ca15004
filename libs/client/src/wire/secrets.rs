//! Secrets as JSON.

use super::common::{Invalid, join_bytes, split_bytes};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// A secret, without its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Secret {
    pub name: String,
    /// The creation revision.
    pub created: u64,
    /// The revision at which the value last changed. Apps that were started earlier have the old value.
    pub modified: u64,
}

/// The value of a secret. Specify either `value` or `value_base64`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SecretValue)]
pub struct Value {
    /// The value, as UTF-8 text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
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

/// The value of a stored secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RevealedSecret)]
pub struct Revealed {
    /// The value, as UTF-8 text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The base64-encoded value. Used instead of `value` for binary data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

impl From<Vec<u8>> for Revealed {
    fn from(bytes: Vec<u8>) -> Self {
        let (value, value_base64) = split_bytes(bytes);
        Revealed { value, value_base64 }
    }
}

impl Revealed {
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

/// The users in a secret that is a password file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = SecretUsers)]
pub struct Users {
    /// The names of the users.
    pub items: Vec<String>,
    /// The numbers of the lines that have no user with a supported hash.
    pub invalid_lines: Vec<u64>,
}

/// The password of a user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SecretUserPassword)]
pub struct Password {
    /// The password, of which only a bcrypt hash is stored. Maximum: 72 bytes.
    pub password: String,
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

/// The key that decrypts the secrets of future backups.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rotated {
    /// The recovery key, which `onward restore` requires. Returned only once.
    pub recovery_key: String,
}

/// An event related to secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = SecretEvent)]
pub enum Event {
    /// All secrets are now encrypted with a new sealing key.
    KeySet {},
    /// The sealing key was transferred to the servers of a cluster restored from a backup, which have different keys.
    KeyHandedOver {},
    Put {
        name: String,
    },
    Removed {
        name: String,
    },
    /// Secret values were provided to a process or a client.
    Read {
        names: Vec<String>,
        /// The reader: `app/NAME/RELEASE/INSTANCE`, the build of an app, or the client that retrieved the value.
        reader: String,
    },
    /// A server reported the secrets that its settings refer to.
    Named {
        node: u64,
        names: Vec<String>,
    },
}

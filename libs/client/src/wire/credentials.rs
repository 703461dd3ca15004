//! The inventory of credentials, on the wire.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A token, password or key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Credential {
    /// `token`, `session`, `invitation`, `cluster_keys`, `recovery_key`, `agent_key`, `secret`, `addon_password`,
    /// `webhook_secret`, `certificate_key`, `kubernetes_token`, `dnssec_key`, `tsig_key` or `tang_keys`.
    pub kind: String,
    /// Its name, which is `APP/ADDON` for an add-on. Empty if the cluster has only one of its kind.
    pub name: String,
    /// The email address of a person, or `team:NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The revision at which it got its present value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<u64>,
    /// The time of that revision, unless the event log no longer has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Time>,
    /// When a token or a session was last used, rounded down to the hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<Time>,
    /// When it expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// Whether the cluster's keys from before their last rotation reveal it.
    pub exposed: bool,
    /// The command that replaces or revokes it.
    pub replace_with: String,
    /// What a restore of the cluster does to it.
    pub after_restore: String,
}

/// The credentials that the caller may see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Credentials {
    /// The credentials, by kind and name.
    pub items: Vec<Credential>,
}

/// What was done about the exposed credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct CredentialRotation {
    /// Those that the cluster is replacing. Add-on passwords and certificates stay exposed until that has finished.
    pub rotated: Vec<Credential>,
    /// Those that you must replace yourself.
    pub remaining: Vec<Credential>,
    /// Why some of the remaining ones could not be replaced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
}

/// The owner of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct TokenOwner {
    /// The person's email address.
    pub person: String,
}

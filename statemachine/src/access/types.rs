use super::rules::Rule;
use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The feature level from which on the log knows tokens and roles.
pub const FEATURE_LEVEL: u32 = 4;
/// The feature level from which on the log knows when tokens were used.
pub const USES_FEATURE_LEVEL: u32 = 6;
/// The feature level from which people can sign in through an identity provider.
pub const SSO_FEATURE_LEVEL: u32 = 11;
/// The feature level from which tokens can have passwords and change their roles.
pub const USERS_FEATURE_LEVEL: u32 = 11;
/// The feature level from which tokens and invitations record their creators, and key renewals are recorded.
pub const LINEAGE_FEATURE_LEVEL: u32 = 12;
/// The feature level from which tokens have owners, access to data is recorded, and add-on passwords and webhook secrets can be
/// rotated.
pub const INVENTORY_FEATURE_LEVEL: u32 = 13;
/// The most single sign-on sessions of one person.
pub const SESSIONS_MAX: usize = 20;
/// The longest name of a session. It must fit into an actor.
pub const SESSION_NAME_BYTES_MAX: usize = 100;
/// The most roles, excluding built-in roles.
pub const ROLES_MAX: usize = 1024;
/// The most rules of a role.
pub const RULES_MAX: usize = 256;
/// The longest name in a rule, in bytes: that of a key, and a star.
pub const RULE_NAME_BYTES_MAX: usize = 2049;
/// The most tokens.
pub const TOKENS_MAX: usize = 10_000;
/// The most roles of a token.
pub const TOKEN_ROLES_MAX: usize = 16;
/// The most invitations at a time.
pub const INVITATIONS_MAX: usize = 1000;
/// The longest that an invitation is valid, in ms: a week.
pub const INVITATION_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// Token uses are recorded per period of this length, in ms, so that a token costs at most one log entry an hour.
pub const USE_MS: u64 = 3_600_000;

/// When the hour of `time` began.
pub(super) fn hour_of(time: Millis) -> Millis {
    Millis(time.0 / USE_MS * USE_MS)
}

/// The SHA-256 of a secret.
pub type Hash = [u8; 32];

/// The settings of access control.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Whether every request needs a token.
    pub required: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    pub rules: Vec<Rule>,
    pub created: Revision,
    pub modified: Revision,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The hash of the token's secret.
    pub hash: Hash,
    pub roles: Vec<String>,
    /// The end of its validity, by log time.
    pub expires: Option<Millis>,
    pub created: Revision,
}

/// The PBKDF2 hash of the password with which an etcd client signs in as a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Password {
    pub salt: [u8; 16],
    pub iterations: u32,
    pub hash: Hash,
}

/// A person, as an identity provider confirmed them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub issuer: String,
    /// The provider's permanent ID for the person.
    pub subject: String,
    /// The keys of `sso.roles` that applied to the person, such as `group:staff`.
    pub attributes: BTreeSet<String>,
}

/// Lets one server join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The end of its validity, by log time.
    pub expires: Millis,
    /// The server that used it, which may do so again.
    pub used_by: Option<Uuid>,
}

pub(super) const SETTINGS: Table<(), Settings> = Table::new(keys::ACCESS, "access");
pub(super) const ROLES: Table<String, Role> = Table::new(keys::ROLES, "roles");
pub(super) const TOKENS: Table<String, Token> = Table::new(keys::TOKENS, "tokens");
pub(super) const TOKEN_HASHES: Table<Vec<u8>, String> = Table::new(keys::TOKEN_HASHES, "token hashes");
/// By the hashes of their secrets.
pub(super) const INVITATIONS: Table<Vec<u8>, Invitation> = Table::new(keys::INVITATIONS, "invitations");
/// The start of the hour in which a token was last used, by token name.
pub(super) const TOKEN_USES: Table<String, Millis> = Table::new(keys::TOKEN_USES, "token uses");

/// The people behind single sign-on sessions, by token name.
pub(super) const IDENTITIES: Table<String, Identity> = Table::new(keys::IDENTITIES, "identities");

pub(super) const PASSWORDS: Table<String, Password> = Table::new(keys::TOKEN_PASSWORDS, "token passwords");

/// This area's tables.
pub(crate) const TABLES: Tables = &[
    &SETTINGS,
    &ROLES,
    &TOKENS,
    &TOKEN_HASHES,
    &INVITATIONS,
    &TOKEN_USES,
    &IDENTITIES,
    &PASSWORDS,
    &super::lineage::LINEAGE,
    &super::lineage::CHILDREN,
    &super::team_tokens::TEAM_TOKENS,
    &super::team_tokens::PERSONS,
    &super::issuers::KEY_RENEWAL,
    &super::invitations::ISSUERS,
    &super::lineage::PASSWORD_SETTERS,
    &super::lineage::REVOCATIONS,
    &super::team_tokens::VISITORS_SIGNED_OUT,
    &super::people::OWNERS,
    &super::people::SIGNED_OUT,
];

//! Tokens, roles and invitations as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A role: the permissions of its tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AccessRole)]
pub struct Role {
    pub name: String,
    /// Each as `read,write kv/site/*`: verbs, then a kind with a name, which `*` at its end makes a prefix.
    pub rules: Vec<String>,
    /// Whether the role is built in: `admin`, `operator`, `developer`, `reader`.
    pub built_in: bool,
    /// The revision at which the role last changed; 0 for a built-in role.
    pub modified: u64,
}

/// The rules of a role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rules {
    /// 1 to 256 of them, as `read,write kv/site/*`, `read machine` or `write *`.
    pub rules: Vec<String>,
}

/// Creates or replaces a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRole {
    /// A DNS label.
    pub name: String,
    /// As `read,write kv/site/*`.
    pub rules: Vec<String>,
    /// Only if the role's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Deletes a role that no token has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteRole {
    pub name: String,
    /// Only if the role's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Creates a token from the hash of its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// A DNS label.
    pub name: String,
    /// The SHA-256 of the secret in hexadecimal digits; the random secret itself stays with its creator.
    pub hash: String,
    /// 1 to 16 roles.
    pub roles: Vec<String>,
    /// When the token expires; never if this is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
}

/// The name of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenName {
    pub name: String,
}

/// A token without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Token {
    pub name: String,
    pub roles: Vec<String>,
    /// When the token expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Time>,
    /// Whether the token has expired.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
    /// The revision at which it was made.
    pub created: u64,
    /// The start of the hour in which the token was last used; missing if it never was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<Time>,
}

/// The caller, as the server sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// The token that signed in; missing where everything is allowed without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// The caller's permissions.
    pub rules: Vec<String>,
}

/// Invites a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Invite {
    /// The SHA-256 of the invitation's secret in hexadecimal digits.
    pub hash: String,
    /// How long it is valid, in ms; at most a week.
    pub valid_ms: u64,
}

/// The details that a server needs, besides the secret, to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invited {
    /// The API URL of the server that was asked.
    pub url: String,
    /// The SHA-256 of the cluster's CA certificate, by which the new server recognizes the cluster.
    pub authority: String,
}

/// Renews the keys of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewKeys {
    /// The member that gets no new keys, because its disk was stolen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without: Option<u64>,
}

/// The new credentials for clients and backups.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RenewedKeys {
    /// SHA-256 of the certificate of the new authority.
    pub authority: String,
    /// The certificate of the new authority, in PEM.
    pub authority_pem: String,
    /// The key that decrypts the secrets in backups.
    pub recovery_key: String,
}

/// Asks to join with the secret of an invitation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    pub secret: String,
    /// A random id of the new server, so that the same server may ask again.
    pub id: Uuid,
}

/// The answer to a joining server.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Joined {
    /// The cluster name that all members share.
    pub cluster: String,
    /// Where members reach the server that was asked.
    pub peer_address: String,
    /// The keys of the cluster.
    pub keys: String,
}

/// An event of access control.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AccessEvent)]
pub enum Event {
    /// Every request needs a token from here on.
    Required {},
    RoleSet {
        name: String,
        rules: Vec<String>,
    },
    RoleDeleted {
        name: String,
    },
    TokenCreated {
        name: String,
        roles: Vec<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expires: Option<Time>,
    },
    TokenRevoked {
        name: String,
    },
    /// A server may join.
    Invited {
        expires: Time,
    },
    /// A server joined, or is about to.
    InvitationUsed {
        by: Uuid,
    },
    /// An invitation expired.
    InvitationEnded {},
    /// These tokens were used for the first time in this hour.
    TokensUsed {
        names: Vec<String>,
    },
}

/// A stand-in for a token, with its rights.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    /// What is sent in place of the token, to any node.
    pub secret: String,
    /// When the session ends, unless its token is revoked before.
    pub ends: Time,
}

/// The claim to one session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ticket {
    /// Good once, for a minute, at the node that made it.
    pub ticket: String,
}

/// What a site asks of its callers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AccessPolicy)]
pub struct Policy {
    /// Whether every request needs a token.
    pub required: bool,
}

//! Tokens, roles and invitations as JSON.

use super::common::Time;
use super::teams::Quota;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A named set of permissions that can be assigned to tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AccessRole)]
pub struct Role {
    pub name: String,
    /// The permission rules, such as `read,write kv/site/*`. A rule lists verbs, followed by an object kind and name. A
    /// trailing `*` matches names by prefix.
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
    /// The permission rules (1 to 256), such as `read,write kv/site/*`, `read machine` or `write *`.
    pub rules: Vec<String>,
}

/// Creates or replaces a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRole {
    /// The name, which must be a valid DNS label.
    pub name: String,
    /// The permission rules, such as `read,write kv/site/*`.
    pub rules: Vec<String>,
    /// Precondition: the role's `modified` revision must equal this value. Use 0 to require that the role does not
    /// exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Deletes a role. The role must not be assigned to any token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteRole {
    pub name: String,
    /// Precondition: the role's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Creates a token from the hash of its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateToken {
    /// The name, which must be a valid DNS label.
    pub name: String,
    /// The hex-encoded SHA-256 hash of the token's secret. The client generates the random secret and does not include
    /// it in this request.
    pub hash: String,
    /// The roles to assign to the token (1 to 16). The role `team:NAME` makes it a member of a team.
    pub roles: Vec<String>,
    /// When the token expires. Default: never.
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
    /// The creation revision.
    pub created: u64,
    /// When the token was last used, rounded down to the hour. Omitted if the token has never been used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<Time>,
    /// The name of the token that created this one, which may have been revoked since. Omitted if no token was involved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
}

/// The credentials that a token has issued.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = TokenDependents)]
pub struct Dependents {
    /// The tokens that it created, directly or through other tokens.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub descendants: Vec<String>,
    /// The open invitations that it created. If its descendants are revoked too, also theirs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invitations: Vec<Invitation>,
    /// The other tokens whose etcd password it or a descendant has set. These passwords are removed with the descendants.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passwords: Vec<String>,
}

/// What an invitation admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum InvitationKind {
    /// A server, which receives the cluster's keys.
    Server,
    /// An agent. Its invitation is also called a join token.
    Agent,
}

/// An invitation that has not ended, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = OpenInvitation)]
pub struct Invitation {
    /// The first 12 hexadecimal digits of the hash of its secret.
    pub id: String,
    /// What the invitation admits.
    pub kind: InvitationKind,
    /// When the invitation expires, or when its creator's token does, if that is earlier.
    pub expires: Time,
    /// The token that created it. Omitted if no token was involved, or if it predates version 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// Whether a server has used it. Only that server can use it again, to retry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub used: bool,
    /// The name that the agent gets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The serial number of the machine that the agent runs on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The ID of the agent that the new one replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
}

/// The open invitations of servers and agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invitations {
    /// The invitations, in the order in which they expire.
    pub items: Vec<Invitation>,
}

/// The caller's identity and permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// The token that authenticated the request. Omitted if the caller has full access without a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// The caller's permissions. Rules for apps, secrets and files apply only within the caller's teams.
    pub rules: Vec<String>,
}

/// Invites a server to join the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Invite {
    /// The hex-encoded SHA-256 hash of the invitation's secret.
    pub hash: String,
    /// How long the invitation is valid, in milliseconds. Maximum: one week.
    pub valid_ms: u64,
}

/// The details that a server needs, besides the secret, to join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invited {
    /// The API URL of the responding server.
    pub url: String,
    /// The SHA-256 fingerprint of the cluster CA certificate. The new server uses it to verify the cluster.
    pub authority: String,
}

/// Renews the keys of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewKeys {
    /// The ID of a member that must not receive the new keys, for example because its disk was stolen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without: Option<u64>,
}

/// The new credentials for clients and backups.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RenewedKeys {
    /// The SHA-256 fingerprint of the new CA certificate.
    pub authority: String,
    /// The new CA certificate, in PEM format.
    pub authority_pem: String,
    /// The key that decrypts the secrets in backups.
    pub recovery_key: String,
    /// What the renewal has left for an operator to do, such as agents that were offline and derived keys to replace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A request to join the cluster with an invitation secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    pub secret: String,
    /// A random ID that identifies the new server, so that it can retry the request.
    pub id: Uuid,
}

/// The response to a join request.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Joined {
    /// The cluster name that all members share.
    pub cluster: String,
    /// The peer address of the responding server.
    pub peer_address: String,
    /// The keys of the cluster.
    pub keys: String,
}

/// An event related to access control.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AccessEvent)]
pub enum Event {
    /// Access control was enabled. Every request now requires a token.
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
    /// The password with which etcd clients sign in as this token was set.
    PasswordSet {
        name: String,
    },
    /// A token's password was removed, because the token that had set it was revoked.
    PasswordRemoved {
        name: String,
    },
    /// A token's roles were changed.
    TokenRolesSet {
        name: String,
        roles: Vec<String>,
    },
    /// A server was invited to join the cluster.
    Invited {
        expires: Time,
    },
    /// A server used an invitation to join the cluster.
    InvitationUsed {
        by: Uuid,
    },
    /// An invitation was revoked, or was removed after it had ended.
    InvitationEnded {},
    /// The cluster's keys were renewed, which ended all invitations.
    KeysRenewed {},
    /// All sign-ins to apps were ended, because a person was revoked.
    VisitorsSignedOut {},
    /// A token was assigned to a person.
    PersonAssigned {
        name: String,
        person: String,
    },
    /// One person's sign-ins to apps were ended. Each visitor is `email:ADDRESS` or `subject:ID`.
    PersonSignedOut {
        visitors: Vec<String>,
    },
    /// The actor was given access to data. The action is `exec`, `run`, `connect`, `app_download`, `cluster_backup` or
    /// `storage_export`. `granted_at` is set if the access was granted earlier, while the cluster had no quorum.
    DataAccessed {
        action: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        granted_at: Option<Time>,
    },
    /// These tokens were used for the first time in this hour.
    TokensUsed {
        names: Vec<String>,
    },
    /// A team was created, or its quota was changed.
    TeamSet {
        name: String,
        quota: Quota,
    },
    TeamDeleted {
        name: String,
    },
    /// The default quota of teams was changed.
    TeamDefaultsSet {
        quota: Quota,
    },
    /// A team's disk quota or end date was changed.
    TeamTermsSet {
        name: String,
        terms: super::teams::Terms,
    },
    /// The rules for all teams were changed.
    TeamPolicySet {
        policy: super::teams::Policy,
    },
    /// A team was suspended.
    TeamSuspended {
        name: String,
    },
    /// A team's suspension ended.
    TeamResumed {
        name: String,
    },
    /// The deletion of a team with all its contents was requested.
    TeamDeletionRequested {
        name: String,
    },
    /// A member created a token, which the team's members can list and revoke.
    TokenGivenToTeam {
        name: String,
        team: String,
    },
    /// An app, secret or file name was assigned to a team.
    Assigned {
        object: String,
        team: String,
    },
    /// An app's private address was shared with another team, or withdrawn.
    Shared {
        app: String,
        team: String,
        shared: bool,
    },
}

/// A temporary credential with the same permissions as the token that created it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Session {
    /// The session secret. Any node accepts it in place of the token.
    pub secret: String,
    /// When the session expires. Revoking the token ends the session earlier.
    pub ends: Time,
}

/// A ticket that can be exchanged for a session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ticket {
    /// The single-use ticket. Valid for one minute, and only on the node that issued it.
    pub ticket: String,
}

/// The site's access control policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AccessPolicy)]
pub struct Policy {
    /// Whether every request needs a token.
    pub required: bool,
}

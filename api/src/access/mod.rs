//! Tokens, roles, and invitations of new servers.

pub(crate) mod convert;
mod credentials;
pub(crate) mod derived_keys;
pub(crate) mod endings;
pub(crate) mod exposure;
pub(crate) mod inventory;
mod invitations;
mod join;
mod people;
mod renewal;
mod routes;
mod sessions;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::problem::{Problem, codes};
use crate::server::routes::Routes;
use crate::subjects::{self, AffectedObjects, HistoryObject, Life, Role, Subject, Token, named, whole};
use crate::wire::access as wire;
use onward_statemachine::access::{self, Event as Happening};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::{Event as Logged, Fault, View};
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

codes!(access::Refusal {
    /// The token has been revoked.
    TokenUnknown => 401 "token_unknown",
    /// The token has expired.
    TokenExpired => 401 "token_expired",
    /// The token lacks a required permission.
    Forbidden => 403 "forbidden",
    /// A token cannot grant a permission that it does not have.
    GivesMore => 403 "token_gives_more",
    /// A role name, token name or rule is invalid.
    Name => 400 "access_name",
    /// Built-in roles cannot be changed or deleted.
    RoleBuiltIn => 409 "role_built_in",
    /// The role does not exist.
    RoleNotFound => 404 "role_not_found",
    /// A token still has the role.
    RoleInUse => 409 "role_in_use",
    /// The role is not at the expected revision.
    RevisionMismatch => 412 "role_revision_mismatch",
    /// An access control limit, such as the number of roles or tokens, would be exceeded.
    TooMany => 400 "access_too_many",
    /// A token with this name already exists.
    TokenExists => 409 "token_exists",
    /// The token does not exist.
    TokenNotFound => 404 "token_not_found",
    /// Another token has the same secret.
    SecretTaken => 409 "token_secret_taken",
    /// The token's expiration time is in the past.
    ExpiresInPast => 400 "token_expires_in_past",
    /// The invitation's lifetime is out of range.
    InvitationTime => 400 "invitation_time",
    /// The invitation is unknown, already used, expired or revoked.
    InvitationInvalid => 403 "invitation_invalid",
    /// Without access control, this operation is allowed only through a server's Unix socket.
    OnlyLocally => 403 "access_only_locally",
    /// A member of a team lacks a required permission, for example because another team has taken the name.
    OutsideTeam => 403 "outside_team",
    /// A member of several teams must choose the team that owns a new name.
    TeamAmbiguous => 409 "team_ambiguous",
    /// The team of a new token does not exist.
    TeamNotFound => 404 "token_team_not_found",
    /// The settings no longer give the single sign-on session any role.
    SessionSuspended => 401 "session_suspended",
    /// Only an administrator can create a token, or set its password, if it expires later than the caller's token.
    OutlivesCaller => 403 "token_outlives_caller",
    /// The cluster is a restore drill, which rejects the tokens in its backup.
    TokenSuspended => 401 "token_suspended",
    /// A member can create a token only for one of their teams, or for one of its apps.
    NotOfOwnTeam => 403 "token_not_of_own_team",
    /// A token that a member creates must expire within 366 days.
    ExpiryRequired => 400 "token_expiry_required",
    /// The app of a new token does not exist, or belongs to another team.
    AppNotOfTeam => 404 "token_app_not_found",
    /// The token's team is suspended.
    TeamSuspended => 403 "token_team_suspended",
});

pub(crate) fn routes(routes: Routes) -> Routes {
    let modules = [
        invitations::routes,
        routes::routes,
        people::routes,
        credentials::routes,
        join::routes,
        renewal::routes,
        sessions::routes,
        crate::sso::routes,
    ];
    modules.iter().fold(routes, |routes, add| add(routes))
}

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        match self {
            Happening::Required => {
                found.insert(Subject::Settings(subjects::Settings));
            }
            Happening::RoleSet { name, .. } | Happening::RoleDeleted { name } => {
                found.insert(Subject::Role(Role(name.clone())));
            }
            Happening::TokenCreated { name, .. }
            | Happening::TokenRevoked { name }
            | Happening::PasswordSet { name, .. }
            | Happening::PasswordRemoved { name }
            | Happening::TokenRolesSet { name, .. }
            | Happening::TokenGivenToTeam { name, .. }
            | Happening::PersonAssigned { name, .. }
            | Happening::SignedIn { name, .. } => {
                found.insert(Subject::Token(Token(name.clone())));
            }
            Happening::TokensUsed { names } => {
                found.extend(names.iter().cloned().map(|name| Subject::Token(Token(name))));
            }
            Happening::DataAccessed(access) => {
                found.extend(access.app().map(|app| Subject::App(Name(app.to_owned()))));
            }
            Happening::Invited { .. }
            | Happening::PersonSignedOut { .. }
            | Happening::InvitationUsed { .. }
            | Happening::InvitationEnded { .. }
            | Happening::KeysRenewed
            | Happening::VisitorsSignedOut => {}
        }
    }
}

impl HistoryObject for Role {
    const FORM: &'static str = "role/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "role").map(Role))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "role/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Role, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        match event {
            Logged::Access(Happening::RoleSet { name, .. } | Happening::RoleDeleted { name }) => {
                *name == self.0
            }
            _ => false,
        }
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(access::role(view, &self.0)?.map(|role| whole(role.created, role.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(access::role(view, &self.0)?.map(|row| shown(&wire::Role::convert_from((self.0.clone(), row)))))
    }
}

impl HistoryObject for Token {
    const FORM: &'static str = "token/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "token").map(Token))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "token/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::Token, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        match event {
            Logged::Access(
                Happening::TokenCreated { name, .. }
                | Happening::TokenRevoked { name }
                | Happening::PasswordSet { name, .. }
                | Happening::PasswordRemoved { name }
                | Happening::TokenRolesSet { name, .. }
                | Happening::TokenGivenToTeam { name, .. }
                | Happening::PersonAssigned { name, .. }
                | Happening::SignedIn { name, .. },
            ) => *name == self.0,
            _ => false,
        }
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(access::token(view, &self.0)?.map(|token| (token.created, None)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(access::token(view, &self.0)?.map(|row| shown(&wire::Token::convert_from((self.0.clone(), row)))))
    }
}

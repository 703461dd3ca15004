use super::grants::{Grants, Needs, Objects};
use super::query::{grants_of, grants_of_actor, is_required, is_unnoted, role, token, token_of};
use super::rules::{BUILT_IN, Kind, Rule, Verb, built_in, built_in_at, of_members};
use super::types::*;
use super::{DataAccess, Event, invitations, lineage, people, sso, team_tokens, users};
use crate::core::{
    Accepted, Context, Decision, DiskEffect, Fault, Millis, NameError, Properties, Range, Revision, Span,
    Stop, View, check_label,
};
use crate::deployments::apps::{self, Name};
use crate::log::system;
use crate::teams;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use uuid::Uuid;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// From here on every request needs a token. There is no way back.
    Require,
    /// Create or replace a role.
    SetRole {
        name: String,
        rules: Vec<Rule>,
        /// The role's expected modified revision; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Delete a role that no token has.
    DeleteRole { name: String, expect: Option<Revision> },
    /// Create a token, whose secret allows signing in.
    CreateToken {
        name: String,
        /// The hash of the secret.
        hash: Hash,
        roles: Vec<String>,
        /// The end of its validity, by log time.
        expires: Option<Millis>,
    },
    /// Revoke a token.
    RevokeToken { name: String },
    /// Let one server join with a secret.
    Invite {
        /// The hash of the secret.
        hash: Hash,
        valid_ms: u64,
    },
    /// A server joins with the secret that it was given.
    UseInvitation {
        hash: Hash,
        /// The joining server, which may repeat the request.
        by: Uuid,
    },
    /// Note that these tokens are used. From level [`USES_FEATURE_LEVEL`] on.
    NoteUses { names: BTreeSet<String> },
    /// Start a session for a person whom the identity provider has confirmed, if the person has a role. Only servers propose this.
    SignIn {
        name: String,
        hash: Hash,
        identity: Identity,
        valid_ms: u64,
    },
    /// End the caller's own single sign-on session.
    SignOut,
    /// Set the password of a token.
    SetPassword { name: String, password: Password },
    /// Give a token another role.
    GrantRole { name: String, role: String },
    /// Take a role from a token.
    RevokeRole { name: String, role: String },
    /// Revoke a token and all tokens that it created, directly or through others.
    RevokeWithDescendants { name: String },
    /// End a server's invitation, if it exists.
    RevokeInvitation { hash: Hash },
    /// Record that the cluster's keys are renewed, which ends all invitations of servers and agents.
    NoteKeyRenewal,
    /// Revoke a token, and all sessions and tokens that stem from the same person.
    RevokePerson { name: String },
    /// Record who owns a token, by e-mail address. This and the following require [`INVENTORY_FEATURE_LEVEL`].
    AssignPerson { name: String, person: String },
    /// Revoke all sessions and tokens of a person, and end the person's sign-ins to apps.
    RevokeAllOf { person: String },
    /// Record that the caller is given access to data. A server proposes this after its own check of the permission.
    NoteAccess(DataAccess),
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::SetRole { .. } | Command::CreateToken { .. } | Command::Invite { .. } => {
                DiskEffect::Grows
            }
            // An operator must be able to sign in to free a full disk.
            Command::Require
            | Command::UseInvitation { .. }
            | Command::NoteUses { .. }
            | Command::SetPassword { .. }
            | Command::GrantRole { .. }
            | Command::NoteKeyRenewal
            | Command::AssignPerson { .. }
            | Command::SignIn { .. } => DiskEffect::Keeps,
            // A shell is how a team deletes the files that fill a disk.
            Command::NoteAccess(_)
            | Command::RevokeAllOf { .. }
            | Command::DeleteRole { .. }
            | Command::RevokeToken { .. }
            | Command::RevokeWithDescendants { .. }
            | Command::RevokeInvitation { .. }
            | Command::RevokeRole { .. }
            | Command::RevokePerson { .. }
            | Command::SignOut => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::SetRole { rules, .. } => rules
                .iter()
                .map(Rule::feature_level)
                .fold(FEATURE_LEVEL, u32::max),
            Command::NoteUses { .. } => USES_FEATURE_LEVEL,
            Command::SignIn { .. } | Command::SignOut => SSO_FEATURE_LEVEL,
            Command::SetPassword { .. } | Command::GrantRole { .. } | Command::RevokeRole { .. } => {
                USERS_FEATURE_LEVEL
            }
            Command::RevokeWithDescendants { .. }
            | Command::RevokeInvitation { .. }
            | Command::RevokePerson { .. }
            | Command::NoteKeyRenewal => LINEAGE_FEATURE_LEVEL,
            Command::AssignPerson { .. } | Command::RevokeAllOf { .. } | Command::NoteAccess(_) => {
                INVENTORY_FEATURE_LEVEL
            }
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self {
            Command::Require
            | Command::SignIn { .. }
            | Command::RevokePerson { .. }
            | Command::AssignPerson { .. }
            | Command::RevokeAllOf { .. } => {
                need(Verb::Write, Kind::Token, Objects::Prefix(b""));
            }
            // `decide` checks the password's owner, who may change it.
            Command::SignOut | Command::SetPassword { .. } | Command::NoteAccess(_) => {}
            Command::SetRole { name, .. } | Command::DeleteRole { name, .. } => {
                need(Verb::Write, Kind::Role, Objects::named(name));
            }
            Command::CreateToken { name, .. }
            | Command::RevokeToken { name }
            | Command::RevokeWithDescendants { name }
            | Command::GrantRole { name, .. }
            | Command::RevokeRole { name, .. } => {
                need(Verb::Write, Kind::Token, Objects::named(name));
            }
            Command::Invite { .. }
            | Command::UseInvitation { .. }
            | Command::RevokeInvitation { .. }
            | Command::NoteKeyRenewal => {
                need(Verb::Write, Kind::Invitation, Objects::ONLY);
            }
            // Only members propose this command.
            Command::NoteUses { .. } => need(Verb::Write, Kind::Cluster, Objects::ONLY),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("token `{token}` has been revoked")]
    TokenUnknown { token: String },
    #[error("token `{token}` has expired")]
    TokenExpired { token: String },
    /// No role of the token allows it.
    #[error("permission denied: token `{token}` lacks the permission `{missing}`")]
    Forbidden {
        token: String,
        /// The missing permission, written as a rule.
        missing: String,
    },
    /// A token cannot grant permissions that it lacks.
    #[error("token `{token}` cannot grant `{rule}` because it does not have that permission")]
    GivesMore { token: String, rule: String },
    #[error(transparent)]
    Name(NameError),
    #[error("cannot change or delete built-in role `{name}` (built-in roles: {})", BUILT_IN.join(", "))]
    RoleBuiltIn { name: String },
    #[error("role `{name}` not found")]
    RoleNotFound { name: String },
    #[error("role `{name}` is in use by token `{token}`; revoke the token first")]
    RoleInUse { name: String, token: String },
    #[error("revision mismatch: role `{name}` is at revision {actual}, expected {expected}")]
    RevisionMismatch {
        name: String,
        expected: Revision,
        /// 0 where there is none.
        actual: Revision,
    },
    #[error("too many {}: {count} (maximum {max})", crate::wording::reword(.what))]
    TooMany { what: String, count: usize, max: usize },
    #[error("token `{name}` already exists; revoke it first or choose a different name")]
    TokenExists { name: String },
    #[error("token `{name}` not found")]
    TokenNotFound { name: String },
    /// The hash is that of another token: the secret was not made at random.
    #[error("another token has the same secret; generate a new secret")]
    SecretTaken,
    #[error("the expiration time is in the past")]
    ExpiresInPast,
    #[error("the invitation lifetime must be between 1 and {INVITATION_MS_MAX} ms (got {valid_ms} ms)")]
    InvitationTime { valid_ms: u64 },
    #[error(
        "the invitation is unknown, already used, expired or revoked; create a new one with `onward cluster invite`"
    )]
    InvitationInvalid,
    /// The request has no token, since none is required.
    #[error(
        "while access control is disabled, `{missing}` is allowed only through a server's local socket; \
         enable access control with `onward secure` (for a development cluster, `onward dev --secure`), or run \
         `onward --server unix:DATA_DIR/onward.sock ...` on a server, with the `data_dir` of its configuration file"
    )]
    OnlyLocally { missing: String },
    /// As `Forbidden`, for a member of a team.
    #[error("permission denied: token `{token}` lacks the permission `{missing}`; {}", hint_for_members(.missing, .teams))]
    OutsideTeam {
        token: String,
        missing: String,
        teams: Vec<String>,
    },
    #[error(
        "you are a member of several teams ({}); run `onward team assign TEAM {object}` to choose the owner, then retry",
        .teams.join(", ")
    )]
    TeamAmbiguous {
        object: teams::Object,
        teams: Vec<String>,
    },
    #[error("team `{name}` not found; create it with `onward team create {name}`")]
    TeamNotFound { name: String },
    #[error(
        "the session `{token}` has no role any more, because `sso.roles`, `sso.issuer` or its team has changed"
    )]
    SessionSuspended { token: String },
    #[error(
        "token `{token}` expires in {}, so it cannot give access that lasts longer; choose an earlier expiration \
         time, or ask an administrator",
        Span(*.left_ms)
    )]
    OutlivesCaller { token: String, left_ms: u64 },
    #[error(
        "token `{token}` is suspended, because it predates a restore, a restore drill or a forced activation of this \
         cluster; on a server's Unix socket, an administrator can repeat any lost revocations, and accept the other tokens with \
         `onward recovery resume tokens`"
    )]
    TokenSuspended { token: String },
    #[error(
        "a member can create a token only for one of their own teams (`{}`) or for one of its apps; use `--team TEAM` without `--role`",
        .teams.join("`, `")
    )]
    NotOfOwnTeam { teams: Vec<String> },
    #[error(
        "a token that a member creates must expire within 366 days; pass `--expires`, such as `--expires 90d`"
    )]
    ExpiryRequired,
    #[error("team `{team}` has no app `{app}`; create the app before its token")]
    AppNotOfTeam { team: String, app: String },
    #[error("team `{team}` is suspended, so token `{token}` is rejected; ask an operator")]
    TeamSuspended { team: String, token: String },
}

fn hint_for_members(missing: &str, teams: &[String]) -> String {
    let teams = teams.join("`, `");
    let object = missing.strip_prefix("read ").or(missing.strip_prefix("write "));
    match object.and_then(|object| object.parse::<teams::Object>().ok()) {
        Some(object) if !object.name.ends_with('*') => {
            format!(
                "`{object}` does not belong to team `{teams}`; if you meant to create it, the name is taken: try again, or choose another name; if a deleted team left it behind, an operator can release it with `onward team assign`"
            )
        }
        _ => format!("membership in team `{teams}` does not include it"),
    }
}

fn refuse<T>(refusal: Refusal) -> Result<T, Stop<Refusal>> {
    Err(Stop::Refuse(refusal))
}

pub(super) fn check_count(what: &str, count: usize, max: usize) -> Result<(), Stop<Refusal>> {
    if count <= max {
        return Ok(());
    }
    let what = what.to_owned();
    refuse(Refusal::TooMany { what, count, max })
}

fn check_name(field: &str, name: &str) -> Result<(), Stop<Refusal>> {
    check_label(field, name).map_err(|error| Stop::Refuse(Refusal::Name(error)))
}

/// Refuses rules that grant more than the calling token has.
fn check_given(view: &dyn View, ctx: &Context, rules: &[Rule]) -> Result<(), Stop<Refusal>> {
    let Some(token) = ctx.actor.token() else {
        return Ok(());
    };
    let grants = match is_required(view)? {
        true => grants_of(view, token, ctx.now)?.map_err(Stop::Refuse)?,
        false => Grants::All,
    };
    let feature_level = system::gate(view)?.feature_level.max(FEATURE_LEVEL);
    match rules.iter().find(|rule| !grants.include(rule, feature_level)) {
        None => Ok(()),
        Some(rule) => refuse(Refusal::GivesMore {
            token: token.to_owned(),
            rule: rule.to_string(),
        }),
    }
}

/// Only a member of a team, or a token that controls the team and its objects, can add members.
fn check_membership_given(view: &dyn View, ctx: &Context, team: &str) -> Result<(), Stop<Refusal>> {
    let name = team.to_owned();
    if !teams::exists(view, team)? {
        return refuse(Refusal::TeamNotFound { name });
    }
    if grants_of_actor(view, ctx)?.is_member_of(team) {
        return Ok(());
    }
    let control = Rule {
        verbs: [Verb::Read, Verb::Write].into(),
        kind: Some(Kind::Team),
        name,
    };
    check_given(view, ctx, &[&[control][..], &of_members()].concat())
}

fn check_expected(view: &dyn View, name: &str, expect: Option<Revision>) -> Result<(), Stop<Refusal>> {
    let actual = role(view, name)?.map_or(Revision(0), |role| role.modified);
    match expect {
        Some(expected) if expected != actual => refuse(Refusal::RevisionMismatch {
            name: name.to_owned(),
            expected,
            actual,
        }),
        _ => Ok(()),
    }
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match command {
        Command::Require if is_required(view)? => Ok(Accepted::unchanged()),
        Command::Require => Ok(Accepted::event(Event::Required)),
        Command::SetRole { name, rules, expect } => set_role(view, ctx, name, rules, *expect),
        Command::DeleteRole { name, expect } => {
            check_not_built_in(name)?;
            if role(view, name)?.is_none() {
                return refuse(Refusal::RoleNotFound { name: name.clone() });
            }
            check_expected(view, name, *expect)?;
            if let Some(token) = token_with(view, name)? {
                let name = name.clone();
                return refuse(Refusal::RoleInUse { name, token });
            }
            Ok(Accepted::event(Event::RoleDeleted { name: name.clone() }))
        }
        Command::CreateToken {
            name,
            hash,
            roles,
            expires,
        } => {
            let team = team_tokens::check_new(view, ctx, name, roles, *expires)?;
            check_new_token(view, ctx, name, roles, *expires, team.is_some())?;
            if token_of(view, hash)?.is_some() {
                return refuse(Refusal::SecretTaken);
            }
            let mut events = vec![Event::TokenCreated {
                name: name.clone(),
                hash: *hash,
                roles: roles.clone(),
                expires: *expires,
            }];
            let name = name.clone();
            events.extend(team.map(|team| Event::TokenGivenToTeam { name, team }));
            Ok(Accepted::events(events))
        }
        Command::RevokePerson { name } => team_tokens::revoke_person(view, name),
        Command::AssignPerson { name, person } => people::assign(view, name, person),
        Command::RevokeAllOf { person } => people::revoke(view, person),
        Command::NoteAccess(access) => Ok(Accepted::event(Event::DataAccessed(access.clone()))),
        Command::RevokeToken { name } => match token(view, name)? {
            Some(_) => Ok(Accepted::event(Event::TokenRevoked { name: name.clone() })),
            None => refuse(Refusal::TokenNotFound { name: name.clone() }),
        },
        Command::Invite { hash, valid_ms } => invitations::invite(view, ctx, hash, *valid_ms),
        Command::SignIn {
            name,
            hash,
            identity,
            valid_ms,
        } => sso::sign_in(view, ctx, name, hash, identity, *valid_ms),
        Command::SignOut => sso::sign_out(view, ctx),
        Command::SetPassword { name, password } => users::set_password(view, ctx, name, password),
        Command::GrantRole { name, role } => users::grant_role(view, ctx, name, role),
        Command::RevokeRole { name, role } => users::revoke_role(view, name, role),
        Command::UseInvitation { hash, by } => invitations::accept(view, ctx, *hash, *by),
        Command::RevokeInvitation { hash } => invitations::revoke(view, *hash),
        Command::RevokeWithDescendants { name } => lineage::revoke_with_descendants(view, ctx, name),
        Command::NoteKeyRenewal => Ok(Accepted::event(Event::KeysRenewed)),
        Command::NoteUses { names } => {
            let mut new = BTreeSet::new();
            for name in names {
                if is_unnoted(view, name, ctx.now)? {
                    new.insert(name.clone());
                }
            }
            Ok(match new.is_empty() {
                true => Accepted::unchanged(),
                false => Accepted::event(Event::TokensUsed { names: new }),
            })
        }
    }
}

fn check_not_built_in(name: &str) -> Result<(), Stop<Refusal>> {
    match built_in(name) {
        None => Ok(()),
        Some(_) => refuse(Refusal::RoleBuiltIn {
            name: name.to_owned(),
        }),
    }
}

fn set_role(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    rules: &[Rule],
    expect: Option<Revision>,
) -> Decision<Event, Refusal> {
    check_name("name", name)?;
    check_not_built_in(name)?;
    check_count("rules", rules.len(), RULES_MAX)?;
    for rule in rules {
        check_count(
            "bytes in the name of a rule",
            rule.name.len(),
            RULE_NAME_BYTES_MAX,
        )?;
    }
    check_expected(view, name, expect)?;
    check_given(view, ctx, rules)?;
    match role(view, name)? {
        Some(there) if there.rules == rules => return Ok(Accepted::unchanged()),
        Some(_) => {}
        None => check_count(
            "roles",
            1 + ROLES.list(view, &Range::all(), ROLES_MAX)?.len(),
            ROLES_MAX,
        )?,
    }
    Ok(Accepted::event(Event::RoleSet {
        name: name.to_owned(),
        rules: rules.to_vec(),
    }))
}

/// Refuses roles that do not exist, or that grant more than the calling token has.
pub(super) fn check_roles(view: &dyn View, ctx: &Context, roles: &[String]) -> Result<(), Stop<Refusal>> {
    check_count("roles of a token", roles.len(), TOKEN_ROLES_MAX)?;
    let level = system::gate(view)?.feature_level;
    for name in roles {
        if let Some((team, Some(app))) = team_tokens::team_of_role(name)
            && level >= teams::TERMS_FEATURE_LEVEL
        {
            check_membership_given(view, ctx, team)?;
            let app = Name(app.to_owned());
            if apps::get(view, &app)?.is_none() || teams::team_of(view, &app)? != team {
                let team = team.to_owned();
                return refuse(Refusal::AppNotOfTeam { team, app: app.0 });
            }
            continue;
        }
        if let Some(team) = name.strip_prefix(teams::ROLE_PREFIX)
            && level >= teams::FEATURE_LEVEL
        {
            check_membership_given(view, ctx, team)?;
            continue;
        }
        let rules = match built_in_at(name, level) {
            Some(rules) => rules,
            None => match role(view, name)? {
                Some(role) => role.rules,
                None => return refuse(Refusal::RoleNotFound { name: name.clone() }),
            },
        };
        check_given(view, ctx, &rules)?;
    }
    Ok(())
}

fn check_new_token(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    roles: &[String],
    expires: Option<Millis>,
    is_of_team: bool,
) -> Result<(), Stop<Refusal>> {
    check_name("name", name)?;
    check_roles(view, ctx, roles)?;
    if expires.is_some_and(|expires| expires <= ctx.now) {
        return refuse(Refusal::ExpiresInPast);
    }
    // A session lasts hours, which is useless for CI. The token remains tied to the person.
    let is_session = ctx
        .actor
        .token()
        .map(|caller| sso::identity(view, caller))
        .transpose()?;
    if !is_of_team || is_session.flatten().is_none() {
        lineage::check_lifetime(view, ctx, expires)?;
    }
    if token(view, name)?.is_some() {
        return refuse(Refusal::TokenExists {
            name: name.to_owned(),
        });
    }
    check_count(
        "tokens",
        1 + TOKENS.list(view, &Range::all(), TOKENS_MAX)?.len(),
        TOKENS_MAX,
    )
}

/// A token that has a role.
fn token_with(view: &dyn View, role: &str) -> Result<Option<String>, Fault> {
    let tokens = TOKENS.list(view, &Range::all(), TOKENS_MAX)?;
    let found = tokens
        .into_iter()
        .find(|(_, token)| token.roles.iter().any(|name| name == role));
    Ok(found.map(|(name, _)| name))
}

use super::command::Refusal;
use super::grants::Grants;
use super::rules::{BUILT_IN, Kind, Rule, Verb, built_in_at};
use super::sso::{identity, roles_of_identity};
use super::team_tokens::{self, team_of_role};
use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View};
use crate::deployments::apps::Name;
use crate::log::system;
use crate::teams::{self, Owners};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Whether every request needs a token.
pub fn is_required(view: &dyn View) -> Result<bool, Fault> {
    Ok(SETTINGS.get(view, &())?.unwrap_or_default().required)
}

pub fn role(view: &dyn View, name: &str) -> Result<Option<Role>, Fault> {
    ROLES.get(view, &name.to_owned())
}

/// The roles after `after`, excluding built-in roles.
pub fn roles(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, Role), String>, Fault> {
    ROLES.page(view, Range::all(), Order::Ascending, after, limit)
}

pub fn token(view: &dyn View, name: &str) -> Result<Option<Token>, Fault> {
    TOKENS.get(view, &name.to_owned())
}

pub fn tokens(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(String, Token), String>, Fault> {
    TOKENS.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The tokens with a role for a team or for one of its apps.
pub fn tokens_of_team(view: &dyn View, team: &str) -> Result<Vec<(String, Token)>, Fault> {
    let is_of_team = |role: &String| team_of_role(role).is_some_and(|(own, _)| own == team);
    let mut tokens = TOKENS.list(view, &Range::all(), TOKENS_MAX)?;
    tokens.retain(|(_, token)| token.roles.iter().any(is_of_team));
    Ok(tokens)
}

/// The name of the token whose secret has this hash.
pub fn token_of(view: &dyn View, hash: &Hash) -> Result<Option<String>, Fault> {
    TOKEN_HASHES.get(view, &hash.to_vec())
}

pub fn invitation(view: &dyn View, hash: &Hash) -> Result<Option<Invitation>, Fault> {
    INVITATIONS.get(view, &hash.to_vec())
}

/// The start of the hour in which a token was last used.
pub fn last_used(view: &dyn View, name: &str) -> Result<Option<Millis>, Fault> {
    TOKEN_USES.get(view, &name.to_owned())
}

/// Whether to record a use of this token at `now`: the token exists, and no use is recorded for this hour.
pub fn is_unnoted(view: &dyn View, name: &str, now: Millis) -> Result<bool, Fault> {
    let is_noted = last_used(view, name)?.is_some_and(|hour| hour >= hour_of(now));
    Ok(!is_noted && token(view, name)?.is_some())
}

/// The permissions of a token at `now`.
pub fn grants_of(view: &dyn View, name: &str, now: Millis) -> Result<Result<Grants, Refusal>, Fault> {
    grants_with(view, name, now, &mut Arc::default())
}

/// The permissions of a token that is limited to one app.
pub fn grants_for_app(view: &dyn View, app: &Name) -> Result<Grants, Fault> {
    let permissions = Permissions {
        apps: vec![(teams::team_of(view, app)?, app.clone())],
        ..Permissions::default()
    };
    Grants::of(view, permissions, &mut Arc::default())
}

/// As [`grants_of`], with a cache of the owners.
pub fn grants_with(
    view: &dyn View,
    name: &str,
    now: Millis,
    owners: &mut Arc<Owners>,
) -> Result<Result<Grants, Refusal>, Fault> {
    match permissions_of(view, name, now)? {
        Ok(permissions) => Grants::of(view, permissions, owners).map(Ok),
        Err(refusal) => Ok(Err(refusal)),
    }
}

/// The permissions of the actor of a command, for an area whose rules depend on its own state.
pub(crate) fn grants_of_actor(view: &dyn View, ctx: &crate::core::Context) -> Result<Grants, Fault> {
    match ctx.actor.token() {
        Some(token) if is_required(view)? => {
            Ok(grants_of(view, token, ctx.now)?.unwrap_or_else(|_| Grants::rules(Vec::new())))
        }
        _ => Ok(Grants::All),
    }
}

/// Whether a name is a built-in role, a stored role or the role of a team's members.
pub fn role_exists(view: &dyn View, name: &str) -> Result<bool, Fault> {
    match name.strip_prefix(teams::ROLE_PREFIX) {
        Some(team) => teams::exists(view, team),
        None => Ok(BUILT_IN.contains(&name) || role(view, name)?.is_some()),
    }
}

/// The current roles of a token. A session has none of its own.
pub fn roles_of(view: &dyn View, name: &str, token: &Token) -> Result<Vec<String>, Fault> {
    if token.roles.is_empty()
        && let Some(identity) = identity(view, name)?
    {
        let mut roles = Vec::new();
        for role in roles_of_identity(view, &identity)? {
            if !is_of_later_team(view, &role, token)? {
                roles.push(role);
            }
        }
        return Ok(roles);
    }
    Ok(token.roles.clone())
}

/// A session does not join a team that was created after it, because its groups may be those of an earlier team of that name.
fn is_of_later_team(view: &dyn View, role: &str, session: &Token) -> Result<bool, Fault> {
    match team_of_role(role) {
        Some((team, _)) if team_tokens::is_enabled(view)? => {
            Ok(teams::get(view, team)?.is_some_and(|team| team.created > session.created))
        }
        _ => Ok(false),
    }
}

/// What the roles of a token give it.
#[derive(Default)]
pub(super) struct Permissions {
    pub(super) rules: Vec<Rule>,
    pub(super) member_of: BTreeSet<String>,
    /// The single apps that the token is for, each with its team.
    pub(super) apps: Vec<(String, Name)>,
    /// The token's own name, if it may manage the tokens of its teams.
    pub(super) manager: Option<String>,
}

/// A role or a team that was deleted gives nothing.
pub(super) fn permissions_of(
    view: &dyn View,
    name: &str,
    now: Millis,
) -> Result<Result<Permissions, Refusal>, Fault> {
    let Some(found) = token(view, name)? else {
        let token = name.to_owned();
        return Ok(Err(Refusal::TokenUnknown { token }));
    };
    if crate::recovery::suspends_token(view, found.created)? {
        let token = name.to_owned();
        return Ok(Err(Refusal::TokenSuspended { token }));
    }
    let roles = roles_of(view, name, &found)?;
    if found.expires.is_some_and(|expires| expires <= now) {
        let token = name.to_owned();
        return Ok(Err(Refusal::TokenExpired { token }));
    }
    if roles.is_empty() && identity(view, name)?.is_some() {
        let token = name.to_owned();
        return Ok(Err(Refusal::SessionSuspended { token }));
    }
    let level = system::gate(view)?.feature_level;
    let mut permissions = Permissions::default();
    let (token, mut suspended) = (name.to_owned(), None);
    for name in &roles {
        if let Some(rules) = built_in_at(name, level) {
            permissions.rules.extend(rules);
        } else if let Some(role) = role(view, name)? {
            permissions.rules.extend(role.rules);
        } else if let Some((team, app)) = team_of_role(name)
            && level >= teams::FEATURE_LEVEL
            && teams::exists(view, team)?
        {
            if teams::suspension(view, team)?.is_some() {
                suspended = Some(team.to_owned());
                continue;
            }
            if let Some(app) = app {
                permissions.apps.push((team.to_owned(), Name(app.to_owned())));
                continue;
            }
            if team != teams::DEFAULT && team_tokens::is_enabled(view)? {
                permissions.manager = Some(token.clone());
            }
            permissions.member_of.insert(team.to_owned());
            permissions.rules.push(Rule {
                verbs: [Verb::Read].into(),
                kind: Some(Kind::Team),
                name: team.to_owned(),
            });
        }
    }
    match suspended {
        Some(team) if permissions.rules.is_empty() && permissions.apps.is_empty() => {
            Ok(Err(Refusal::TeamSuspended { team, token }))
        }
        _ => Ok(Ok(permissions)),
    }
}

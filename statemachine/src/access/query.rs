use super::command::Refusal;
use super::grants::Grants;
use super::rules::{Rule, built_in_at};
use super::sso::{identity, roles_of_identity};
use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View};
use crate::log::system;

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
    match rules_of(view, name, now)? {
        Ok(rules) => Grants::of(view, rules).map(Ok),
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

/// The current roles of a token. A session has none of its own.
pub fn roles_of(view: &dyn View, name: &str, token: &Token) -> Result<Vec<String>, Fault> {
    if token.roles.is_empty()
        && let Some(identity) = identity(view, name)?
    {
        return roles_of_identity(view, &identity);
    }
    Ok(token.roles.clone())
}

/// The rules of all roles of a token. A role that was deleted allows nothing.
pub(super) fn rules_of(
    view: &dyn View,
    name: &str,
    now: Millis,
) -> Result<Result<Vec<Rule>, Refusal>, Fault> {
    let Some(found) = token(view, name)? else {
        let token = name.to_owned();
        return Ok(Err(Refusal::TokenUnknown { token }));
    };
    let roles = roles_of(view, name, &found)?;
    let is_withdrawn = roles.is_empty() && identity(view, name)?.is_some();
    if is_withdrawn || found.expires.is_some_and(|expires| expires <= now) {
        let token = name.to_owned();
        return Ok(Err(Refusal::TokenExpired { token }));
    }
    let (mut rules, level) = (Vec::new(), system::gate(view)?.feature_level);
    for name in &roles {
        match built_in_at(name, level) {
            Some(own) => rules.extend(own),
            None => rules.extend(role(view, name)?.map(|role| role.rules).unwrap_or_default()),
        }
    }
    Ok(Ok(rules))
}

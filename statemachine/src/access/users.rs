//! What etcd's users add to tokens: a password, and roles that change. Single sign-on sessions have neither.

use super::command::{Refusal, check_roles};
use super::query::{grants_of_actor, token};
use super::types::*;
use super::{Event, Kind, Objects, Verb, identity, lineage};
use crate::core::{Accepted, Context, Decision, Fault, Stop, View};

pub fn password(view: &dyn View, token: &str) -> Result<Option<Password>, Fault> {
    PASSWORDS.get(view, &token.to_owned())
}

fn user(view: &dyn View, name: &str) -> Result<Token, Stop<Refusal>> {
    match token(view, name)? {
        Some(token) if identity(view, name)?.is_none() => Ok(token),
        _ => Err(Stop::Refuse(Refusal::TokenNotFound {
            name: name.to_owned(),
        })),
    }
}

/// Setting another token's password gives access to that token, so the caller needs all of its permissions, for as long.
pub(super) fn set_password(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    password: &Password,
) -> Decision<Event, Refusal> {
    let caller = ctx.actor.token().unwrap_or_default();
    let grants = grants_of_actor(view, ctx)?;
    if caller != name && !grants.has_rule(Verb::Write, Kind::Token, Objects::named(name)) {
        return Err(Stop::Refuse(
            grants.refusal(caller, format!("write token/{name}")),
        ));
    }
    let user = user(view, name)?;
    check_roles(view, ctx, &user.roles)?;
    lineage::check_lifetime(view, ctx, user.expires)?;
    Ok(Accepted::event(Event::PasswordSet {
        name: name.to_owned(),
        password: password.clone(),
    }))
}

pub(super) fn grant_role(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    role: &String,
) -> Decision<Event, Refusal> {
    let mut roles = user(view, name)?.roles;
    if roles.contains(role) {
        return Ok(Accepted::unchanged());
    }
    roles.push(role.clone());
    check_roles(view, ctx, &roles)?;
    Ok(Accepted::event(Event::TokenRolesSet {
        name: name.to_owned(),
        roles,
    }))
}

pub(super) fn revoke_role(view: &dyn View, name: &str, role: &String) -> Decision<Event, Refusal> {
    let mut roles = user(view, name)?.roles;
    if !roles.contains(role) {
        return Ok(Accepted::unchanged());
    }
    roles.retain(|other| other != role);
    Ok(Accepted::event(Event::TokenRolesSet {
        name: name.to_owned(),
        roles,
    }))
}

//! Checks a command against a caller's permissions.
//!
//! Texts that this file puts into refusals or events are frozen: see `compat::wording`.

use super::command::{Refusal, check_count};
use super::grants::{Grants, Objects};
use super::query::{is_required, permissions_of};
use super::rules::{Kind, Verb};
use super::{pushes, team_tokens};
use crate::areas::Command;
use crate::core::{Context, Fault, Stop, View};
use crate::teams::{self, NAMES_MAX, Object};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The permission that `command` needs and `grants` lack, written as a rule.
pub fn missing(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    if *grants == Grants::All {
        return Ok(None);
    }
    missing_with(view, &grants.with_claims(claims(view, grants, command)?), command)
}

/// Whether this is a command of the key-value store that `grants` allow. Unlike [`missing`], it needs no state.
pub fn allows_keys(grants: &Grants, command: &Command) -> bool {
    let mut is_allowed = matches!(command, Command::Kv(_));
    if is_allowed {
        command.needs(&mut |verb, kind, objects| is_allowed &= grants.allow(verb, kind, objects));
    }
    is_allowed
}

/// The free names in a command that the caller's team would get.
fn claims(view: &dyn View, grants: &Grants, command: &Command) -> Result<BTreeSet<Object>, Fault> {
    let mut named = BTreeSet::new();
    command.needs(&mut |_, kind, objects| named.extend(objects.owned(kind)));
    let mut claims = BTreeSet::new();
    for object in named {
        if grants.may_claim(view, &object)? {
            claims.insert(object);
        }
    }
    Ok(claims)
}

/// As [`missing`], for grants that already include the command's claims.
fn missing_with(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    match missing_for_objects(view, grants, command)? {
        None => pushes::missing(view, grants, command),
        missing => Ok(missing),
    }
}

/// As [`missing`], for the objects that the command itself names.
fn missing_for_objects(view: &dyn View, grants: &Grants, command: &Command) -> Result<Option<String>, Fault> {
    // `decide` checks the tokens that members create.
    if matches!(command, Command::Access(super::Command::CreateToken { .. })) && grants.manages_tokens() {
        return Ok(None);
    }
    let (mut missing, mut written) = (None, BTreeSet::new());
    command.needs(&mut |verb, kind, objects| {
        if missing.is_none() && !grants.allow(verb, kind, objects) {
            missing = Some(format!("{verb} {}", objects.describe(kind)));
        }
        if let (Verb::Write, Kind::App, Objects::One(name)) = (verb, kind, objects) {
            written.insert(name.to_vec());
        }
    });
    for app in written {
        if missing.is_none() {
            missing = grants.withheld(view, &app)?.map(|name| reading(&name));
        }
    }
    Ok(missing)
}

/// The permission to read a secret, written as a rule.
pub fn reading(secret: &str) -> String {
    format!("{} {}/{secret}", Verb::Read, Kind::Secret)
}

/// Refuses a command that the calling token may not run. Returns the events by which the token's team claims new names.
pub(crate) fn authorize(
    view: &dyn View,
    ctx: &Context,
    command: &Command,
) -> Result<Vec<teams::Event>, Stop<Refusal>> {
    let Some(token) = ctx.actor.token() else {
        return Ok(Vec::new());
    };
    match authorize_token(view, ctx, token, command) {
        // The usual outcome is the same without access control, which saves a read for each write.
        Ok(events) if events.is_empty() => Ok(events),
        Ok(_) | Err(Stop::Refuse(_)) if !is_required(view)? => Ok(Vec::new()),
        outcome => outcome,
    }
}

fn authorize_token(
    view: &dyn View,
    ctx: &Context,
    token: &str,
    command: &Command,
) -> Result<Vec<teams::Event>, Stop<Refusal>> {
    let permissions = permissions_of(view, token, ctx.now)?.map_err(Stop::Refuse)?;
    // Most commands have nothing to do with secrets, host names or owners, which would have to be looked up.
    let mut is_about_secrets = false;
    let mut needs_state = permissions.manager.is_some() && team_tokens::is_self_service(command);
    command.needs(&mut |_, kind, _| {
        is_about_secrets |= matches!(kind, Kind::Secret | Kind::App);
        needs_state |= matches!(kind, Kind::Secret | Kind::App | Kind::Machine | Kind::File);
    });
    let grants = if needs_state {
        Grants::of(view, permissions, &mut Arc::default())?
    } else {
        Grants::rules(permissions.rules)
    };
    let claims = claims(view, &grants, command)?;
    let grants = grants.with_claims(claims.clone());
    let missing = if is_about_secrets && crate::system::gate(view)?.feature_level >= pushes::FEATURE_LEVEL {
        missing_with(view, &grants, command)?
    } else {
        missing_for_objects(view, &grants, command)?
    };
    match missing {
        None => assignments(&grants, claims),
        Some(missing) => Err(Stop::Refuse(grants.refusal(token, missing))),
    }
}

fn assignments(grants: &Grants, claims: BTreeSet<Object>) -> Result<Vec<teams::Event>, Stop<Refusal>> {
    let Some(first) = claims.first() else {
        return Ok(Vec::new());
    };
    let teams = grants.teams();
    let [team] = teams.as_slice() else {
        let object = first.clone();
        return Err(Stop::Refuse(Refusal::TeamAmbiguous { object, teams }));
    };
    let count = grants.names_of(team) + claims.len();
    check_count("names of a team", count, NAMES_MAX)?;
    let event = |object| teams::Event::Assigned {
        object,
        team: team.clone(),
    };
    Ok(claims.into_iter().map(event).collect())
}

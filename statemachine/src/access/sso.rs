//! Single sign-on sessions.
//!
//! A session is a token with an [`Identity`]. Its roles are looked up in the setting `sso.roles` whenever it is used, so a
//! change to that setting applies to existing sessions.

use super::Event;
use super::command::{Refusal, check_count};
use super::query::{role_exists, roles_of, token, token_of};
use super::types::*;
use crate::core::{Accepted, Context, Decision, Fault, Millis, Range, Stop, View, check_length};
use crate::settings;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

/// The most expired sessions that one sign-in removes.
const PRUNED_MAX: usize = 100;

fn setting<T: DeserializeOwned + Default>(values: &settings::Values, name: &str) -> T {
    let value = values.get(name).and_then(|json| serde_json::from_str(json).ok());
    value.unwrap_or_default()
}

/// The roles that the settings give to a person. There are none once the site uses another provider.
pub fn roles_of_identity(view: &dyn View, identity: &Identity) -> Result<Vec<String>, Fault> {
    let values = settings::site(view)?.values;
    if setting::<String>(&values, "sso.issuer").trim_end_matches('/') != identity.issuer.trim_end_matches('/')
    {
        return Ok(Vec::new());
    }
    let mapping: BTreeMap<String, Vec<String>> = setting(&values, "sso.roles");
    let roles = identity.attributes.iter().filter_map(|it| mapping.get(it));
    let mut existing = Vec::new();
    for role in BTreeSet::from_iter(roles.flatten()) {
        if role_exists(view, role)? {
            existing.push(role.clone());
        }
    }
    Ok(existing)
}

/// The person behind a token, if the token is a session.
pub fn identity(view: &dyn View, token: &str) -> Result<Option<Identity>, Fault> {
    IDENTITIES.get(view, &token.to_owned())
}

/// Every session with its present roles.
pub fn session_roles(view: &dyn View) -> Result<Vec<(String, Vec<String>)>, Fault> {
    let mut sessions = Vec::new();
    for (name, _) in IDENTITIES.list(view, &Range::all(), TOKENS_MAX)? {
        let roles = roles_of(view, &name, &TOKENS.expect(view, &name)?)?;
        sessions.push((name, roles));
    }
    Ok(sessions)
}

/// The sessions of the same person, by token name.
pub fn sessions_of(view: &dyn View, person: &Identity) -> Result<Vec<(String, Identity)>, Fault> {
    let mut sessions = IDENTITIES.list(view, &Range::all(), TOKENS_MAX)?;
    sessions.retain(|(_, other)| (&other.issuer, &other.subject) == (&person.issuer, &person.subject));
    Ok(sessions)
}

/// The sessions that a sign-in ends: expired ones, those with groups that the provider no longer confirms, and the person's oldest
/// beyond the limit.
fn ended_by(view: &dyn View, now: Millis, person: &Identity) -> Result<BTreeSet<String>, Fault> {
    let mut ended = BTreeSet::new();
    for (name, _) in IDENTITIES.list(view, &Range::all(), TOKENS_MAX)? {
        if ended.len() < PRUNED_MAX && TOKENS.expect(view, &name)?.expires <= Some(now) {
            ended.insert(name);
        }
    }
    let mut remaining = Vec::new();
    for (name, earlier) in sessions_of(view, person)? {
        if !earlier.attributes.is_subset(&person.attributes) {
            ended.insert(name);
        } else if !ended.contains(&name) {
            remaining.push((TOKENS.expect(view, &name)?.created, name));
        }
    }
    remaining.sort();
    ended.extend(
        remaining
            .into_iter()
            .rev()
            .skip(SESSIONS_MAX - 1)
            .map(|(_, name)| name),
    );
    Ok(ended)
}

pub(super) fn sign_in(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    hash: &Hash,
    identity: &Identity,
    valid_ms: u64,
) -> Decision<Event, Refusal> {
    check_length("session name", name, SESSION_NAME_BYTES_MAX)
        .map_err(|error| Stop::Refuse(Refusal::Name(error)))?;
    let ended = ended_by(view, ctx.now, identity)?;
    let mut events = Vec::from_iter(ended.into_iter().map(|name| Event::TokenRevoked { name }));
    let roles = roles_of_identity(view, identity)?;
    if roles.is_empty() {
        return Ok(Accepted::events(events));
    }
    if token_of(view, hash)?.is_some() {
        return Err(Stop::Refuse(Refusal::SecretTaken));
    }
    if token(view, name)?.is_some() {
        let name = name.to_owned();
        return Err(Stop::Refuse(Refusal::TokenExists { name }));
    }
    let tokens = TOKENS.list(view, &Range::all(), TOKENS_MAX)?.len();
    check_count("tokens", 1 + tokens - events.len(), TOKENS_MAX)?;
    events.push(Event::SignedIn {
        name: name.to_owned(),
        hash: *hash,
        identity: identity.clone(),
        roles,
        expires: ctx.now.plus(valid_ms),
    });
    Ok(Accepted::events(events))
}

pub(super) fn sign_out(view: &dyn View, ctx: &Context) -> Decision<Event, Refusal> {
    Ok(match ctx.actor.token() {
        Some(name) if identity(view, name)?.is_some() => Accepted::event(Event::TokenRevoked {
            name: name.to_owned(),
        }),
        _ => Accepted::unchanged(),
    })
}

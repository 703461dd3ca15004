//! Which token created which, and what else must end with a token.
//!
//! Tokens form a forest. If a token is revoked on its own, its parent adopts its children, so that they remain descendants
//! of the tokens above, and never become those of a later token with the same name.

use super::command::Refusal;
use super::query::{grants_of_actor, is_required, token};
use super::types::*;
use super::{Event, Kind, Objects, Verb};
use crate::core::{Accepted, Context, Decision, Fault, Millis, Range, Stop, Table, Txn, View};
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The name of the token that created this one.
    pub creator: String,
    /// The nearest ancestor that has not been revoked.
    pub parent: Option<String>,
}

pub(super) const LINEAGE: Table<String, Lineage> = Table::new(keys::TOKEN_LINEAGE, "token lineage");
pub(super) const CHILDREN: Table<(String, String), ()> = Table::new(keys::TOKEN_CHILDREN, "token children");
/// Whoever sets another token's password can sign in with it, so the password is inherited like a child.
pub(super) const PASSWORD_SETTERS: Table<String, String> =
    Table::new(keys::PASSWORD_SETTERS, "password setters");
/// A client certificate has only the name of its token, which a later token may reuse.
pub(super) const REVOCATIONS: Table<String, Millis> =
    Table::new(keys::TOKEN_REVOCATIONS, "token revocations");

/// Whether a token of this name was revoked after a certificate was issued. Certificates have whole seconds.
pub fn is_revoked_since(view: &dyn View, name: &str, issued_s: u64) -> Result<bool, Fault> {
    let revoked = REVOCATIONS.get(view, &name.to_owned())?;
    Ok(revoked.is_some_and(|at| at.0 / 1000 > issued_s))
}

/// The other tokens whose passwords were set by one of these.
pub fn passwords_set_by(view: &dyn View, setters: &BTreeSet<&str>) -> Result<Vec<String>, Fault> {
    let mut rows = PASSWORD_SETTERS.list(view, &Range::all(), TOKENS_MAX)?;
    rows.retain(|(owner, setter)| setters.contains(setter.as_str()) && !setters.contains(owner.as_str()));
    Ok(rows.into_iter().map(|(owner, _)| owner).collect())
}

/// Revokes tokens in this order, and removes the passwords that they have set.
pub(super) fn revoke_all(view: &dyn View, names: Vec<String>) -> Decision<Event, Refusal> {
    let passwords = passwords_set_by(view, &names.iter().map(String::as_str).collect())?;
    let removed = passwords.into_iter().map(|name| Event::PasswordRemoved { name });
    let revoked = names.into_iter().map(|name| Event::TokenRevoked { name });
    Ok(Accepted::events(removed.chain(revoked).collect()))
}

/// `None` for a token that was created without a token, or below [`LINEAGE_FEATURE_LEVEL`].
pub fn lineage(view: &dyn View, name: &str) -> Result<Option<Lineage>, Fault> {
    LINEAGE.get(view, &name.to_owned())
}

fn children(view: &dyn View, parent: &String) -> Result<Vec<String>, Fault> {
    let rows = CHILDREN.list(view, &Range::within(parent), TOKENS_MAX)?;
    Ok(rows.into_iter().map(|((_, child), ())| child).collect())
}

/// The tokens that a token created, directly or through others. Parents come before their children.
pub fn descendants(view: &dyn View, name: &str) -> Result<Vec<String>, Fault> {
    let mut found = children(view, &name.to_owned())?;
    let mut visited = 0;
    while let Some(parent) = found.get(visited) {
        let next = children(view, parent)?;
        found.extend(next);
        visited += 1;
    }
    Ok(found)
}

pub(super) fn is_recorded(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= LINEAGE_FEATURE_LEVEL)
}

/// The name of the token that answers for what a command creates.
pub(super) fn creator<'a>(view: &dyn View, ctx: &'a Context) -> Result<Option<&'a str>, Fault> {
    match ctx.actor.token() {
        Some(name) if is_recorded(view)? && is_required(view)? => Ok(Some(name)),
        _ => Ok(None),
    }
}

/// Refuses to let a non-administrator extend their own access through a credential that is valid until `expires`.
pub(super) fn check_lifetime(
    view: &dyn View,
    ctx: &Context,
    expires: Option<Millis>,
) -> Result<(), Stop<Refusal>> {
    let Some(name) = creator(view, ctx)? else {
        return Ok(());
    };
    // An earlier command of the same batch may have revoked it.
    let Some(own) = token(view, name)? else {
        let token = name.to_owned();
        return Err(Stop::Refuse(Refusal::TokenUnknown { token }));
    };
    let Some(limit) = own.expires else {
        return Ok(());
    };
    if expires.is_some_and(|expires| expires <= limit) || grants_of_actor(view, ctx)?.is_admin() {
        return Ok(());
    }
    Err(Stop::Refuse(Refusal::OutlivesCaller {
        token: name.to_owned(),
        left_ms: limit.since(ctx.now),
    }))
}

/// Revokes a token and all of its descendants, or none of them.
pub(super) fn revoke_with_descendants(
    view: &dyn View,
    ctx: &Context,
    name: &str,
) -> Decision<Event, Refusal> {
    if token(view, name)?.is_none() {
        let name = name.to_owned();
        return Err(Stop::Refuse(Refusal::TokenNotFound { name }));
    }
    let mut names = descendants(view, name)?;
    let grants = grants_of_actor(view, ctx)?;
    let is_protected = |name: &&String| !grants.allow(Verb::Write, Kind::Token, Objects::named(*name));
    if let Some(protected) = names.iter().find(is_protected) {
        let caller = ctx.actor.token().unwrap_or_default();
        return Err(Stop::Refuse(
            grants.refusal(caller, format!("write token/{protected}")),
        ));
    }
    // Children go first, so that none has to be adopted.
    names.reverse();
    names.push(name.to_owned());
    revoke_all(view, names)
}

fn put(txn: &mut Txn<'_>, name: &String, lineage: &Lineage) {
    if let Some(parent) = &lineage.parent {
        CHILDREN.put(txn, &(parent.clone(), name.clone()), &());
    }
    LINEAGE.put(txn, name, lineage);
}

/// Records the creator of a new token.
pub(super) fn record(txn: &mut Txn<'_>, ctx: &Context, name: &String) -> Result<(), Fault> {
    if let Some(creator) = creator(txn, ctx)? {
        let lineage = Lineage {
            creator: creator.to_owned(),
            parent: Some(creator.to_owned()),
        };
        put(txn, name, &lineage);
    }
    Ok(())
}

/// Records who knows the password of a token, apart from its owner.
pub(super) fn set_password_setter(
    txn: &mut Txn<'_>,
    name: &String,
    setter: Option<&str>,
) -> Result<(), Fault> {
    match setter {
        Some(setter) if setter != name => PASSWORD_SETTERS.put(txn, name, &setter.to_owned()),
        _ if PASSWORD_SETTERS.contains(txn, name)? => PASSWORD_SETTERS.delete(txn, name),
        _ => {}
    }
    Ok(())
}

/// Removes a revoked token from the forest. Below [`LINEAGE_FEATURE_LEVEL`] there are no rows, so it writes nothing.
pub(super) fn forget(txn: &mut Txn<'_>, name: &String) -> Result<(), Fault> {
    let own = LINEAGE.get(txn, name)?;
    if own.is_some() {
        LINEAGE.delete(txn, name);
    }
    let parent = own.and_then(|own| own.parent);
    if let Some(parent) = &parent {
        CHILDREN.delete(txn, &(parent.clone(), name.clone()));
    }
    for owner in passwords_set_by(txn, &BTreeSet::from([name.as_str()]))? {
        set_password_setter(txn, &owner, parent.as_deref())?;
    }
    for child in children(txn, name)? {
        CHILDREN.delete(txn, &(name.clone(), child.clone()));
        let lineage = Lineage {
            parent: parent.clone(),
            ..LINEAGE.expect(txn, &child)?
        };
        put(txn, &child, &lineage);
    }
    Ok(())
}

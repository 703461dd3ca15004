//! The people who own tokens and sessions. A person is named by an e-mail address, which also identifies a visitor of an app.

use super::command::Refusal;
use super::query::token;
use super::team_tokens::{identity_behind, tokens_of_identity};
use super::types::*;
use super::{Event, lineage};
use crate::core::{Accepted, Context, Decision, Fault, Millis, NameError, Range, Stop, Table, Txn, View};
use crate::deployments::agents;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum length of an e-mail address (RFC 5321, section 4.5.3.1.3).
const ADDRESS_BYTES_MAX: usize = 254;
/// How long a sign-out is remembered. No sign-in to an app lasts that long.
const SIGNED_OUT_MS: u64 = 366 * 24 * 3_600_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    pub person: String,
    /// Whether the person only created the token, perhaps for somebody else.
    pub is_inherited: bool,
}

pub(super) const OWNERS: Table<String, Owner> = Table::new(keys::TOKEN_OWNERS, "token owners");
/// By `email:ADDRESS`, or by `subject:ID` with the identity provider's ID.
pub(super) const SIGNED_OUT: Table<String, Millis> =
    Table::new(keys::SIGNED_OUT_VISITORS, "signed-out visitors");

pub fn owner_of(view: &dyn View, token: &str) -> Result<Option<Owner>, Fault> {
    OWNERS.get(view, &token.to_owned())
}

/// The visitors whose earlier sign-ins to apps have ended, each with the time.
pub fn signed_out_visitors(view: &dyn View) -> Result<BTreeMap<String, Millis>, Fault> {
    Ok(BTreeMap::from_iter(SIGNED_OUT.list(
        view,
        &Range::all(),
        usize::MAX,
    )?))
}

/// An address as it is stored.
pub fn parse_person(text: &str) -> Result<String, NameError> {
    let person = text.trim().to_ascii_lowercase();
    let has_parts = person
        .split_once('@')
        .is_some_and(|(user, domain)| !user.is_empty() && !domain.is_empty());
    let is_plain = !person.contains(|it: char| it.is_whitespace() || it.is_control() || ":,<>".contains(it));
    if has_parts && is_plain && person.len() <= ADDRESS_BYTES_MAX {
        return Ok(person);
    }
    Err(NameError::Characters {
        field: "person".to_owned(),
        value: String::from_iter(text.chars().take(ADDRESS_BYTES_MAX)),
        rule: "a person is named by an e-mail address, such as ann@example.org".to_owned(),
    })
}

fn parsed(text: &str) -> Result<String, Stop<Refusal>> {
    parse_person(text).map_err(|error| Stop::Refuse(Refusal::Name(error)))
}

pub(super) fn assign(view: &dyn View, name: &str, person: &str) -> Decision<Event, Refusal> {
    let (name, person) = (name.to_owned(), parsed(person)?);
    if token(view, &name)?.is_none() {
        return Err(Stop::Refuse(Refusal::TokenNotFound { name }));
    }
    if owner_of(view, &name)?.is_some_and(|it| it.person == person && !it.is_inherited) {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::PersonAssigned { name, person }))
}

/// All that a person has: the tokens and sessions, what was created with them, and the names as a visitor.
#[derive(Default)]
pub struct Holdings {
    pub tokens: BTreeSet<String>,
    visitors: BTreeSet<String>,
}

impl Holdings {
    /// Those of the person with this address.
    pub fn of_person(view: &dyn View, person: &str) -> Result<Self, Fault> {
        let mut holdings = Holdings::default();
        holdings.add_person(view, person)?;
        Ok(holdings)
    }

    /// Those of the person behind a token, or else just the token with its descendants.
    pub fn of_token(view: &dyn View, name: &str) -> Result<Self, Fault> {
        let mut holdings = Holdings::default();
        match owner_of(view, name)?.filter(|owner| !owner.is_inherited) {
            Some(owner) => holdings.add_person(view, &owner.person)?,
            None => holdings.add_token(view, name, identity_behind(view, name)?)?,
        }
        Ok(holdings)
    }

    fn add_person(&mut self, view: &dyn View, person: &str) -> Result<(), Fault> {
        self.visitors.insert(format!("email:{person}"));
        for (name, owner) in OWNERS.list(view, &Range::all(), TOKENS_MAX)? {
            if owner.person == person {
                self.add_token(view, &name, None)?;
            }
        }
        // A session from before owners were recorded has the address only in its name.
        for (name, identity) in IDENTITIES.list(view, &Range::all(), TOKENS_MAX)? {
            let is_named = name
                .rsplit_once(':')
                .is_some_and(|(start, _)| start.eq_ignore_ascii_case(person));
            if is_named || self.tokens.contains(&name) {
                self.add_token(view, &name, Some(identity))?;
            }
        }
        Ok(())
    }

    fn add_token(&mut self, view: &dyn View, name: &str, identity: Option<Identity>) -> Result<(), Fault> {
        let mut names = BTreeSet::from([name.to_owned()]);
        if let Some(identity) = identity
            && self.visitors.insert(format!("subject:{}", identity.subject))
        {
            names.extend(tokens_of_identity(view, &identity)?);
        }
        for name in names {
            self.tokens.extend(lineage::descendants(view, &name)?);
            self.tokens.insert(name);
        }
        Ok(())
    }

    pub(super) fn revoke(self, view: &dyn View) -> Decision<Event, Refusal> {
        let mut accepted = lineage::revoke_all(view, Vec::from_iter(self.tokens))?;
        let agents = agents::list(view)?;
        let is_enforced = !agents
            .values()
            .any(|it| it.roles.ingress && it.predates_level_13());
        // Without a name for the visitor, only a new signing key ends the sign-ins.
        accepted.events.push(if is_enforced && !self.visitors.is_empty() {
            Event::PersonSignedOut {
                visitors: self.visitors,
            }
        } else {
            Event::VisitorsSignedOut
        });
        Ok(accepted)
    }
}

pub(super) fn revoke(view: &dyn View, person: &str) -> Decision<Event, Refusal> {
    Holdings::of_person(view, &parsed(person)?)?.revoke(view)
}

/// A new token belongs to the owner of the token that created it, and so outlives no revocation of that person.
pub(super) fn inherit(txn: &mut Txn<'_>, ctx: &Context, name: &String) -> Result<(), Fault> {
    if let Some(creator) = lineage::creator(txn, ctx)?
        && let Some(Owner { person, .. }) = owner_of(txn, creator)?
    {
        let is_inherited = true;
        OWNERS.put(txn, name, &Owner { person, is_inherited });
    }
    Ok(())
}

pub(super) fn sign_out(txn: &mut Txn<'_>, ctx: &Context, visitors: &BTreeSet<String>) -> Result<(), Fault> {
    for (visitor, at) in signed_out_visitors(txn)? {
        if ctx.now.since(at) > SIGNED_OUT_MS {
            SIGNED_OUT.delete(txn, &visitor);
        }
    }
    for visitor in visitors {
        SIGNED_OUT.put(txn, visitor, &ctx.now);
    }
    Ok(())
}

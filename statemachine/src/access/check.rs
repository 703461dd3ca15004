use super::invitations::ISSUERS;
use super::lineage::{CHILDREN, LINEAGE, PASSWORD_SETTERS};
use super::team_tokens::{PERSONS, TEAM_TOKENS};
use super::types::*;
use crate::core::{Fault, Order, Range, View, Violation};
use std::ops::ControlFlow;

/// Every token is found by its hash, and every hash has its token.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("access", what));
    TOKENS.scan(view, &Range::all(), Order::Ascending, |name, token| {
        if TOKEN_HASHES.get(view, &token.hash.to_vec())?.as_ref() != Some(&name) {
            broken(format!(
                "stored token data is inconsistent: token `{name}` cannot be looked up by its secret"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    TOKEN_HASHES.scan(view, &Range::all(), Order::Ascending, |hash, name| {
        if TOKENS
            .get(view, &name)?
            .is_none_or(|token| token.hash[..] != hash[..])
        {
            broken(format!(
                "stored token data is inconsistent: an outdated secret still refers to token `{name}`"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    IDENTITIES.scan(view, &Range::all(), Order::Ascending, |name, _| {
        if TOKENS.get(view, &name)?.is_none() {
            broken(format!(
                "stored token data is inconsistent: session `{name}` has no token"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    LINEAGE.scan(view, &Range::all(), Order::Ascending, |name, lineage| {
        let is_linked = match lineage.parent {
            Some(parent) => {
                TOKENS.contains(view, &parent)? && CHILDREN.contains(view, &(parent, name.clone()))?
            }
            None => true,
        };
        if !is_linked || !TOKENS.contains(view, &name)? {
            broken(format!(
                "stored token data is inconsistent: token `{name}` or its parent does not exist"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    CHILDREN.scan(view, &Range::all(), Order::Ascending, |(parent, name), ()| {
        if LINEAGE.get(view, &name)?.and_then(|it| it.parent).as_ref() != Some(&parent) {
            broken(format!(
                "stored token data is inconsistent: token `{name}` is not a child of `{parent}`"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let of_teams = TEAM_TOKENS.list(view, &Range::all(), usize::MAX)?.into_iter();
    let of_persons = PERSONS.list(view, &Range::all(), usize::MAX)?.into_iter();
    for name in of_teams
        .map(|((_, name), ())| name)
        .chain(of_persons.map(|(name, _)| name))
    {
        if !TOKENS.contains(view, &name)? {
            broken(format!(
                "a team or a person is recorded for token `{name}`, which does not exist"
            ));
        }
    }
    for (name, _) in PASSWORD_SETTERS.list(view, &Range::all(), usize::MAX)? {
        if !PASSWORDS.contains(view, &name)? {
            broken(format!(
                "a setter is recorded for the password of token `{name}`, which has none"
            ));
        }
    }
    ISSUERS.scan(view, &Range::all(), Order::Ascending, |hash, _| {
        if !INVITATIONS.contains(view, &hash)? {
            broken("an issuer is recorded for an invitation that does not exist".to_owned());
        }
        Ok(ControlFlow::Continue(()))
    })?;
    TOKEN_USES.scan(view, &Range::all(), Order::Ascending, |name, _| {
        if TOKENS.get(view, &name)?.is_none() {
            broken(format!(
                "stored token data is inconsistent: a time of last use is recorded for token `{name}`, \
                 which does not exist"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })
}

//! The tokens that the members of a team create for CI and scripts, and the people from whom tokens stem.

use super::command::{Command, Refusal, check_count};
use super::query::{grants_of_actor, token};
use super::sso::identity;
use super::types::*;
use super::{Event, Grants, Holdings, Kind, Objects, Verb, lineage};
use crate::core::{Context, Decision, Fault, Millis, Range, Stop, Table, Txn, View};
use crate::deployments::apps::{self, Name};
use crate::keys;
use crate::log::system;
use crate::teams::{self, Object, Owned};
use std::collections::BTreeSet;

/// The maximum number of tokens that the members of one team can create.
pub const TEAM_TOKENS_MAX: usize = 100;
/// The maximum lifetime of such a token, in ms.
pub const TEAM_TOKEN_MS_MAX: u64 = 366 * 24 * 3_600_000;

/// By team and token name.
pub(super) const TEAM_TOKENS: Table<(String, String), ()> = Table::new(keys::TEAM_TOKENS, "team tokens");
/// The person whose session created a token, directly or through other tokens. Unlike the lineage, this outlives the session.
pub(super) const PERSONS: Table<String, Identity> = Table::new(keys::TOKEN_PERSONS, "token persons");
/// An input of the key that signs the sign-ins to apps.
pub(super) const VISITORS_SIGNED_OUT: Table<(), Millis> =
    Table::new(keys::VISITORS_SIGNED_OUT, "visitors signed out");

/// The team of the role `team:TEAM`, or the team and the app of `team:TEAM/APP`.
pub fn team_of_role(role: &str) -> Option<(&str, Option<&str>)> {
    let rest = role.strip_prefix(teams::ROLE_PREFIX)?;
    Some(
        rest.split_once('/')
            .map_or((rest, None), |(team, app)| (team, Some(app))),
    )
}

pub(super) fn is_enabled(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= teams::TERMS_FEATURE_LEVEL)
}

/// Whether membership can allow a command on tokens.
pub(super) fn is_self_service(command: &crate::Command) -> bool {
    matches!(
        command,
        crate::Command::Access(
            Command::CreateToken { .. } | Command::RevokeToken { .. } | Command::RevokeWithDescendants { .. }
        )
    )
}

pub(super) fn of_team(view: &dyn View, team: &String) -> Result<Vec<String>, Fault> {
    let rows = TEAM_TOKENS.list(view, &Range::within(team), TOKENS_MAX)?;
    Ok(rows.into_iter().map(|((_, name), ())| name).collect())
}

/// What a token for one app may do: deploy and operate the app and the apps derived from it, with the secrets and the archive
/// that they already use. It gives nothing once the app belongs to another team.
pub(super) fn access_to_app(
    view: &dyn View,
    team: &str,
    app: &Name,
) -> Result<BTreeSet<(Object, Verb)>, Fault> {
    let mut access = BTreeSet::new();
    for name in teams::family(view, app)? {
        let mut objects = vec![(Object::new(Owned::App, &name.0), Verb::Write)];
        if let Some(row) = apps::get(view, &name)? {
            let secrets = row.spec.all_secrets();
            objects.extend(secrets.map(|(_, secret)| (Object::new(Owned::Secret, secret), Verb::Read)));
            objects.extend(
                row.spec
                    .source
                    .archive()
                    .map(|file| (Object::new(Owned::File, file), Verb::Write)),
            );
        }
        for (object, verb) in objects {
            if teams::owner(view, &object)?.team == team {
                access.extend([(object.clone(), Verb::Read), (object, verb)]);
            }
        }
    }
    Ok(access)
}

/// Checks a new token that only the caller's membership allows. Returns its team; `None` if a rule allows the token.
pub(super) fn check_new(
    view: &dyn View,
    ctx: &Context,
    name: &str,
    roles: &[String],
    expires: Option<Millis>,
) -> Result<Option<String>, Stop<Refusal>> {
    if !is_enabled(view)? {
        return Ok(None);
    }
    let grants = grants_of_actor(view, ctx)?;
    if !grants.manages_tokens() || grants.has_rule(Verb::Write, Kind::Token, Objects::named(name)) {
        return Ok(None);
    }
    let team = match roles {
        [role] => team_of_role(role).map(|(team, _)| team.to_owned()),
        _ => None,
    };
    let Some(team) = team.filter(|team| grants.is_member_of(team) && team != teams::DEFAULT) else {
        return Err(Stop::Refuse(Refusal::NotOfOwnTeam {
            teams: grants.teams(),
        }));
    };
    if expires.is_none_or(|expires| expires.since(ctx.now) > TEAM_TOKEN_MS_MAX) {
        return Err(Stop::Refuse(Refusal::ExpiryRequired));
    }
    check_count(
        "tokens of a team",
        of_team(view, &team)?.len() + 1,
        TEAM_TOKENS_MAX,
    )?;
    Ok(Some(team))
}

/// The person behind a session, or behind the session from which a token stems.
pub(super) fn identity_behind(view: &dyn View, token: &str) -> Result<Option<Identity>, Fault> {
    Ok(identity(view, token)?.or(PERSONS.get(view, &token.to_owned())?))
}

/// Records from whom a new token stems.
pub(super) fn record(txn: &mut Txn<'_>, ctx: &Context, name: &String) -> Result<(), Fault> {
    if let Some(creator) = lineage::creator(txn, ctx)?
        && let Some(mut person) = identity_behind(txn, creator)?
    {
        person.attributes.clear();
        PERSONS.put(txn, name, &person);
    }
    Ok(())
}

/// Ends the team's control of a token. Below the feature level there are no rows, so it writes nothing.
pub(super) fn release(txn: &mut Txn<'_>, name: &str, token: &Token) -> Result<(), Fault> {
    if let Some((team, _)) = token.roles.first().and_then(|role| team_of_role(role)) {
        let key = (team.to_owned(), name.to_owned());
        if TEAM_TOKENS.contains(txn, &key)? {
            TEAM_TOKENS.delete(txn, &key);
        }
    }
    Ok(())
}

/// The sessions of a person, and the tokens that were created with them.
pub(super) fn tokens_of_identity(view: &dyn View, own: &Identity) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    for table in [IDENTITIES, PERSONS] {
        let rows = table.list(view, &Range::all(), TOKENS_MAX)?.into_iter();
        let same = rows.filter(|(_, it)| (&it.issuer, &it.subject) == (&own.issuer, &own.subject));
        names.extend(same.map(|(name, _)| name));
    }
    Ok(names)
}

pub(super) fn revoke_person(view: &dyn View, name: &str) -> Decision<Event, Refusal> {
    if token(view, name)?.is_none() {
        let name = name.to_owned();
        return Err(Stop::Refuse(Refusal::TokenNotFound { name }));
    }
    let holdings = Holdings::of_token(view, name)?;
    if system::gate(view)?.feature_level >= INVENTORY_FEATURE_LEVEL {
        return holdings.revoke(view);
    }
    let mut accepted = lineage::revoke_all(view, Vec::from_iter(holdings.tokens))?;
    accepted.events.push(Event::VisitorsSignedOut);
    Ok(accepted)
}

/// When the visitors of all apps were last signed out. A recovery counts, because it may have lost the sign-out of a person.
pub fn visitors_signed_out(view: &dyn View) -> Result<Option<Millis>, Fault> {
    let requested = VISITORS_SIGNED_OUT.get(view, &())?;
    if crate::log::system::gate(view)?.feature_level < super::INVENTORY_FEATURE_LEVEL {
        return Ok(requested);
    }
    Ok(requested.max(crate::recovery::last(view)?.map(|it| it.at)))
}

impl Grants {
    /// Whether the caller may create tokens for a team of theirs.
    pub(super) fn manages_tokens(&self) -> bool {
        self.scope().is_some_and(|scope| !scope.tokens.is_empty())
    }
}

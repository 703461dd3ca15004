//! `/v1/tokens`, `/v1/roles`, `/v1/whoami`.

use super::convert::{built_in_role, token_at};
use super::invitations;
use crate::convert::{Convert, ConvertFrom};
use crate::server::access::{Kind, own_token};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Now, Read, query};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Conditional, Fresh, Json, OptionalParams, Params, Path};
use crate::wire::access::{CreateToken, Dependents, Role, Rules, SetRole, Token, WhoAmI};
use onward_statemachine::access::{self, BUILT_IN, Command, Grants, Rule};
use onward_statemachine::{Command as AnyCommand, Fault, Millis, View};
use std::collections::BTreeSet;
use std::convert::identity;

const TOKENS: Cursors = Cursors("tokens");
const ROLES: Cursors = Cursors("roles");

query! {
    Cascade {
        /// Also revoke the tokens that this token created, directly or through other tokens.
        descendants: Option<bool>,
        /// Also revoke all sessions and tokens that stem from the same person. Requires `write token/*`.
        person: Option<bool>,
    }
}

query! {
    NewToken {
        /// The email address of the person who owns the token. Requires `write token/*`.
        person: Option<String>,
    }
}

endpoints! {
    tag "access";

    /// Get the caller's token and permissions
    WHOAMI => whoami,
        Any(Read), query<Now>, answer<WhoAmI>;

    /// List tokens, without their secrets
    TOKEN_LIST => tokens,
        Some(Read, Token), query<List>, list<Token>;

    /// Create a token from the hash of its secret
    TOKEN_CREATE => create,
        Some(Write, Token), writes, query<NewToken>, body<CreateToken>, done;

    /// Get a token, without its secret
    TOKEN_GET => get_token,
        Named(Read, Token), query<Read>, answer<Token>;

    /// Revoke a token, which ends its invitations, and list its descendants
    TOKEN_REVOKE => revoke,
        Named(Write, Token), query<Cascade>, writes, answer<Dependents>;

    /// List the tokens and invitations that a token has issued
    TOKEN_DEPENDENTS => get_dependents,
        Named(Read, Token), query<Read>, answer<Dependents>;

    /// List roles
    ROLE_LIST => roles,
        Some(Read, Role), query<List>, list<Role>;

    /// Get a role
    ROLE_GET => get_role,
        Named(Read, Role), query<Read>, answer<Role>;

    /// Create or replace a role
    ROLE_SET => set_role,
        Named(Write, Role), writes_if_match, body<Rules>, done;

    /// Delete an unused role
    ROLE_DELETE => delete_role,
        Named(Write, Role), writes_if_match, done;

    /// Enable access control (cannot be undone)
    ACCESS_REQUIRE => require,
        All(Write, Token), writes, done;
}

async fn whoami(app: App, Params(Now { fresh }): Params<Now>) -> Answer {
    let (name, now) = (own_token(&app.session), app.dependencies.proposer.now());
    app.read(fresh.0, |view| {
        let token = match name {
            Some(name) => shown(view, now, name.to_owned())?,
            None => None,
        };
        let mut rules = match view.grants() {
            Grants::All => access::built_in("admin").unwrap_or_default(),
            Grants::Rules { rules, .. } => rules.clone(),
        };
        if !view.grants().teams().is_empty() {
            rules.extend(access::of_members());
        }
        let rules = rules.iter().map(Rule::to_string).collect();
        Ok(WhoAmI { token, rules })
    })
    .await?
    .answer()
}

/// The token of this name, as it is at `now`.
fn shown(view: &dyn View, now: Millis, name: String) -> Result<Option<Token>, Fault> {
    let row = access::token(view, &name)?;
    row.map(|row| token_at(now, view, (name, row))).transpose()
}

async fn tokens(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let (after, now) = (
        TOKENS.text(which.cursor.as_deref())?,
        app.dependencies.proposer.now(),
    );
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&String>| access::tokens(view, after, which.limit);
            let seen = visible(view, Kind::Token, after, read, |(name, _)| name.clone())?;
            let tokens = seen.items.into_iter().map(|token| token_at(now, view, token));
            Ok((tokens.collect::<Result<Vec<_>, _>>()?, seen.next))
        })
        .await?;
    listing
        .map(|(tokens, next)| {
            let next = next.map(|name| TOKENS.cursor(name.as_bytes()));
            page(tokens, next, identity)
        })
        .answer()
}

async fn get_token(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let now = app.dependencies.proposer.now();
    let found = app
        .read(read.fresh, |view| shown(view, now, name.clone()))
        .await?;
    found
        .or_else(|| NOT_FOUND.because(format!("token `{name}` not found")))?
        .answer()
}

async fn create(
    app: App,
    call: Call,
    OptionalParams(NewToken { person }): OptionalParams<NewToken>,
    Json(mut token): Json<CreateToken>,
) -> Answer {
    token.roles.iter_mut().for_each(|role| app.resolve_role(role));
    let name = token.name.clone();
    let create = AnyCommand::Access(token.try_convert()?);
    let Some(person) = person else {
        return app.propose(call, create).await?.answer();
    };
    let assign = AnyCommand::Access(Command::AssignPerson { name, person });
    app.propose_together(call, vec![create, assign]).await?.answer()
}

/// What a token has issued, together with `others`; `None` if there is no such token.
fn dependents(
    view: &dyn View,
    now: Millis,
    name: &str,
    cascades: bool,
    others: BTreeSet<String>,
) -> Result<Option<Dependents>, Fault> {
    if access::token(view, name)?.is_none() {
        return Ok(None);
    }
    let mut descendants = access::descendants(view, name)?;
    descendants.extend(Vec::from_iter(
        others
            .into_iter()
            .filter(|it| it != name && !descendants.contains(it)),
    ));
    issued_by(view, now, Some(name), descendants, cascades).map(Some)
}

/// The passwords that a token and its descendants have set, and the invitations that end with those that are revoked.
pub(super) fn issued_by(
    view: &dyn View,
    now: Millis,
    name: Option<&str>,
    descendants: Vec<String>,
    cascades: bool,
) -> Result<Dependents, Fault> {
    let family = BTreeSet::from_iter(descendants.iter().map(String::as_str).chain(name));
    let passwords = access::passwords_set_by(view, &family)?;
    let issuers = if cascades {
        family
    } else {
        BTreeSet::from_iter(name)
    };
    let invitations = invitations::open(view, now)?
        .into_iter()
        .map(|(_, invitation)| invitation)
        .filter(|it| {
            it.created_by
                .as_deref()
                .is_some_and(|token| issuers.contains(token))
        })
        .collect();
    Ok(Dependents {
        descendants,
        invitations,
        passwords,
    })
}

async fn get_dependents(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let now = app.dependencies.proposer.now();
    let found = app
        .read(read.fresh, |view| {
            dependents(view, now, &name, false, BTreeSet::new())
        })
        .await?;
    found
        .or_else(|| NOT_FOUND.because(format!("token `{name}` not found")))?
        .answer()
}

async fn revoke(app: App, Path(name): Path<String>, Params(cascade): Params<Cascade>, call: Call) -> Answer {
    let (cascades, is_person) = (cascade.descendants == Some(true), cascade.person == Some(true));
    let now = app.dependencies.proposer.now();
    let found = app
        .read(Fresh::default(), |view| {
            let others = if is_person {
                access::Holdings::of_token(view, &name)?.tokens
            } else {
                BTreeSet::new()
            };
            dependents(view, now, &name, cascades || is_person, others)
        })
        .await?;
    let command = if is_person {
        Command::RevokePerson { name }
    } else if cascades {
        Command::RevokeWithDescendants { name }
    } else {
        Command::RevokeToken { name }
    };
    let done = app.propose(call, AnyCommand::Access(command)).await?;
    done.answer_with(&found.value.unwrap_or_default())
}

/// The built-in roles come on the first page.
async fn roles(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = ROLES.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let mut roles = Vec::new();
            if after.is_none() {
                roles.extend(BUILT_IN.into_iter().filter_map(built_in_role));
                roles.retain(|role| view.may_read(Kind::Role, role.name.as_bytes()));
            }
            let read = |after: Option<&String>| access::roles(view, after, which.limit);
            let listing = visible(view, Kind::Role, after, read, |(name, _)| name.clone())?;
            roles.extend(listing.items.into_iter().map(Role::convert_from));
            Ok((roles, listing.next))
        })
        .await?;
    listing
        .map(|(roles, next)| page(roles, next.map(|name| ROLES.cursor(name.as_bytes())), |role| role))
        .answer()
}

async fn get_role(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app
        .read(read.fresh, |view| {
            let own = access::role(view, &name)?.map(|row| Role::convert_from((name.clone(), row)));
            Ok(own.or_else(|| built_in_role(&name)))
        })
        .await?;
    found
        .or_else(|| NOT_FOUND.because(format!("role `{name}` not found")))?
        .answer()
}

async fn set_role(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(Rules { rules }): Json<Rules>,
) -> Answer {
    let set = SetRole {
        name,
        rules,
        expect_revision: expect.map(|revision| revision.0),
    };
    app.propose(call, AnyCommand::Access(set.try_convert()?))
        .await?
        .answer()
}

async fn delete_role(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
) -> Answer {
    app.propose(call, AnyCommand::Access(Command::DeleteRole { name, expect }))
        .await?
        .answer()
}

async fn require(app: App, call: Call) -> Answer {
    app.propose(call, AnyCommand::Access(Command::Require))
        .await?
        .answer()
}

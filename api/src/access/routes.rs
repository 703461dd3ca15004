//! `/v1/tokens`, `/v1/roles`, `/v1/whoami`.

use super::wire::{CreateToken, Role, Rules, SetRole, Token, WhoAmI};
use crate::server::access::{Allow, Kind, Verb, own_token};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::params::{List, Now, Read};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Conditional, Json, Params, Path};
use crate::server::routes::{Routes, op};
use onward_statemachine::access::{self, BUILT_IN, Command, Grants, Rule};
use onward_statemachine::{Command as AnyCommand, Fault, Millis, View};
use std::convert::identity;

const TOKENS: Cursors = Cursors("tokens");
const ROLES: Cursors = Cursors("roles");

pub(super) fn routes(routes: Routes) -> Routes {
    let token = "/v1/tokens/{token}";
    let role = "/v1/roles/{role}";
    routes
        .tag("access")
        .get(
            "/v1/whoami",
            whoami,
            op("whoami", "Who asks, and what they may do", Allow::Any(Verb::Read))
                .query::<Now>()
                .answer::<WhoAmI>(),
        )
        .get(
            "/v1/tokens",
            tokens,
            op(
                "token_list",
                "Lists tokens, without their secrets",
                Allow::Some(Verb::Read, Kind::Token),
            )
            .query::<List>()
            .list::<Token>(),
        )
        .post(
            "/v1/tokens",
            create,
            op(
                "token_create",
                "Lets whoever has a secret sign in; the secret itself is not sent",
                Allow::Some(Verb::Write, Kind::Token),
            )
            .writes()
            .body::<CreateToken>()
            .done(),
        )
        .get(
            token,
            get_token,
            op(
                "token_get",
                "Reads a token, without its secret",
                Allow::Named(Verb::Read, Kind::Token),
            )
            .query::<Read>()
            .answer::<Token>(),
        )
        .delete(
            token,
            revoke,
            op(
                "token_revoke",
                "Lets nobody sign in with a token any more",
                Allow::Named(Verb::Write, Kind::Token),
            )
            .writes()
            .done(),
        )
        .get(
            "/v1/roles",
            roles,
            op("role_list", "Lists roles", Allow::Some(Verb::Read, Kind::Role))
                .query::<List>()
                .list::<Role>(),
        )
        .get(
            role,
            get_role,
            op("role_get", "Reads a role", Allow::Named(Verb::Read, Kind::Role))
                .query::<Read>()
                .answer::<Role>(),
        )
        .put(
            role,
            set_role,
            op(
                "role_set",
                "Has a role, all of it",
                Allow::Named(Verb::Write, Kind::Role),
            )
            .writes_if_match()
            .body::<Rules>()
            .done(),
        )
        .delete(
            role,
            delete_role,
            op(
                "role_delete",
                "Deletes a role that no token has",
                Allow::Named(Verb::Write, Kind::Role),
            )
            .writes_if_match()
            .done(),
        )
        .post(
            "/v1/access/require",
            require,
            op(
                "access_require",
                "From here on every request needs a token; there is no way back",
                Allow::All(Verb::Write, Kind::Token),
            )
            .writes()
            .done(),
        )
}

async fn whoami(app: App, Params(Now { fresh }): Params<Now>) -> Answer {
    let (name, now) = (own_token(&app.session), app.dependencies.proposer.now());
    app.read(fresh.0, |view| {
        let token = match name {
            Some(name) => shown(view, now, name.to_owned())?,
            None => None,
        };
        let rules = match view.grants() {
            Grants::All => access::built_in("admin").unwrap_or_default(),
            Grants::Rules { rules, .. } => rules.clone(),
        };
        let rules = rules.iter().map(Rule::to_string).collect();
        Ok(WhoAmI { token, rules })
    })
    .await?
    .answer()
}

/// The token of this name, as it is at `now`.
fn shown(view: &dyn View, now: Millis, name: String) -> Result<Option<Token>, Fault> {
    let row = access::token(view, &name)?;
    row.map(|row| Token::at(now, view, (name, row))).transpose()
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
            let tokens = seen.items.into_iter().map(|token| Token::at(now, view, token));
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
        .or_else(|| NOT_FOUND.because(format!("there is no token `{name}`")))?
        .answer()
}

async fn create(app: App, call: Call, Json(token): Json<CreateToken>) -> Answer {
    app.propose(call, AnyCommand::Access(token.try_into()?))
        .await?
        .answer()
}

async fn revoke(app: App, Path(name): Path<String>, call: Call) -> Answer {
    app.propose(call, AnyCommand::Access(Command::RevokeToken { name }))
        .await?
        .answer()
}

/// Those that are always there come on the first page.
async fn roles(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = ROLES.text(which.cursor.as_deref())?;
    let listing = app
        .read(fresh, |view| {
            let mut roles = Vec::new();
            if after.is_none() {
                roles.extend(BUILT_IN.into_iter().filter_map(Role::built_in));
                roles.retain(|role| view.may_read(Kind::Role, role.name.as_bytes()));
            }
            let read = |after: Option<&String>| access::roles(view, after, which.limit);
            let listing = visible(view, Kind::Role, after, read, |(name, _)| name.clone())?;
            roles.extend(listing.items.into_iter().map(Role::from));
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
            let own = access::role(view, &name)?.map(|row| Role::from((name.clone(), row)));
            Ok(own.or_else(|| Role::built_in(&name)))
        })
        .await?;
    found
        .or_else(|| NOT_FOUND.because(format!("there is no role `{name}`")))?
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
    app.propose(call, AnyCommand::Access(set.try_into()?))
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

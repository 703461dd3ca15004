//! `/v1/access`, `/v1/sessions`, `/v1/tickets`: how a browser signs in.

use crate::convert::time;
use crate::server::access::own_token;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Nothing;
use crate::server::problem::{Problem, SESSION_ENDED, SESSION_NEEDS_TOKEN};
use crate::server::request::{Fresh, Json, Params};
use crate::server::sessions::{Claim, is_resumed};
use crate::wire::access::{Policy, Session, Ticket};
use http::HeaderMap;
use onward_statemachine::Revision;

endpoints! {
    tag "access";

    /// Check whether access control is enabled
    ACCESS_GET => policy,
        Anybody, answer<Policy>;

    /// Create a 12-hour session with the permissions of the caller's token
    SESSION_OPEN => open,
        Any(Read), answer<Session>;

    /// Create a single-use sign-in ticket, valid on this node for one minute
    TICKET_ISSUE => issue,
        Any(Read), answer<Ticket>;

    /// Exchange a sign-in ticket for a session
    TICKET_REDEEM => redeem,
        Anybody, body<Ticket>, answer<Session>;
}

async fn policy(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let required = app.dependencies.required.get();
    // Strangers do not learn how much happens here.
    ReadResult {
        value: Policy { required },
        revision: Revision(0),
        age_ms: None,
    }
    .answer()
}

async fn open(app: App, headers: HeaderMap) -> Answer {
    session(&app, claim(&app, &headers).await?)
}

async fn issue(app: App, headers: HeaderMap) -> Answer {
    let claim = claim(&app, &headers).await?;
    claim
        .map(|claim| Ticket {
            ticket: app.tickets.issue(claim),
        })
        .answer()
}

async fn redeem(app: App, Json(Ticket { ticket }): Json<Ticket>) -> Answer {
    let value = app.tickets.redeem(&ticket).ok_or_else(|| {
        SESSION_ENDED.because(
            "the sign-in ticket was already used, is more than a minute old, or was issued by another \
             node; run `onward console` to get a new one",
        )
    })?;
    let revision = app.dependencies.reader.stamp().applied;
    session(
        &app,
        ReadResult {
            value,
            revision,
            age_ms: None,
        },
    )
}

fn needs_token() -> Problem {
    SESSION_NEEDS_TOKEN.because("a token is required to create a session; sign in with `onward login`")
}

/// A new session of the caller. A session opens no other, or it would never end.
async fn claim(app: &App, headers: &HeaderMap) -> Result<ReadResult<Claim>, Problem> {
    let token = own_token(&app.session)
        .filter(|_| !is_resumed(headers))
        .ok_or_else(needs_token)?;
    // People sign in when there is no majority, too: to see why.
    let (local, now) = (
        Fresh {
            local: true,
            ..Fresh::default()
        },
        app.dependencies.proposer.now(),
    );
    app.read(local, |view| Claim::new(view, token, now))
        .await?
        .or_else(needs_token)
}

fn session(app: &App, claim: ReadResult<Claim>) -> Answer {
    let vault = app.dependencies.keys.as_ref().ok_or_else(needs_token)?.vault();
    let session = claim.map(|claim| Session {
        secret: claim.signed(&vault),
        ends: time(claim.ends),
    });
    session.answer()
}

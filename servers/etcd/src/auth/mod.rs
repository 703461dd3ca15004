//! The Auth service, and the authentication of requests. An etcd user is a token, and an etcd role is a role with rules on `kv/`.
//!
//! `Authenticate` returns a session that is not stored. The servers' key signs its user and its expiry together with the
//! user's current secret and password, so it works on every server and ends when either changes.

pub(crate) mod roles;
pub(crate) mod users;

use crate::call::Call;
use crate::errors::*;
use crate::protocol::Code;
use crate::protocol::auth::*;
use crate::protocol::kv::{Empty, HeaderOnly};
use crate::server::Server;
use http::HeaderMap;
use onward_access::{ClientCertificate, hash, is_password};
use onward_node::Freshness;
use onward_statemachine::access;
use onward_statemachine::{Fault, Millis, Revision, View};
use std::sync::Arc;
use std::time::Duration;

const SESSION_PREFIX: &str = "onward_etcd.";
const SESSION_MS: u64 = 12 * 3_600_000;
/// How long a sign-in waits for a user that another server has just created. Without a leader, it continues after that.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(500);

/// What the servers' key signs for a session; `None` if the user does not exist.
fn claim(view: &dyn View, user: &str, expires: Millis) -> std::result::Result<Option<String>, Fault> {
    let salt = access::password(view, user)?.map(|password| password.salt);
    let token = access::token(view, user)?;
    Ok(token.map(|token| format!("{SESSION_PREFIX}{user} {} {} {salt:?}", expires.0, token.created)))
}

/// What a session depends on besides its token. A stream outlives its session's expiry, but not a change of these.
#[derive(PartialEq, Eq)]
pub(crate) struct Basis {
    password: Option<access::Password>,
    key_renewal: Option<Revision>,
}

impl Basis {
    /// `None` for a client that is not authenticated.
    pub(crate) fn of(call: &Call) -> Option<Basis> {
        let user = call.token()?;
        call.server.context.reader.read(|view| {
            Ok(Some(Basis {
                password: access::password(view, user)?,
                key_renewal: access::last_key_renewal(view)?.map(|renewal| renewal.revision),
            }))
        })
    }
}

fn user_of_session(server: &Server, session: &str) -> Option<String> {
    let mut parts = session.rsplitn(3, '.');
    let (signature, expires, user) = (parts.next()?, Millis(parts.next()?.parse().ok()?), parts.next()?);
    let claim = server.context.reader.read(|view| claim(view, user, expires))?;
    let is_valid =
        expires > server.context.proposer.now() && server.keys.as_ref()?.vault().is_pass(&claim, signature);
    is_valid.then(|| user.to_owned())
}

/// The name of the token that a request authenticates as: by a session, a token's secret or a client certificate.
pub(crate) fn identify(
    server: &Server,
    headers: &HeaderMap,
    certificate: Option<&ClientCertificate>,
) -> Result<String> {
    let Some(value) = headers.get("token").or(headers.get(http::header::AUTHORIZATION)) else {
        let ClientCertificate { name: user, issued_s } = certificate.ok_or(USER_EMPTY)?;
        // A certificate outlives a token that is revoked or expires.
        let now = server.context.proposer.now();
        let reader = &server.context.reader;
        if reader.read(|view| access::is_revoked_since(view, user, *issued_s)) {
            return Err(access::Refusal::TokenUnknown { token: user.clone() }.into());
        }
        reader.read(|view| access::grants_of(view, user, now))?;
        return Ok(user.to_owned());
    };
    let text = value.to_str().unwrap_or_default();
    let secret = text.strip_prefix("Bearer ").unwrap_or(text);
    let user = match secret.strip_prefix(SESSION_PREFIX) {
        Some(session) => user_of_session(server, session),
        None => server.session.token_of(&hash(secret)),
    };
    Ok(user.ok_or(INVALID_TOKEN)?)
}

/// Runs a function that hashes a password.
async fn hashing<T: Send + 'static>(server: &Server, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    let turn = Arc::clone(&server.hashing).acquire_owned().await;
    // The work continues if the client cancels its request, so the permit must last as long.
    let work = move || {
        let _turn = turn;
        work()
    };
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| Error::new(Code::Internal, error))
}

/// The password may also be the secret of the user's token.
pub(crate) async fn authenticate(
    call: Call,
    Credentials { name, password }: Credentials,
) -> Result<AuthenticateResponse> {
    let server = &call.server;
    let keys = server
        .keys
        .as_ref()
        .filter(|_| server.required.get())
        .ok_or(AUTH_NOT_ENABLED)?;
    let reader = &server.context.reader;
    drop(tokio::time::timeout(REFRESH_TIMEOUT, reader.barrier(Freshness::Linearizable)).await);
    let now = server.context.proposer.now();
    let expires = now.plus(SESSION_MS);
    let (claim, has_secret, stored) = reader.read(|view| {
        let is_valid = access::grants_of(view, &name, now)?.is_ok();
        let has_secret = access::token_of(view, &hash(&password))?.as_ref() == Some(&name);
        Ok((
            claim(view, &name, expires)?.filter(|_| is_valid),
            has_secret,
            access::password(view, &name)?,
        ))
    });
    let is_correct = has_secret || hashing(server, move || is_password(stored.as_ref(), &password)).await?;
    let claim = claim.filter(|_| is_correct).ok_or(AUTH_FAILED)?;
    let token = format!(
        "{SESSION_PREFIX}{name}.{}.{}",
        expires.0,
        keys.vault().pass(&claim)
    );
    Ok(AuthenticateResponse {
        header: call.header(),
        token,
    })
}

pub(crate) async fn status(call: Call, _: Empty) -> Result<AuthStatusResponse> {
    Ok(AuthStatusResponse {
        header: call.header(),
        enabled: call.server.required.get(),
    })
}

/// Protecting this port alone would leave the same keys open in the HTTP API, so only a secured cluster has authentication.
pub(crate) async fn enable(call: Call, _: Empty) -> Result<HeaderOnly> {
    if !call.server.required.get() {
        return Err(Error::new(Code::FailedPrecondition, NOT_SECURED));
    }
    Ok(HeaderOnly {
        header: call.header(),
    })
}

async fn execute(call: &Call, commands: Vec<access::Command>) -> Result<HeaderOnly> {
    let batch = commands
        .into_iter()
        .map(onward_statemachine::Command::Access)
        .collect();
    let header = call.execute(onward_statemachine::Command::Batch(batch)).await?;
    Ok(HeaderOnly { header })
}

//! Sessions stand in for a token in a browser, and tickets bring one there.
//!
//! A session is not stored: it names its token and its end, and the servers' key vouches for both. It has the rights of the
//! token, on every node, and ends with it. A ticket lies in the memory of the node that made it, and is redeemed once.

use onward_access::{Vault, hash, new_secret};
use onward_statemachine::access::{self, Hash};
use onward_statemachine::{Fault, Millis, Revision, View};
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use tokio::time::{Duration, Instant};

/// How long a session lasts, in ms: a working day.
const SESSION_MS: u64 = 12 * 3_600_000;
const TICKET_TIME: Duration = Duration::from_secs(60);
/// The most tickets that wait; the oldest makes room.
const TICKETS_MAX: usize = 1000;
const PREFIX: &str = "onward_session.";

/// What a session says. `created` tells its token from a later one of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) token: String,
    created: Revision,
    pub(crate) ends: Millis,
}

impl Claim {
    /// A session that begins `now`; `None` if there is no such token.
    pub(crate) fn new(view: &dyn View, token: &str, now: Millis) -> Result<Option<Claim>, Fault> {
        let ends = now.plus(SESSION_MS);
        Ok(access::token(view, token)?.map(|row| Claim {
            token: token.to_owned(),
            created: row.created,
            ends: row.expires.map_or(ends, |expires| expires.min(ends)),
        }))
    }

    /// The secret of the session.
    pub(crate) fn signed(&self, vault: &Vault) -> String {
        let text = format!("{PREFIX}{}.{}.{}", self.token, self.created.0, self.ends.0);
        format!("{text}.{}", vault.pass(&text))
    }

    /// What a secret says, if servers of this cluster made it.
    pub(super) fn verified(secret: &str, vault: &Vault) -> Option<Claim> {
        let (text, _) = secret
            .rsplit_once('.')
            .filter(|(text, pass)| vault.is_pass(text, pass))?;
        // The name of a single sign-on token may contain dots.
        let mut parts = text.strip_prefix(PREFIX)?.rsplitn(3, '.');
        Some(Claim {
            ends: Millis(parts.next()?.parse().ok()?),
            created: Revision(parts.next()?.parse().ok()?),
            token: parts.next()?.to_owned(),
        })
    }

    /// Whether its token is still there.
    pub(super) fn holds(&self, view: &dyn View) -> Result<bool, Fault> {
        Ok(access::token(view, &self.token)?.is_some_and(|row| row.created == self.created))
    }
}

/// Whether a secret has the form of a session.
pub(crate) fn is_session(secret: &str) -> bool {
    secret.starts_with(PREFIX)
}

/// Whether a request authenticates with a session instead of the token itself.
pub(crate) fn is_resumed(headers: &http::HeaderMap) -> bool {
    let proof = headers
        .get(http::header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    proof.is_some_and(|proof| proof.split_whitespace().any(is_session))
}

/// The tickets that wait, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Tickets(Mutex<VecDeque<(Hash, Instant, Claim)>>);

impl Tickets {
    pub(crate) fn issue(&self, claim: Claim) -> String {
        let ticket = new_secret();
        let mut waiting = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.len() == TICKETS_MAX {
            waiting.pop_front();
        }
        waiting.push_back((hash(&ticket), Instant::now(), claim));
        ticket
    }

    pub(crate) fn redeem(&self, ticket: &str) -> Option<Claim> {
        let wanted = hash(ticket);
        let mut waiting = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let place = waiting.iter().position(|(known, ..)| *known == wanted)?;
        let (_, issued, claim) = waiting.remove(place)?;
        (issued.elapsed() < TICKET_TIME).then_some(claim)
    }
}

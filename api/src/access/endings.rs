//! The alarm for tokens that expire while in use.

use crate::server::access::Kind;
use onward_access::AuthorizedView;
use onward_node::alarms::ServerAlarm;
use onward_statemachine::access::{self, Token};
use onward_statemachine::{Fault, Millis, Span, View, every, journal};

const DAY_MS: u64 = 24 * 3_600_000;
/// How long before its expiry a token raises the alarm.
const SOON_MS: u64 = 14 * DAY_MS;
/// A token with a shorter lifetime expires without a warning.
const LIFE_MS: u64 = 30 * DAY_MS;
/// A token unused for this long no longer counts as in use.
const IN_USE_MS: u64 = 7 * DAY_MS;

/// The number of tokens read at a time.
const PAGE: usize = 1000;

/// The alarm for the expiring tokens that the caller may see.
pub(crate) fn alarm(view: &AuthorizedView<'_>, now: Millis) -> Result<Option<ServerAlarm>, Fault> {
    let mut tokens = Vec::new();
    for token in every(|after| access::tokens(view, after, PAGE)) {
        let (name, token) = token?;
        if view.may_read(Kind::Token, name.as_bytes())
            && let Some(when) = ending_of(view, now, &name, &token)?
        {
            tokens.push((name, when));
        }
    }
    Ok((!tokens.is_empty()).then_some(ServerAlarm::TokensExpiring { tokens }))
}

/// When a token expires or expired, as text, if its users will notice.
fn ending_of(view: &dyn View, now: Millis, name: &str, token: &Token) -> Result<Option<String>, Fault> {
    let Some(expires) = token.expires.filter(|expires| *expires < now.plus(SOON_MS)) else {
        return Ok(None);
    };
    // A session is meant to expire, and its owner signs in again.
    if access::identity(view, name)?.is_some() {
        return Ok(None);
    }
    let Some(used) = access::last_used(view, name)? else {
        return Ok(None);
    };
    if expires <= now {
        let is_tried = used >= expires && now.since(used) < DAY_MS;
        return Ok(is_tried.then(|| format!("expired {} ago", Span(now.since(expires)))));
    }
    // A creation that the journal no longer has counts as long ago.
    let made = journal::at(view, token.created)?.map_or(Millis(0), |record| record.at);
    let is_missed = now.since(used) < IN_USE_MS && expires.since(made) >= LIFE_MS;
    Ok(is_missed.then(|| format!("expires in {}", Span(expires.since(now)))))
}

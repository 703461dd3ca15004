//! Pauses that affect many names: outages of the CA, and its rate limits. Pure.
//!
//! Only the leader knows them, so a new leader tries one batch of orders before it pauses too. The backoff of a single
//! name is in the log.

use onward_node::alarms::SiteAlarm;
use onward_statemachine::Millis;
use onward_statemachine::certificates::is_within;
use std::collections::BTreeMap;

const HOUR_MS: u64 = 3600 * 1000;
/// The longest backoff after an outage.
const OUTAGE_MS_MAX: u64 = 10 * 60 * 1000;
/// The longest time for which the `Retry-After` of a server error pauses all names.
const UNAVAILABLE_MS_MAX: u64 = HOUR_MS;
/// The longest time for which a rate limit pauses other names than the one that hit it.
const LIMIT_MS_MAX: u64 = 24 * HOUR_MS;
/// The pause after a rate limit without `Retry-After`.
pub(crate) const LIMIT_MS_DEFAULT: u64 = HOUR_MS;

/// The backoff of one name after this many consecutive failures. Let's Encrypt allows five failed validations of a host
/// per hour.
pub(crate) fn name_backoff_ms(failures: u32) -> u64 {
    (20_000 * 3_u64.pow(failures.min(10))).min(6 * HOUR_MS)
}

#[derive(Default)]
pub(crate) struct Backoff {
    outage: Option<Outage>,
    limits: BTreeMap<LimitScope, Limit>,
}

struct Outage {
    reason: String,
    pause_ms: u64,
    until: Millis,
}

struct Limit {
    reason: String,
    until: Millis,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LimitScope {
    Account,
    /// First certificates in this domain; renewals do not count against such a limit.
    Domain(String),
}

/// The other names that a rate limit affects. ACME has no field for this, but Let's Encrypt names the host or the
/// registered domain in its message, or refers to the "exact set" of names.
fn limit_scope(name: &str, reason: &str) -> Option<LimitScope> {
    let host = name.trim_start_matches("*.");
    let mut words = reason
        .split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '-')
        .map(|word| word.trim_matches('.'));
    match words.find(|word| word.contains('.') && is_within(host, word)) {
        _ if reason.contains("exact set") => None,
        Some(domain) if domain == host => None,
        Some(domain) => Some(LimitScope::Domain(domain.to_owned())),
        None => Some(LimitScope::Account),
    }
}

impl Backoff {
    pub(crate) fn note_outage(&mut self, reason: String, retry_at: Option<Millis>, now: Millis) {
        let pause_ms = match &self.outage {
            None => 1000,
            // Concurrent orders fail together, and count once.
            Some(last) if now < last.until => last.pause_ms,
            Some(last) => (last.pause_ms * 2).min(OUTAGE_MS_MAX),
        };
        let requested = retry_at.map_or(now, |at| at.min(now.plus(UNAVAILABLE_MS_MAX)));
        let earlier = self.outage.as_ref().map_or(now, |last| last.until);
        self.outage = Some(Outage {
            reason,
            pause_ms,
            until: now.plus(pause_ms).max(requested).max(earlier),
        });
    }

    pub(crate) fn note_rate_limit(&mut self, name: &str, reason: &str, until: Millis, now: Millis) {
        if let Some(scope) = limit_scope(name, reason) {
            let limit = Limit {
                reason: reason.to_owned(),
                until: until.min(now.plus(LIMIT_MS_MAX)),
            };
            self.limits.insert(scope, limit);
        }
    }

    /// Forgets an outage, once its pause is over.
    pub(crate) fn end_outage(&mut self, now: Millis) {
        self.outage.take_if(|outage| outage.until <= now);
    }

    pub(crate) fn end_rate_limits(&mut self, now: Millis) {
        self.limits.retain(|_, limit| now < limit.until);
    }

    /// Whether no request may be sent to the CA.
    pub(crate) fn is_paused(&self, now: Millis) -> bool {
        self.outage.as_ref().is_some_and(|outage| now < outage.until)
    }

    /// Whether a rate limit forbids a new order for `name`.
    pub(crate) fn is_rate_limited(&self, name: &str, is_renewal: bool) -> bool {
        self.limits.keys().any(|scope| match scope {
            LimitScope::Account => true,
            LimitScope::Domain(domain) => !is_renewal && is_within(name, domain),
        })
    }

    /// `due` is the number of names that wait for an order.
    pub(crate) fn alarms(&self, directory: &str, due: usize, now: Millis) -> Vec<SiteAlarm> {
        if due == 0 {
            return Vec::new();
        }
        let outage = self
            .outage
            .iter()
            .map(|Outage { reason, .. }| SiteAlarm::CaUnavailable {
                directory: directory.to_owned(),
                waiting: due,
                reason: reason.clone(),
            });
        let limits = self
            .limits
            .iter()
            .map(|(scope, Limit { reason, until })| SiteAlarm::CaRateLimit {
                domain: match scope {
                    LimitScope::Account => None,
                    LimitScope::Domain(domain) => Some(domain.clone()),
                },
                remaining_ms: until.since(now),
                waiting: due,
                reason: reason.clone(),
            });
        outage.chain(limits).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_limit_pauses_the_names_that_it_applies_to() {
        let candidates = [("b.uni.test", false), ("b.uni.test", true), ("other.test", false)];
        for (reason, expected) in [
            ("too many new orders (300) from this account", [true, true, true]),
            (
                "too many certificates (50) already issued for \"uni.test\"",
                [true, false, false],
            ),
            (
                "too many failed authorizations (5) for \"a.uni.test\"",
                [false; 3],
            ),
            (
                "too many certificates (5) already issued for this exact set of identifiers",
                [false; 3],
            ),
        ] {
            let mut backoff = Backoff::default();
            backoff.note_rate_limit("a.uni.test", reason, Millis(u64::MAX), Millis(0));
            let limited = candidates.map(|(name, is_renewal)| backoff.is_rate_limited(name, is_renewal));
            assert_eq!(limited, expected, "{reason}");
            backoff.end_rate_limits(Millis(LIMIT_MS_MAX));
            assert!(!backoff.is_rate_limited("b.uni.test", false));
        }
    }

    #[test]
    fn an_outage_doubles_its_pause_and_honors_retry_after() {
        let mut backoff = Backoff::default();
        let mut fail = |now, retry_at: Option<u64>| {
            backoff.note_outage("down".to_owned(), retry_at.map(Millis), Millis(now));
            backoff.end_outage(Millis(now));
            backoff.outage.as_ref().expect("is paused").until.0
        };
        assert_eq!(fail(0, None), 1000);
        assert_eq!(fail(1000, None), 3000);
        assert_eq!(fail(3000, Some(90_000)), 90_000);
        assert_eq!(fail(3001, None), 90_000);
        assert_eq!(fail(90_000, Some(u64::MAX)), 90_000 + UNAVAILABLE_MS_MAX);
    }

    #[test]
    fn a_name_fails_at_most_five_times_in_an_hour() {
        assert!((1..=5).map(name_backoff_ms).sum::<u64>() > HOUR_MS);
    }
}

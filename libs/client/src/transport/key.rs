//! Idempotency keys. A key holds its creation time, and the cluster refuses a key that is too old by its own clock,
//! since it could not recognise a duplicate. A client whose clock is behind learns the cluster's time from that
//! refusal, resends under a fresh key, and uses that time from then on.

use super::Client;
use super::error::Error;
use super::send::Call;
use crate::wire::{IDEMPOTENCY_WINDOW_MS, Problem, Time};
use chrono::Utc;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use uuid::Uuid;

/// How far the cluster is ahead of this machine's clock, in ms, as it last said. Clones of a client share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Ahead(Arc<AtomicI64>);

impl Client {
    /// Gives a write a fresh key, by the time of the cluster as far as that is known.
    pub(crate) fn keyed(&self, mut call: Call) -> Call {
        call.command_id = call.command_id.map(|_| {
            let fresh = Uuid::now_v7();
            match (self.ahead.0.load(Relaxed), created_ms(fresh)) {
                (0, _) | (_, None) => fresh,
                (ahead, Some(here)) => with_time(fresh, here.saturating_add_signed(ahead)),
            }
        });
        call
    }

    /// Whether a write was refused only for the age of its key, so that it may be resent under a fresh key. If so,
    /// records the cluster's time.
    pub(crate) fn learns_time(&self, error: &Error) -> bool {
        let refused = error.problem().filter(|problem| is_too_old(problem));
        let Some(Time(there)) = refused.and_then(|problem| problem.cluster_time) else {
            return false;
        };
        self.ahead
            .0
            .store((there - Utc::now()).num_milliseconds(), Relaxed);
        true
    }
}

/// Whether the key of a write was too old, and nothing else wrong.
fn is_too_old(problem: &Problem) -> bool {
    problem.code == "command_id_stale"
}

/// Whether a key that is too old now may have been valid when the write was first sent, `before` ago. The cluster's
/// clocks may have been set meanwhile, though hardly by as much as a key's lifetime.
pub(super) fn was_good(key: Uuid, problem: &Problem, before: Duration) -> bool {
    if !is_too_old(problem) {
        return false;
    }
    let (Some(Time(now)), Some(made)) = (problem.cluster_time, created_ms(key)) else {
        return true;
    };
    let then = (now - before).timestamp_millis().max(0).cast_unsigned();
    then.saturating_sub(made) < 2 * IDEMPOTENCY_WINDOW_MS
}

/// The creation time of a key, in ms since 1970.
fn created_ms(key: Uuid) -> Option<u64> {
    let (seconds, nanos) = key.get_timestamp()?.to_unix();
    Some(seconds * 1000 + u64::from(nanos) / 1_000_000)
}

/// Replaces the time in a version 7 UUID, which is its first 48 bits.
fn with_time(key: Uuid, ms: u64) -> Uuid {
    let mut bytes = key.into_bytes();
    bytes[..6].copy_from_slice(&ms.to_be_bytes()[2..]);
    Uuid::from_bytes(bytes)
}

//! A cache of upstream answers, kept for their TTL, and longer if no server answers.

use crate::answer::Resolution;
use crate::proofs::negative_ttl;
use domain::base::iana::OptRcode;
use onward_statemachine::dns::zones::{Name, kind};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

const SHARDS: usize = 16;
/// The most answers in a shard; a full shard drops the expired ones, and then all.
const ANSWERS_MAX: usize = 4096;
/// The longest that an answer is kept, in seconds.
const TTL_MAX: u32 = 24 * 3600;
/// How long an expired answer may still be served, and its TTL then, in seconds (RFC 8767).
const STALE_FOR: Duration = Duration::from_secs(24 * 3600);
const STALE_TTL: u32 = 30;

/// A question for upstream servers.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Question {
    pub(crate) name: Name,
    pub(crate) kind: u16,
    pub(crate) wants_signatures: bool,
    /// Whether the client checks signatures itself.
    pub(crate) is_unchecked: bool,
}

struct CacheEntry {
    found: Resolution,
    at: Instant,
    ttl: u32,
}

#[derive(Default)]
pub(super) struct Memory {
    hasher: RandomState,
    shards: [Mutex<HashMap<Question, Arc<CacheEntry>>>; SHARDS],
}

impl Memory {
    fn shard(&self, question: &Question) -> &Mutex<HashMap<Question, Arc<CacheEntry>>> {
        &self.shards[self.hasher.hash_one(question) as usize % SHARDS]
    }

    fn get(&self, question: &Question) -> Option<Arc<CacheEntry>> {
        let shard = self
            .shard(question)
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        shard.get(question).cloned()
    }

    /// An answer that is valid, with what is left of its TTLs.
    pub(super) fn fresh(&self, question: &Question) -> Option<Resolution> {
        let kept = self.get(question)?;
        let age = kept.at.elapsed().as_secs() as u32;
        (age < kept.ttl).then(|| aged(&kept.found, |ttl| ttl.saturating_sub(age)))
    }

    /// A recently expired answer.
    pub(super) fn stale(&self, question: &Question) -> Option<Resolution> {
        let kept = self.get(question)?;
        let end = Duration::from_secs(kept.ttl.into()) + STALE_FOR;
        (kept.at.elapsed() < end).then(|| aged(&kept.found, |_| STALE_TTL))
    }

    pub(super) fn keep(&self, question: Question, found: &Resolution) {
        let Some(ttl) = ttl_of(found, question.kind).filter(|ttl| *ttl > 0) else {
            return;
        };
        let kept = Arc::new(CacheEntry {
            found: found.clone(),
            at: Instant::now(),
            ttl: ttl.min(TTL_MAX),
        });
        let mut shard = self
            .shard(&question)
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if shard.len() >= ANSWERS_MAX {
            shard.retain(|_, kept| kept.at.elapsed().as_secs() < kept.ttl.into());
        }
        if shard.len() >= ANSWERS_MAX {
            shard.clear();
        }
        shard.insert(question, kept);
    }
}

fn aged(found: &Resolution, ttl: impl Fn(u32) -> u32) -> Resolution {
    let mut found = found.clone();
    let sections = [&mut found.answers, &mut found.authorities, &mut found.additionals];
    for set in sections.into_iter().flatten() {
        set.set.ttl = ttl(set.set.ttl);
    }
    found
}

/// The TTL of an answer: that of its records and, where it is negative, at most that of its SOA record (RFC 2308, 5).
fn ttl_of(found: &Resolution, asked: u16) -> Option<u32> {
    let shortest = found.answers.iter().map(|set| set.set.ttl).min();
    let soa = found.authorities.iter().find(|set| set.kind == kind::SOA);
    let negative = soa.map(|soa| negative_ttl(&soa.set));
    match found.answers.iter().any(|set| set.kind == asked) {
        true => shortest,
        false if found.code == OptRcode::NOERROR && negative.is_none() => shortest,
        false => shortest.into_iter().chain([negative?]).min(),
    }
}

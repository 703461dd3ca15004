//! How zones are signed (DNSSEC; RFC 4034, 4035, 5155, 9276).
//!
//! The log has the public keys, and from when to when signatures are valid. Out of that and the private keys, which only servers
//! have, each server makes the same signatures. So renewing all those of a zone is one small write.

use super::query::of_kinds;
use super::types::*;
use super::{Event, Name, Refusal, kind, refuse};
use crate::core::{Accepted, Context, Decision, Millis, View};
use crate::log::system;
use serde::{Deserialize, Serialize};

/// The feature level from which signatures can start by the wall clock, which log time may be ahead of.
pub const WALL_CLOCK_FEATURE_LEVEL: u32 = 12;
/// For how long signatures are valid, in seconds.
pub const SIGNED_FOR: u32 = 14 * 24 * 3600;
/// How far the validity of signatures is backdated, since clocks differ.
const SIGNED_BEFORE: u32 = 3600;
/// The most keys of a zone: a new one while the one before it goes, and each of another algorithm.
pub const KEYS_MAX: usize = 4;
const PUBLIC_BYTES_MAX: usize = 64;
/// The low bits of a key's number, which count the keys of one generation of the seed.
const COUNTER_BITS: u32 = 16;

/// How it is proved that there is no such name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Denial {
    /// By the names around it.
    #[default]
    Nsec,
    /// By hashes of them, so that a zone is harder to list.
    Nsec3,
}

/// The rollover stage of a key. Keys of all stages sign, so that a resolver that knows any one of them can validate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// Resolvers are learning the key.
    New,
    /// The parent zone is to vouch for the key (RFC 7344).
    Present,
    /// The parent zone now vouches for another key.
    Old,
}

/// A key that signs all of a zone, and its keys too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SigningKey {
    /// Its number in the registry of DNSSEC.
    pub algorithm: u8,
    /// The servers derive the private key from this and the name of the zone. It includes the generation of the seed.
    pub number: u32,
    /// The public key, as in `DNSKEY`.
    #[serde(with = "crate::core::bytes_field")]
    pub public: Vec<u8>,
    pub stage: Stage,
}

/// How a zone is signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signing {
    pub denial: Denial,
    pub keys: Vec<SigningKey>,
    /// When the keys last changed.
    pub changed: Millis,
    /// From when on signatures are valid, in seconds since 1970.
    pub inception: u32,
    /// The end of the signatures' validity.
    pub expiration: u32,
}

/// Types of records that a signed zone makes itself.
pub const MADE: [u16; 7] = [
    kind::RRSIG,
    kind::NSEC,
    kind::DNSKEY,
    kind::NSEC3,
    kind::NSEC3PARAM,
    kind::CDS,
    kind::CDNSKEY,
];

fn times(now: Millis) -> (u32, u32) {
    // Serial numbers, which may go round (RFC 4034, 3.1.5).
    let now = (now.0 / 1000) as u32;
    (now.wrapping_sub(SIGNED_BEFORE), now.wrapping_add(SIGNED_FOR))
}

/// Signs a zone with these keys; without keys, it is unsigned.
pub(super) fn sign(
    view: &dyn View,
    ctx: &Context,
    (zone, current): (Name, &Zone),
    denial: Denial,
    keys: &[SigningKey],
) -> Decision<Event, Refusal> {
    let before = current.signing.as_ref();
    if before.map_or(keys.is_empty(), |before| {
        before.denial == denial && before.keys == keys
    }) {
        return Ok(Accepted::unchanged());
    }
    let is_sound = |key: &SigningKey| key.public.len() <= PUBLIC_BYTES_MAX;
    // Without a present key, the zone is on its way to being unsigned.
    let is_vouched_for = keys.iter().any(|key| key.stage == Stage::Present)
        || (before.is_some() && keys.iter().all(|key| key.stage == Stage::Old));
    if !keys.is_empty() && (keys.len() > KEYS_MAX || !is_vouched_for || !keys.iter().all(is_sound)) {
        return refuse(Refusal::Keys { zone });
    }
    if before.is_none()
        && let Some(kind) = of_kinds(view, &current.content(&zone), &MADE)?
    {
        return refuse(Refusal::SignedElsewhere { zone, kind });
    }
    let (mut inception, expiration) = times(ctx.now);
    // Log time may be in the future for validators, so only a renewal moves the start.
    if let Some(before) = before
        && system::gate(view)?.feature_level >= WALL_CLOCK_FEATURE_LEVEL
    {
        inception = before.inception;
    }
    let signing = Signing {
        denial,
        keys: keys.to_vec(),
        changed: ctx.now,
        inception,
        expiration,
    };
    Ok(Accepted::event(Event::Signed {
        soa: with_serial_of(&current.soa, current.serial().wrapping_add(1)),
        signing: (!keys.is_empty()).then_some(signing),
        zone,
    }))
}

/// Renews a zone's signatures, if they still expire at `expiration`.
///
/// If `wall_clock` is behind log time, nothing tells which of the two is wrong, so the signatures are valid by both.
pub(super) fn renew(
    ctx: &Context,
    zone: Name,
    current: &Zone,
    expiration: u32,
    wall_clock: Millis,
) -> Decision<Event, Refusal> {
    let Some(before) = &current.signing else {
        return refuse(Refusal::NotSigned { zone });
    };
    if before.expiration != expiration {
        return Ok(Accepted::unchanged());
    }
    let (inception, _) = times(wall_clock.min(ctx.now));
    let (_, expiration) = times(ctx.now);
    let signing = Signing {
        inception,
        expiration,
        ..before.clone()
    };
    Ok(Accepted::event(Event::Signed {
        soa: with_serial_of(&current.soa, current.serial().wrapping_add(1)),
        signing: Some(signing),
        zone,
    }))
}

impl SigningKey {
    /// The number for a key from this generation of the seed, in a zone that has the keys `others`.
    pub fn next_number(generation: u32, others: &[SigningKey]) -> u32 {
        let numbers = others.iter().map(|key| key.number);
        numbers.fold(generation << COUNTER_BITS, u32::max) + 1
    }

    /// The generation of the seed from which its private key derives.
    pub fn generation(&self) -> u32 {
        self.number >> COUNTER_BITS
    }

    /// The data of its `DNSKEY`: one that signs keys, too.
    pub fn dnskey(&self) -> Vec<u8> {
        [&[1, 1, 3, self.algorithm][..], &self.public].concat()
    }

    /// The number by which signatures name it (RFC 4034, appendix B).
    pub fn tag(&self) -> u16 {
        let pairs = |data: &[u8]| -> u32 {
            let pair = |pair: &[u8]| (u32::from(pair[0]) << 8) + pair.get(1).copied().map_or(0, u32::from);
            data.chunks(2).map(pair).sum()
        };
        let sum = pairs(&self.dnskey());
        (sum + (sum >> 16)) as u16
    }
}

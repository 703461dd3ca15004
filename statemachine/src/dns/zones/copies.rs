//! Secondary zones: copies of zones on other servers.

use super::command::{check_sets, differences};
use super::types::*;
use super::{Event, Name, Refusal, refuse};
use crate::core::{Accepted, Context, Decision, Millis, View};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The most servers that one zone is copied from.
pub const PRIMARIES_MAX: usize = 16;

/// The primaries of a secondary zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Asked in this order.
    pub servers: Vec<SocketAddr>,
    /// The key that signs requests to the primaries.
    pub key: Option<Name>,
    /// When a primary last confirmed the zone, as far as the log knows; 0 before the first time.
    pub checked: Millis,
}

/// Makes a zone a secondary; without servers, it is a primary zone.
pub(super) fn follow(
    view: &dyn View,
    zone: &Name,
    servers: &[SocketAddr],
    key: Option<&Name>,
) -> Decision<Event, Refusal> {
    if servers.len() > PRIMARIES_MAX {
        let (zone, count) = (zone.clone(), servers.len());
        return refuse(Refusal::Primaries { zone, count });
    }
    if let Some(key) = key
        && !KEYS.contains(view, key)?
    {
        return refuse(Refusal::NoKey { key: key.clone() });
    }
    let before = ORIGINS.get(view, zone)?;
    let is_same = match &before {
        Some(before) => before.servers == servers && before.key.as_ref() == key,
        None => servers.is_empty(),
    };
    if is_same {
        return Ok(Accepted::unchanged());
    }
    if ZONES.get(view, zone)?.is_some_and(|zone| zone.signing.is_some()) {
        return refuse(Refusal::SignedHere { zone: zone.clone() });
    }
    let origin = Origin {
        servers: servers.to_vec(),
        key: key.cloned(),
        checked: before.map_or(Millis(0), |before| before.checked),
    };
    Ok(Accepted::event(Event::Followed {
        zone: zone.clone(),
        origin: (!servers.is_empty()).then_some(origin),
    }))
}

/// Stores a zone transfer: the whole zone, or the changes since `base`.
pub(super) fn copy(
    view: &dyn View,
    zone: &Name,
    soa: &Set,
    base: Option<u32>,
    sets: &[(RrsetKey, Set)],
) -> Decision<Event, Refusal> {
    if !ORIGINS.contains(view, zone)? {
        return refuse(Refusal::NoCopy { zone: zone.clone() });
    }
    let current = ZONES.get(view, zone)?;
    let serial = current.as_ref().map(Zone::serial);
    if base.is_some() && serial != base {
        return refuse(Refusal::Outdated { zone: zone.clone() });
    }
    check_sets(zone, soa, sets)?;
    let (changed, removed) = match base {
        Some(_) => {
            let (gone, there): (Vec<_>, Vec<_>) =
                sets.iter().cloned().partition(|(_, set)| set.data.is_empty());
            (there, gone.into_iter().map(|(place, _)| place).collect())
        }
        None => differences(view, zone, current.as_ref(), sets)?,
    };
    if changed.is_empty() && removed.is_empty() && current.is_some_and(|current| current.soa == *soa) {
        return Ok(Accepted::event(Event::Checked { zone: zone.clone() }));
    }
    Ok(Accepted::event(Event::Changed {
        zone: zone.clone(),
        soa: soa.clone(),
        sets: changed,
        removed,
    }))
}

/// Records that a primary reported no change.
pub(super) fn checked(view: &dyn View, ctx: &Context, zone: &Name) -> Decision<Event, Refusal> {
    match ORIGINS.get(view, zone)? {
        None => refuse(Refusal::NoCopy { zone: zone.clone() }),
        Some(origin) if origin.checked == ctx.now => Ok(Accepted::unchanged()),
        Some(_) => Ok(Accepted::event(Event::Checked { zone: zone.clone() })),
    }
}

/// How often per SOA expire time the log records that nothing changed. A secondary zone may outlive its expire time by
/// one such interval.
const CHECKS: u64 = 4;

/// Expires a secondary zone that no primary has confirmed for longer than its SOA record allows.
pub(super) fn expire(view: &dyn View, ctx: &Context, zone: &Name) -> Decision<Event, Refusal> {
    let (Some(origin), Some(row)) = (ORIGINS.get(view, zone)?, ZONES.get(view, zone)?) else {
        return refuse(Refusal::NoCopy { zone: zone.clone() });
    };
    match !row.is_expired && is_over(&row, &origin, ctx.now) {
        true => Ok(Accepted::event(Event::Expired { zone: zone.clone() })),
        false => Ok(Accepted::unchanged()),
    }
}

/// Whether a secondary zone is due to expire.
pub fn is_over(zone: &Zone, origin: &Origin, now: Millis) -> bool {
    let expire_ms = u64::from(zone.times().map_or(0, |[.., expire]| expire)) * 1000;
    now.since(origin.checked) > expire_ms + expire_ms / CHECKS
}

/// Whether the log is to note that nothing changed.
pub fn is_check_due(zone: &Zone, origin: &Origin, now: Millis) -> bool {
    let expire_ms = u64::from(zone.times().map_or(0, |[.., expire]| expire)) * 1000;
    zone.is_expired || now.since(origin.checked) > expire_ms / CHECKS
}

//! Zones that are too large for one command: their parts are staged beside the current records, and replace them at
//! once.

use super::command::{check_alias, check_set};
use super::types::*;
use super::{Content, Event, Name, Refusal, refuse};
use crate::core::{Accepted, Context, Decision, Fault, Millis, Range, Revision, Txn, View};
use serde::{Deserialize, Serialize};

/// The most names whose records one sweep deletes.
pub const SWEEP_MAX: usize = 10_000;
/// How long a zone that comes in parts is waited for, in milliseconds.
pub const LOAD_PATIENCE_MS: u64 = 3600 * 1000;

/// Records that belong to no zone: still being staged, or left over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apart {
    pub records: u64,
    /// The last staged name; `None` once no more parts come.
    pub last: Option<Name>,
    /// When the last part came.
    pub touched: Millis,
    /// Whether its names are known by their hashes.
    pub hashed: bool,
}

/// Stages a part of a zone: the first, or a later one.
pub(super) fn stage(
    view: &dyn View,
    ctx: &Context,
    zone: &Name,
    load: Option<Revision>,
    sets: &[(RrsetKey, Set)],
) -> Decision<Event, Refusal> {
    let content = Content {
        zone: zone.clone(),
        at: load.unwrap_or(ctx.revision),
    };
    let before = match load {
        None => None,
        Some(_) => match APART.get(view, &content.key())? {
            Some(Apart { last: Some(last), .. }) => Some(last),
            _ => return refuse(Refusal::NoLoad { zone: zone.clone() }),
        },
    };
    let mut kinds = Vec::new();
    let mut names = sets.iter().map(|((name, _), _)| name).peekable();
    for (place, set) in sets {
        check_set(zone, place, set)?;
        kinds.push(place.1);
        names.next();
        match names.peek() {
            Some(next) if **next == place.0 => continue,
            Some(next) if **next < place.0 => return refuse(Refusal::Disorder { zone: zone.clone() }),
            _ => {}
        }
        check_alias(zone, &place.0, &std::mem::take(&mut kinds))?;
    }
    match (before, sets.first()) {
        (Some(before), Some((first, _))) if first.0 <= before => {
            refuse(Refusal::Disorder { zone: zone.clone() })
        }
        (_, None) => refuse(Refusal::Disorder { zone: zone.clone() }),
        _ => Ok(Accepted::event(Event::Staged {
            content,
            sets: sets.to_vec(),
        })),
    }
}

/// Replaces a zone with its staged parts.
pub(super) fn finish(
    view: &dyn View,
    zone: Name,
    (current, is_copy): (Option<&Zone>, bool),
    load: Revision,
    soa: &Set,
) -> Decision<Event, Refusal> {
    let content = Content {
        zone: zone.clone(),
        at: load,
    };
    let Some(came) = APART
        .get(view, &content.key())?
        .filter(|came| came.last.is_some())
    else {
        return refuse(Refusal::NoLoad { zone });
    };
    if came.hashed != current.is_some_and(Zone::has_hashes) {
        return refuse(Refusal::Outdated { zone });
    }
    let Some(declared) = super::command::declared(soa) else {
        return refuse(Refusal::Soa { zone });
    };
    let soa = match current {
        // A secondary zone keeps the serial of its primary.
        Some(current) if !is_copy && !is_newer(declared, current.serial()) => {
            with_serial_of(soa, current.serial().wrapping_add(1))
        }
        _ => soa.clone(),
    };
    Ok(Accepted::event(Event::Loaded { content, soa }))
}

/// Deletes some records that belong to no zone.
pub(super) fn sweep(view: &dyn View, ctx: &Context, content: &Content) -> Decision<Event, Refusal> {
    let is_over = |apart: &Apart| apart.last.is_none() || ctx.now.since(apart.touched) >= LOAD_PATIENCE_MS;
    match APART
        .get(view, &content.key())?
        .is_some_and(|apart| is_over(&apart))
    {
        true => Ok(Accepted::event(Event::Swept {
            content: content.clone(),
        })),
        false => Ok(Accepted::unchanged()),
    }
}

/// Splits RRsets into parts of at most `bytes_max` bytes, unless one name has more: in order, each name whole.
pub fn parts(mut sets: Vec<(RrsetKey, Set)>, bytes_max: usize) -> Vec<Vec<(RrsetKey, Set)>> {
    sets.sort_by(|(one, _), (other, _)| one.cmp(other));
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::<(RrsetKey, Set)>::new(), 0);
    for (place, set) in sets {
        bytes += set.data.bytes() + PLACE_BYTES;
        let is_new_name = part.last().is_some_and(|((last, _), _)| *last != place.0);
        if bytes > bytes_max && is_new_name {
            parts.push(std::mem::take(&mut part));
            bytes = set.data.bytes() + PLACE_BYTES;
        }
        part.push((place, set));
    }
    parts.push(part);
    parts
}

/// The approximate size of the name and type of an RRset.
const PLACE_BYTES: usize = 40;

/// Contents that can be swept at `now`.
pub fn leftovers(view: &dyn View, now: Millis, limit: usize) -> Result<Vec<Content>, Fault> {
    let all = APART.list(view, &Range::all(), limit)?;
    let is_over = |apart: &Apart| apart.last.is_none() || now.since(apart.touched) >= LOAD_PATIENCE_MS;
    let found = all.into_iter().filter(|(_, apart)| is_over(apart));
    let content = |((zone, at), _)| Content {
        zone,
        at: Revision(at),
    };
    Ok(found.map(content).collect())
}

/// Deletes a content: at once if it is small, and else later, a part at a time.
pub(super) fn let_go(txn: &mut Txn<'_>, ctx: &Context, content: &Content, records: u64) -> Result<(), Fault> {
    let apart = Apart {
        records,
        last: None,
        touched: ctx.now,
        hashed: true,
    };
    APART.put(txn, &content.key(), &apart);
    match records <= SWEEP_MAX as u64 {
        true => swept(txn, content),
        false => Ok(()),
    }
}

pub(super) fn swept(txn: &mut Txn<'_>, content: &Content) -> Result<(), Fault> {
    let records = RECORDS.list(txn, &Range::within(&content.key()), SWEEP_MAX + 1)?;
    for (key, _) in records.iter().take(SWEEP_MAX) {
        RECORDS.delete(txn, key);
    }
    let hashes = HASHES.list(txn, &Range::within(&content.key()), SWEEP_MAX + 1)?;
    for (key, _) in hashes.iter().take(SWEEP_MAX) {
        HASHES.delete(txn, key);
    }
    if records.len() <= SWEEP_MAX && hashes.len() <= SWEEP_MAX {
        APART.delete(txn, &content.key());
    }
    Ok(())
}

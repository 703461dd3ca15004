use super::keys::Key;
use super::loads::{Apart, let_go, swept};
use super::types::*;
use super::{Name, Origin, Signing, hashes};
use crate::core::{Context, Fault, Range, Txn};
use serde::{Deserialize, Serialize};

/// Events of zones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A zone came into being or changed.
    Changed {
        zone: Name,
        /// The new SOA record, with the new serial.
        soa: Set,
        /// The new or changed RRsets.
        sets: Vec<(RrsetKey, Set)>,
        /// The removed RRsets.
        removed: Vec<RrsetKey>,
    },
    /// A zone is gone with all of its records.
    Removed {
        zone: Name,
    },
    /// A zone's signing changed, was renewed, or was turned off.
    Signed {
        zone: Name,
        soa: Set,
        signing: Option<Signing>,
    },
    /// A zone became a secondary, or stopped being one.
    Followed {
        zone: Name,
        origin: Option<Origin>,
    },
    /// A secondary zone expired, since no primary confirmed it for too long.
    Expired {
        zone: Name,
    },
    /// The primaries of a zone have nothing new.
    Checked {
        zone: Name,
    },
    KeySet {
        name: Name,
        key: Key,
    },
    KeyRemoved {
        name: Name,
    },
    /// A part of a zone was staged.
    Staged {
        content: Content,
        sets: Vec<(RrsetKey, Set)>,
    },
    /// A zone was replaced with its staged parts.
    Loaded {
        content: Content,
        soa: Set,
    },
    /// Some records that belong to no zone were deleted.
    Swept {
        content: Content,
    },
}

impl Event {
    /// The zone that the event is about, if any.
    pub fn zone(&self) -> Option<&Name> {
        match self {
            Event::Changed { zone, .. }
            | Event::Removed { zone }
            | Event::Signed { zone, .. }
            | Event::Followed { zone, .. }
            | Event::Expired { zone }
            | Event::Checked { zone } => Some(zone),
            Event::Staged { content, .. } | Event::Loaded { content, .. } | Event::Swept { content } => {
                Some(&content.zone)
            }
            Event::KeySet { .. } | Event::KeyRemoved { .. } => None,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    match event {
        Event::Changed {
            zone,
            soa,
            sets,
            removed,
        } => changed(txn, ctx, zone, soa, (sets, removed))?,
        Event::Removed { zone } => {
            if let Some(before) = ZONES.get(txn, zone)? {
                let_go(txn, ctx, &before.content(zone), before.records)?;
            }
            forget(txn, zone)?;
            CHANGED.put(txn, &(), &ctx.revision);
            ZONES.delete(txn, zone);
            ORIGINS.delete(txn, zone);
        }
        Event::Signed { zone, soa, signing } => {
            let before = ZONES.expect(txn, zone)?;
            let content = before.content(zone);
            let row = Zone {
                soa: soa.clone(),
                modified: ctx.revision,
                changes: before.changes + 1,
                signing: signing.clone(),
                ..before.clone()
            };
            match (before.has_hashes(), row.has_hashes()) {
                (false, true) => hashes::fill(txn, &content)?,
                (true, false) => hashes::clear(txn, &content)?,
                _ => {}
            }
            // All signatures changed: secondaries transfer the whole zone.
            forget(txn, zone)?;
            ZONES.put(txn, zone, &row);
        }
        Event::Followed { zone, origin } => match origin {
            Some(origin) => ORIGINS.put(txn, zone, origin),
            None => {
                ORIGINS.delete(txn, zone);
                set_expired(txn, ctx, zone, false)?;
            }
        },
        Event::Checked { zone } => {
            let mut origin = ORIGINS.expect(txn, zone)?;
            origin.checked = ctx.now;
            ORIGINS.put(txn, zone, &origin);
            set_expired(txn, ctx, zone, false)?;
        }
        Event::Expired { zone } => set_expired(txn, ctx, zone, true)?,
        Event::KeySet { name, key } => KEYS.put(txn, name, key),
        Event::KeyRemoved { name } => KEYS.delete(txn, name),
        Event::Staged { content, sets } => staged(txn, ctx, content, sets)?,
        Event::Loaded { content, soa } => loaded(txn, ctx, content, soa)?,
        Event::Swept { content } => swept(txn, content)?,
    }
    Ok(())
}

/// Marks a zone as expired, or clears the mark.
fn set_expired(txn: &mut Txn<'_>, ctx: &Context, zone: &Name, is_expired: bool) -> Result<(), Fault> {
    if let Some(mut row) = ZONES.get(txn, zone)?
        && row.is_expired != is_expired
    {
        row.is_expired = is_expired;
        // Earlier answers are no longer valid.
        row.modified = ctx.revision;
        ZONES.put(txn, zone, &row);
    }
    Ok(())
}

fn changed(
    txn: &mut Txn<'_>,
    ctx: &Context,
    zone: &Name,
    soa: &Set,
    (sets, removed): (&[(RrsetKey, Set)], &[RrsetKey]),
) -> Result<(), Fault> {
    let before = ZONES.get(txn, zone)?;
    let content = Content {
        zone: zone.clone(),
        at: before.as_ref().map_or(ctx.revision, |before| before.content),
    };
    let (mut gone, mut count) = (Vec::new(), before.as_ref().map_or(0, |zone| zone.records));
    let new = sets.iter().map(|(place, set)| (place, Some(set)));
    let old = removed.iter().map(|place| (place, None));
    for ((name, kind), set) in old.chain(new) {
        let key = content.place(name);
        let mut there = RECORDS.get(txn, &key)?.unwrap_or_default();
        let was = match set {
            Some(set) => there.insert(*kind, set.clone()),
            None => there.remove(kind),
        };
        count += set.map_or(0, |set| set.data.len() as u64);
        if let Some(was) = was {
            count -= was.data.len() as u64;
            gone.push(((name.clone(), *kind), was));
        }
        match there.is_empty() {
            true => RECORDS.delete(txn, &key),
            false => RECORDS.put(txn, &key, &there),
        }
    }
    if before.as_ref().is_some_and(Zone::has_hashes) {
        let new = sets.iter().map(|(place, _)| place);
        let places: Vec<_> = removed.iter().chain(new).cloned().collect();
        hashes::update(txn, &content, &places)?;
    } else {
        hashes::note(txn, &content, sets.iter().map(|(place, _)| place), removed);
    }
    let row = row(ctx, before.as_ref(), &content, soa, count);
    ZONES.put(txn, zone, &row);
    if let Some(mut origin) = ORIGINS.get(txn, zone)? {
        origin.checked = ctx.now;
        ORIGINS.put(txn, zone, &origin);
    }
    let Some(before) = before else {
        CHANGED.put(txn, &(), &ctx.revision);
        return Ok(());
    };
    let change = Change {
        before: before.soa,
        after: soa.clone(),
        removed: gone,
        added: sets.to_vec(),
    };
    keep(txn, zone, row.changes, &change)
}

/// The row of a zone with this content.
fn row(ctx: &Context, before: Option<&Zone>, content: &Content, soa: &Set, records: u64) -> Zone {
    Zone {
        soa: soa.clone(),
        records,
        changes: before.map_or(0, |zone| zone.changes + 1),
        created: before.map_or(ctx.revision, |zone| zone.created),
        modified: ctx.revision,
        content: content.at,
        signing: before.and_then(|zone| zone.signing.clone()),
        is_expired: false,
    }
}

fn staged(
    txn: &mut Txn<'_>,
    ctx: &Context,
    content: &Content,
    sets: &[(RrsetKey, Set)],
) -> Result<(), Fault> {
    let before = match APART.get(txn, &content.key())? {
        Some(before) => before,
        None => Apart {
            records: 0,
            last: None,
            touched: ctx.now,
            hashed: ZONES
                .get(txn, &content.zone)?
                .is_some_and(|zone| zone.has_hashes()),
        },
    };
    let mut records = before.records;
    for at in sets.chunk_by(|((one, _), _), ((next, _), _)| one == next) {
        let there: Sets = at.iter().map(|((_, kind), set)| (*kind, set.clone())).collect();
        records += there.values().map(|set| set.data.len() as u64).sum::<u64>();
        RECORDS.put(txn, &content.place(&at[0].0.0), &there);
    }
    if before.hashed {
        let places: Vec<_> = sets.iter().map(|(place, _)| place.clone()).collect();
        hashes::update(txn, content, &places)?;
    } else {
        hashes::note(txn, content, sets.iter().map(|(place, _)| place), &[]);
    }
    let apart = Apart {
        records,
        last: sets.last().map(|((name, _), _)| name.clone()),
        touched: ctx.now,
        hashed: before.hashed,
    };
    APART.put(txn, &content.key(), &apart);
    Ok(())
}

fn loaded(txn: &mut Txn<'_>, ctx: &Context, content: &Content, soa: &Set) -> Result<(), Fault> {
    let came = APART.expect(txn, &content.key())?;
    APART.delete(txn, &content.key());
    let zone = &content.zone;
    let before = ZONES.get(txn, zone)?;
    let row = row(ctx, before.as_ref(), content, soa, came.records);
    ZONES.put(txn, zone, &row);
    forget(txn, zone)?;
    match before {
        Some(before) => let_go(txn, ctx, &before.content(zone), before.records),
        None => {
            CHANGED.put(txn, &(), &ctx.revision);
            Ok(())
        }
    }
}

/// Keeps a change for secondaries, and deletes the oldest.
fn keep(txn: &mut Txn<'_>, zone: &Name, number: u64, change: &Change) -> Result<(), Fault> {
    if change.removed.len() + change.added.len() > CHANGE_SETS_MAX {
        // A secondary without this change transfers the whole zone, which is smaller.
        return forget(txn, zone);
    }
    CHANGES.put(txn, &(zone.clone(), number), change);
    if let Some(old) = number.checked_sub(CHANGES_KEPT_MAX) {
        CHANGES.delete(txn, &(zone.clone(), old));
    }
    Ok(())
}

/// Deletes all kept changes of a zone.
fn forget(txn: &mut Txn<'_>, zone: &Name) -> Result<(), Fault> {
    for (key, _) in CHANGES.list(txn, &Range::within(zone), usize::MAX)? {
        CHANGES.delete(txn, &key);
    }
    Ok(())
}

use super::query::{get, node, records};
use super::types::*;
use super::{
    Condition, Denial, Event, Grant, Hmac, MADE, Name, Node, Refusal, SigningKey, Step, copies, keys, kind,
    loads, refuse, signing, update,
};
use crate::access::{Kind, Needs, Objects, Verb};
use crate::core::{Accepted, Context, Decision, DiskEffect, Fault, Millis, Properties, Revision, Stop, View};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Create or replace a zone with exactly these records.
    Replace {
        zone: Name,
        soa: Set,
        /// Without the start of authority.
        sets: Vec<(RrsetKey, Set)>,
        /// Only if the zone's modified revision is this; 0 for "does not exist".
        expect: Option<Revision>,
    },
    /// Change sets of records; one without data is removed.
    Change {
        zone: Name,
        sets: Vec<(RrsetKey, Set)>,
        expect: Option<Revision>,
        /// The new SOA record; the serial rises in any case.
        soa: Option<Set>,
    },
    /// Remove a zone.
    Remove { zone: Name, expect: Option<Revision> },
    /// Sign a zone with these keys; without keys, it is unsigned.
    Sign {
        zone: Name,
        denial: Denial,
        keys: Vec<SigningKey>,
        expect: Option<Revision>,
    },
    /// Renew a zone's signatures, if they still expire at `expiration`.
    Renew { zone: Name, expiration: u32 },
    /// Apply a dynamic update, if its conditions hold.
    Update {
        zone: Name,
        key: Name,
        conditions: Vec<Condition>,
        steps: Vec<Step>,
    },
    /// Make a zone a secondary of these servers; without servers, it is a primary zone.
    Follow {
        zone: Name,
        servers: Vec<SocketAddr>,
        key: Option<Name>,
    },
    /// Store a zone transfer from a primary.
    Copy {
        zone: Name,
        soa: Set,
        /// The serial that these changes apply to; `None` for the whole zone.
        base: Option<u32>,
        sets: Vec<(RrsetKey, Set)>,
    },
    /// Record that the primaries have nothing new.
    Checked { zone: Name },
    /// Expire a secondary zone that no primary has confirmed for too long.
    Expire { zone: Name },
    /// Set a TSIG key, with which other servers and programs sign their requests.
    SetKey {
        name: Name,
        hmac: Hmac,
        secret: Option<String>,
        grants: Vec<Grant>,
    },
    /// Remove a TSIG key.
    RemoveKey { name: Name },
    /// Stage a part of a zone that is too large for one command.
    Stage {
        zone: Name,
        /// The revision that staged the first part.
        load: Option<Revision>,
        sets: Vec<(RrsetKey, Set)>,
    },
    /// Replace the zone with its staged parts.
    Finish {
        zone: Name,
        load: Revision,
        soa: Set,
        expect: Option<Revision>,
    },
    /// Delete some records that belong to no zone.
    Sweep { content: Content },
    /// As `Renew`, with signatures that are also valid at the time that the members' clocks show.
    RenewFrom {
        zone: Name,
        expiration: u32,
        wall_clock: Millis,
    },
}

impl Command {
    /// The zone, where there is one.
    fn zone(&self) -> Option<&Name> {
        match self {
            Command::Replace { zone, .. }
            | Command::Change { zone, .. }
            | Command::Remove { zone, .. }
            | Command::Sign { zone, .. }
            | Command::Renew { zone, .. }
            | Command::RenewFrom { zone, .. }
            | Command::Update { zone, .. }
            | Command::Follow { zone, .. }
            | Command::Copy { zone, .. }
            | Command::Checked { zone }
            | Command::Expire { zone }
            | Command::Stage { zone, .. }
            | Command::Finish { zone, .. } => Some(zone),
            Command::Sweep { content } => Some(&content.zone),
            Command::SetKey { .. } | Command::RemoveKey { .. } => None,
        }
    }
}

impl Properties for Command {
    fn disk_effect(&self) -> DiskEffect {
        match self {
            Command::Replace { .. }
            | Command::Change { .. }
            | Command::Update { .. }
            | Command::Copy { .. }
            | Command::SetKey { .. }
            | Command::Stage { .. } => DiskEffect::Grows,
            Command::Sign { .. }
            | Command::Renew { .. }
            | Command::RenewFrom { .. }
            | Command::Follow { .. }
            | Command::Checked { .. }
            | Command::Expire { .. }
            | Command::Finish { .. } => DiskEffect::Keeps,
            Command::Remove { .. } | Command::RemoveKey { .. } | Command::Sweep { .. } => DiskEffect::Frees,
        }
    }

    fn feature_level(&self) -> u32 {
        match self {
            Command::RenewFrom { .. } => signing::WALL_CLOCK_FEATURE_LEVEL,
            _ => FEATURE_LEVEL,
        }
    }
}

impl Needs for Command {
    fn needs(&self, need: &mut dyn FnMut(Verb, Kind, Objects<'_>)) {
        match self.zone() {
            Some(zone) => need(Verb::Write, Kind::Zone, Objects::named(&zone.to_string())),
            // Keys are for any zone.
            None => need(Verb::Write, Kind::Zone, Objects::Prefix(b"")),
        }
    }
}

pub fn decide(view: &dyn View, ctx: &Context, command: &Command) -> Decision<Event, Refusal> {
    match command {
        Command::SetKey {
            name,
            hmac,
            secret,
            grants,
        } => return keys::set(view, ctx, name, *hmac, secret.as_ref(), grants),
        Command::RemoveKey { name } => return keys::remove(view, name),
        Command::Follow { zone, servers, key } => return copies::follow(view, zone, servers, key.as_ref()),
        Command::Copy {
            zone,
            soa,
            base,
            sets,
        } => return copies::copy(view, zone, soa, *base, sets),
        Command::Checked { zone } => return copies::checked(view, ctx, zone),
        Command::Expire { zone } => return copies::expire(view, ctx, zone),
        Command::Sweep { content } => return loads::sweep(view, ctx, content),
        _ => {}
    }
    let zone = command.zone().cloned().unwrap_or_default();
    let current = get(view, &zone)?;
    let actual = current.as_ref().map_or(Revision(0), |zone| zone.modified);
    let expect = match command {
        Command::Replace { expect, .. }
        | Command::Change { expect, .. }
        | Command::Remove { expect, .. }
        | Command::Sign { expect, .. }
        | Command::Finish { expect, .. } => *expect,
        _ => None,
    };
    if let Some(expected) = expect.filter(|expected| *expected != actual) {
        return refuse(Refusal::RevisionMismatch {
            zone,
            expected,
            actual,
        });
    }
    let is_copy = ORIGINS.contains(view, &zone)?;
    match (command, current) {
        (Command::Remove { .. }, current) if current.is_some() || is_copy => {
            Ok(Accepted::event(Event::Removed { zone }))
        }
        // A zone transfer may come in parts, too.
        (command, _) if is_copy && !matches!(command, Command::Stage { .. } | Command::Finish { .. }) => {
            refuse(Refusal::Copied { zone })
        }
        (Command::Replace { soa, sets, .. }, current) => replace(view, zone, current.as_ref(), soa, sets),
        (Command::Stage { load, sets, .. }, current) => {
            check_made(&zone, current.as_ref(), sets)?;
            loads::stage(view, ctx, &zone, *load, sets)
        }
        (Command::Finish { load, soa, .. }, current) => {
            loads::finish(view, zone, (current.as_ref(), is_copy), *load, soa)
        }
        (_, None) => refuse(Refusal::NotFound { zone }),
        (Command::Change { sets, soa, .. }, Some(current)) => {
            let soa = match soa {
                Some(soa) => next_soa(&zone, soa, &current)?,
                None => None,
            };
            change(view, zone, &current, sets, soa.as_ref())
        }
        (
            Command::Update {
                key,
                conditions,
                steps,
                ..
            },
            Some(current),
        ) => update::update(view, zone, &current, key, conditions, steps),
        (Command::Sign { denial, keys, .. }, Some(current)) => {
            signing::sign(view, ctx, (zone, &current), *denial, keys)
        }
        (Command::Renew { expiration, .. }, Some(current)) => {
            signing::renew(ctx, zone, &current, *expiration, ctx.now)
        }
        (
            Command::RenewFrom {
                expiration,
                wall_clock,
                ..
            },
            Some(current),
        ) => signing::renew(ctx, zone, &current, *expiration, *wall_clock),
        _ => Err(Stop::Fault(Fault::invariant(
            "a DNS zone command reached the wrong handler",
        ))),
    }
}

/// The serial of an SOA record, if the record is valid.
pub(super) fn declared(soa: &Set) -> Option<u32> {
    match soa.data.iter().collect::<Vec<_>>()[..] {
        [soa] => serial(soa),
        _ => None,
    }
}

/// Checks the records of a whole zone.
pub(super) fn check_sets(zone: &Name, soa: &Set, sets: &[(RrsetKey, Set)]) -> Result<(), Stop<Refusal>> {
    if declared(soa).is_none() {
        return refuse(Refusal::Soa { zone: zone.clone() });
    }
    let mut kinds: BTreeMap<&Name, Vec<u16>> = BTreeMap::new();
    for (place, set) in sets {
        check_set(zone, place, set)?;
        if !set.data.is_empty() {
            kinds.entry(&place.0).or_default().push(place.1);
        }
    }
    for (name, kinds) in kinds {
        check_alias(zone, name, &kinds)?;
    }
    Ok(())
}

type Difference = (Vec<(RrsetKey, Set)>, Vec<RrsetKey>);

/// The RRsets that are new or changed in `wanted`, and those that are gone.
pub fn differences(
    view: &dyn View,
    zone: &Name,
    current: Option<&Zone>,
    wanted: &[(RrsetKey, Set)],
) -> Result<Difference, Fault> {
    let mut sorted: Vec<&(RrsetKey, Set)> = wanted.iter().collect();
    sorted.sort_by(|(one, _), (other, _)| one.cmp(other));
    // Of two RRsets with the same name and type, the last counts.
    let mut wanted: Vec<&(RrsetKey, Set)> = Vec::with_capacity(sorted.len());
    for set in sorted {
        match wanted.last_mut() {
            Some(last) if last.0 == set.0 => *last = set,
            _ => wanted.push(set),
        }
    }
    let mut wanted = wanted.into_iter().peekable();
    let (mut changed, mut removed) = (Vec::new(), Vec::new());
    let mut after = None;
    while let Some(current) = current {
        let page = records(view, &current.content(zone), after.as_ref(), PAGE)?;
        for (name, sets) in page.items {
            for (kind, present) in sets {
                let place = (name.clone(), kind);
                while let Some(new) = wanted.next_if(|(next, _)| *next < place) {
                    changed.push(new.clone());
                }
                match wanted.next_if(|(next, _)| *next == place) {
                    None => removed.push(place),
                    Some((_, set)) if *set != present => changed.push((place, set.clone())),
                    Some(_) => {}
                }
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    changed.extend(wanted.cloned());
    Ok((changed, removed))
}

/// The SOA record that replaces the present one, with a later serial; `None` if it changes nothing.
fn next_soa(zone: &Name, soa: &Set, current: &Zone) -> Result<Option<Set>, Stop<Refusal>> {
    let Some(declared) = declared(soa) else {
        return refuse(Refusal::Soa { zone: zone.clone() });
    };
    let is_later = is_newer(declared, current.serial());
    if !is_later && with_serial_of(soa, current.serial()) == current.soa {
        return Ok(None);
    }
    let serial = match is_later {
        true => declared,
        false => current.serial().wrapping_add(1),
    };
    Ok(Some(with_serial_of(soa, serial)))
}

fn replace(
    view: &dyn View,
    zone: Name,
    current: Option<&Zone>,
    soa: &Set,
    sets: &[(RrsetKey, Set)],
) -> Decision<Event, Refusal> {
    check_sets(&zone, soa, sets)?;
    check_made(&zone, current, sets)?;
    let (changed, removed) = differences(view, &zone, current, sets)?;
    let soa = match current {
        None => soa.clone(),
        Some(current) => match next_soa(&zone, soa, current)? {
            Some(soa) => soa,
            None if changed.is_empty() && removed.is_empty() => return Ok(Accepted::unchanged()),
            None => with_serial_of(&current.soa, current.serial().wrapping_add(1)),
        },
    };
    Ok(Accepted::event(Event::Changed {
        zone,
        soa,
        sets: changed,
        removed,
    }))
}

/// How many sets are compared at once.
const PAGE: usize = 10_000;

/// Changes sets of a zone, and its start of authority to one with a later serial.
pub(super) fn change(
    view: &dyn View,
    zone: Name,
    current: &Zone,
    sets: &[(RrsetKey, Set)],
    soa: Option<&Set>,
) -> Decision<Event, Refusal> {
    check_made(&zone, Some(current), sets)?;
    let content = current.content(&zone);
    // Each name as it is, and as it would be.
    let mut names: BTreeMap<&Name, (Sets, Sets)> = BTreeMap::new();
    for (place, set) in sets {
        let (name, kind) = place;
        if !set.data.is_empty() {
            check_set(&zone, place, set)?;
        }
        if !names.contains_key(name) {
            let there = match node(view, &content, name)? {
                Node::Sets(sets) => sets,
                Node::None | Node::Empty => Sets::new(),
            };
            names.insert(name, (there.clone(), there));
        }
        // Of several RRsets with the same name and type, the last counts.
        let (_, wanted) = names.entry(name).or_default();
        match set.data.is_empty() {
            true => drop(wanted.remove(kind)),
            false => drop(wanted.insert(*kind, set.clone())),
        }
    }
    let (mut changed, mut removed) = (Vec::new(), Vec::new());
    for (name, (there, wanted)) in names {
        check_alias(&zone, name, &wanted.keys().copied().collect::<Vec<_>>())?;
        let gone = there.keys().filter(|kind| !wanted.contains_key(kind));
        removed.extend(gone.map(|kind| (name.clone(), *kind)));
        let others = wanted
            .into_iter()
            .filter(|(kind, set)| there.get(kind) != Some(set));
        changed.extend(others.map(|(kind, set)| ((name.clone(), kind), set)));
    }
    if changed.is_empty() && removed.is_empty() && soa.is_none() {
        return Ok(Accepted::unchanged());
    }
    let next = || with_serial_of(&current.soa, current.serial().wrapping_add(1));
    Ok(Accepted::event(Event::Changed {
        soa: soa.cloned().unwrap_or_else(next),
        zone,
        sets: changed,
        removed,
    }))
}

pub(super) fn check_set(zone: &Name, (name, kind): &RrsetKey, set: &Set) -> Result<(), Stop<Refusal>> {
    let (name, kind) = (name.clone(), *kind);
    let zone = zone.clone();
    if !name.is_within(&zone) {
        return refuse(Refusal::Outside { zone, name });
    }
    match kind {
        kind::SOA => return refuse(Refusal::Soa { zone }),
        // OPT, and query-only types (RFC 6895, 3.1).
        0 | 41 | 128..=255 => return refuse(Refusal::Unkept { name, kind }),
        kind::CNAME | kind::DNAME if set.data.len() > 1 => return refuse(Refusal::Several { name, kind }),
        _ => {}
    }
    if set.ttl > TTL_MAX {
        let ttl = set.ttl;
        return refuse(Refusal::Ttl { name, ttl });
    }
    match set.data.bytes() {
        bytes if bytes > SET_BYTES_MAX => refuse(Refusal::TooLarge { name, kind, bytes }),
        _ => Ok(()),
    }
}

/// A zone that this cluster signs makes records of DNSSEC itself.
fn check_made(zone: &Name, current: Option<&Zone>, sets: &[(RrsetKey, Set)]) -> Result<(), Stop<Refusal>> {
    if current.is_none_or(|current| current.signing.is_none()) {
        return Ok(());
    }
    match sets.iter().find(|((_, kind), _)| MADE.contains(kind)) {
        Some(((name, kind), _)) => refuse(Refusal::Made {
            zone: zone.clone(),
            name: name.clone(),
            kind: *kind,
        }),
        None => Ok(()),
    }
}

/// Beside an alias there are only records of DNSSEC (RFC 4034, 3 and 4), and none at the name of the zone, which has others.
pub(super) fn check_alias(zone: &Name, name: &Name, kinds: &[u16]) -> Result<(), Stop<Refusal>> {
    let others = kinds
        .iter()
        .filter(|kind| !matches!(**kind, kind::CNAME | kind::RRSIG | kind::NSEC));
    match kinds.contains(&kind::CNAME) && (others.count() > 0 || name == zone) {
        true => refuse(Refusal::AliasNotAlone { name: name.clone() }),
        false => Ok(()),
    }
}

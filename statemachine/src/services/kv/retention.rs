//! Key prefixes with a short retention. Their changes are in the recent versions, but not in the event log.

use super::ranges::KeyRange;
use super::refusal::{Refusal, refuse};
use super::types::*;
use super::{Event, command, query, versions};
use crate::areas;
use crate::core::{
    Accepted, Decision, Fault, Order, Range, Table, Txn, ValueVisitor, View, Visit, after_prefix,
    encode_bytes_prefix,
};
use crate::keys;
use std::ops::ControlFlow;

pub const PREFIXES_MAX: usize = 32;
/// The most bytes of keys and values whose prefix can get its full retention back.
pub const RESTORED_BYTES_MAX: usize = 4 << 20;

pub(super) const SHORT: Table<(), Vec<Key>> = Table::new(keys::KV_SHORT_RETENTION, "kv short retention");

/// The tables that no event in the event log describes.
const UNLOGGED_TABLES: [u8; 13] = [
    keys::KV_LEASES,
    keys::KV_LEASE_KEYS,
    keys::KV_TIMELINE,
    keys::KV_CHANGES,
    keys::KV_DELETIONS,
    keys::BUCKET_USAGE,
    keys::BUCKET_KEYS,
    keys::BUCKET_VERSIONS,
    keys::BUCKET_TIMELINE,
    keys::BUCKET_UPLOADS,
    keys::BUCKET_PARTS,
    keys::FILE_ARRIVALS,
    keys::FILES_ARRIVED,
];
/// The tables that the objects of buckets change too, without events.
const CONTENT_TABLES: [u8; 3] = [keys::FILE_CONTENT, keys::FILES_TOTAL, keys::BUCKET_OBJECTS];

/// The prefixes with a short retention. None starts with another.
pub fn short_prefixes(view: &dyn View) -> Result<Vec<Key>, Fault> {
    Ok(SHORT.get(view, &())?.unwrap_or_default())
}

pub fn covers(prefixes: &[Key], key: &Key) -> bool {
    prefixes.iter().any(|prefix| key.0.starts_with(&prefix.0))
}

/// A prefix with a short retention that some of these keys have.
pub fn overlapping(view: &dyn View, keys: &KeyRange) -> Result<Option<Key>, Fault> {
    let overlaps = |prefix: &Key| {
        let end = after_prefix(&prefix.0);
        !keys
            .clone()
            .within(Some(prefix.clone()), (!end.is_empty()).then_some(Key(end)))
            .is_empty()
    };
    Ok(short_prefixes(view)?.into_iter().find(overlaps))
}

/// Removes the events that do not go into the event log.
pub(crate) fn drop_unlogged(view: &dyn View, events: &mut Vec<areas::Event>) -> Result<(), Fault> {
    if events.iter().any(|event| matches!(event, areas::Event::Kv(_))) {
        let prefixes = short_prefixes(view)?;
        events.retain(|event| match event {
            areas::Event::Kv(Event::Unlogged(_)) => false,
            areas::Event::Kv(event) => !event.key().is_some_and(|key| covers(&prefixes, key)),
            _ => true,
        });
    }
    Ok(())
}

/// The part of a state that the event log describes. A reconstructed state has outdated rows outside this part.
pub struct Logged<'a> {
    view: &'a dyn View,
    /// The prefixes of the hidden database keys.
    hidden: Vec<Vec<u8>>,
    has_unlogged_content: bool,
}

impl<'a> Logged<'a> {
    pub fn of(view: &'a dyn View) -> Result<Self, Fault> {
        let mut hidden = UNLOGGED_TABLES.map(|table| vec![table]).to_vec();
        for prefix in short_prefixes(view)? {
            let mut rows = vec![keys::KV];
            encode_bytes_prefix(&prefix.0, &mut rows);
            hidden.push(rows);
        }
        Ok(Logged {
            view,
            hidden,
            has_unlogged_content: crate::files::unlogged::count(view)? > 0,
        })
    }

    /// Whether the row at this database key is in the logged part.
    pub fn has(&self, key: &[u8]) -> bool {
        let is_inexact = |table: &u8| {
            *table == keys::OBJECT_DATA || (self.has_unlogged_content && CONTENT_TABLES.contains(table))
        };
        self.shows(key) && !key.first().is_some_and(is_inexact)
    }

    /// A reconstructed state may lack rows of ZODB data, but those that it has are correct.
    fn shows(&self, key: &[u8]) -> bool {
        !self.hidden.iter().any(|prefix| key.starts_with(prefix))
    }
}

impl View for Logged<'_> {
    fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
        if self.shows(key) {
            self.view.find(key, found)
        } else {
            Ok(())
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
        self.view.scan(from, to, order, &mut |key, value| {
            if self.shows(key) {
                visit(key, value)
            } else {
                ControlFlow::Continue(())
            }
        })
    }
}

pub(super) fn shorten(view: &dyn View, prefix: &Key) -> Decision<Event, Refusal, Reply> {
    command::check_key(prefix)?;
    let prefixes = short_prefixes(view)?;
    if covers(&prefixes, prefix) {
        return Ok(Accepted::unchanged());
    }
    if prefixes
        .iter()
        .filter(|other| !other.0.starts_with(&prefix.0))
        .count()
        >= PREFIXES_MAX
    {
        return refuse(Refusal::TooManyPrefixes);
    }
    let mut events = versions::start(view)?;
    events.push(Event::RetentionShortened {
        prefix: prefix.clone(),
    });
    Ok(Accepted::events(events))
}

pub(super) fn restore(view: &dyn View, prefix: &Key) -> Decision<Event, Refusal, Reply> {
    let prefix = prefix.clone();
    if !short_prefixes(view)?.contains(&prefix) {
        return refuse(Refusal::NotShort { prefix });
    }
    let page = query::range(view, &prefix.0, None, usize::MAX, RESTORED_BYTES_MAX)?;
    if page.next.is_some() {
        return refuse(Refusal::PrefixTooLarge { prefix });
    }
    Ok(Accepted::event(Event::RetentionRestored {
        prefix,
        entries: page.items,
    }))
}

pub(super) fn shortened(txn: &mut Txn<'_>, prefix: &Key) -> Result<(), Fault> {
    let mut prefixes = short_prefixes(txn)?;
    prefixes.retain(|other| !other.0.starts_with(&prefix.0));
    prefixes.push(prefix.clone());
    prefixes.sort();
    SHORT.put(txn, &(), &prefixes);
    Ok(())
}

/// In the present state, the entries do not change. In a reconstructed state, they replace outdated ones.
pub(super) fn restored(txn: &mut Txn<'_>, prefix: &Key, entries: &[(Key, Pair)]) -> Result<(), Fault> {
    let mut outdated = Vec::new();
    PAIRS.scan(txn, &Range::prefix(&prefix.0), Order::Ascending, |key, _| {
        outdated.push(key);
        Ok(ControlFlow::Continue(()))
    })?;
    for key in outdated {
        PAIRS.delete(txn, &key);
    }
    for (key, pair) in entries {
        PAIRS.put(txn, &key.0, pair);
    }
    let mut prefixes = short_prefixes(txn)?;
    prefixes.retain(|other| other != prefix);
    SHORT.put(txn, &(), &prefixes);
    Ok(())
}

//! Reads of key ranges, in the present or at a recent revision.

use super::refusal::{Refusal, refuse};
use super::types::*;
use super::versions::{self, DELETIONS, Timeline};
use crate::access::Objects;
use crate::core::{Fault, Order, Range, Revision, Stop, View, after_prefix};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyRange {
    One(Key),
    /// The keys from `start` up to, but excluding, `end`.
    Span {
        start: Key,
        end: Option<Key>,
    },
}

impl KeyRange {
    pub fn prefix(prefix: &[u8]) -> Self {
        let end = after_prefix(prefix);
        KeyRange::Span {
            start: Key(prefix.to_vec()),
            end: (!end.is_empty()).then_some(Key(end)),
        }
    }

    /// The part of this range from `from` up to, but excluding, `to`.
    #[must_use]
    pub fn within(self, from: Option<Key>, to: Option<Key>) -> Self {
        let (start, end) = match self {
            KeyRange::One(key) => (key.clone(), Some(key.next())),
            KeyRange::Span { start, end } => (start, end),
        };
        KeyRange::Span {
            start: start.max(from.unwrap_or_default()),
            end: end.into_iter().chain(to).min(),
        }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            KeyRange::One(one) => one.0 == key,
            KeyRange::Span { start, end } => *start.0 <= *key && end.as_ref().is_none_or(|end| *key < *end.0),
        }
    }

    pub fn is_empty(&self) -> bool {
        matches!(self, KeyRange::Span { start, end: Some(end) } if start >= end)
    }

    /// The key, or the longest prefix of all keys in the range: what an access rule must cover.
    pub fn objects(&self) -> Objects<'_> {
        let (start, end) = match self {
            KeyRange::One(key) => return Objects::One(&key.0),
            KeyRange::Span { start, end } => (&start.0, end),
        };
        let covers = |prefix: &&[u8]| {
            let limit = after_prefix(prefix);
            limit.is_empty() || end.as_ref().is_some_and(|end| end.0 <= limit)
        };
        let mut prefixes = (1..=start.len().min(KEY_BYTES_MAX))
            .rev()
            .map(|length| &start[..length]);
        Objects::Prefix(prefixes.find(covers).unwrap_or_default())
    }

    /// The rows of a table whose keys start with a key in this range.
    pub(super) fn rows(&self) -> Range {
        match self {
            KeyRange::One(key) => Range::within(&key.0),
            KeyRange::Span { start, end: None } => Range::all().at_least(&start.0),
            KeyRange::Span {
                start,
                end: Some(end),
            } => Range::all().at_least(&start.0).below(&end.0),
        }
    }
}

impl Key {
    /// The first key after this one.
    #[must_use]
    pub fn next(mut self) -> Key {
        self.0.push(0);
        self
    }
}

/// A key with its pair, as etcd clients see it: the revisions are etcd revisions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub key: Key,
    #[serde(with = "crate::core::bytes_field")]
    pub value: Vec<u8>,
    pub created: u64,
    pub modified: u64,
    pub version: u64,
    pub lease: Option<LeaseId>,
}

impl Entry {
    pub fn new(timeline: &Timeline, key: Key, pair: Pair) -> Self {
        Entry {
            key,
            value: pair.value,
            created: timeline.to_etcd(pair.created),
            modified: timeline.to_etcd(pair.modified),
            version: pair.version,
            lease: pair.lease,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortBy {
    Key,
    Version,
    Created,
    Modified,
    Value,
}

/// Inclusive limits of a revision.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    pub min: Option<u64>,
    pub max: Option<u64>,
}

impl Bounds {
    fn contain(self, revision: u64) -> bool {
        self.min.is_none_or(|min| min <= revision) && self.max.is_none_or(|max| revision <= max)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    pub keys: KeyRange,
    /// The etcd revision to read; 0 for the present.
    pub revision: u64,
    pub limit: Option<usize>,
    pub sort_by: SortBy,
    pub descending: bool,
    pub keys_only: bool,
    pub count_only: bool,
    pub created: Bounds,
    pub modified: Bounds,
}

impl Query {
    pub fn of(keys: KeyRange) -> Self {
        Query {
            keys,
            revision: 0,
            limit: None,
            sort_by: SortBy::Key,
            descending: false,
            keys_only: false,
            count_only: false,
            created: Bounds::default(),
            modified: Bounds::default(),
        }
    }

    fn order(&self, a: &Entry, b: &Entry) -> Ordering {
        let ordering = match self.sort_by {
            SortBy::Key => a.key.cmp(&b.key),
            SortBy::Version => a.version.cmp(&b.version),
            SortBy::Created => a.created.cmp(&b.created),
            SortBy::Modified => a.modified.cmp(&b.modified),
            SortBy::Value => a.value.cmp(&b.value),
        };
        if self.descending {
            ordering.reverse()
        } else {
            ordering
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    pub entries: Vec<Entry>,
    /// Whether the limit cut off some entries.
    pub more: bool,
    /// The number of keys in the range, regardless of the limit and the bounds.
    pub count: u64,
}

/// How much a request may still read.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The keys that it may visit.
    pub keys: usize,
    /// The bytes that it may return.
    pub bytes: usize,
}

impl Budget {
    pub(super) fn spend(&mut self, keys: usize, bytes: usize) -> Result<(), Stop<Refusal>> {
        if keys > self.keys || bytes > self.bytes {
            return refuse(Refusal::ReadTooLarge);
        }
        self.keys -= keys;
        self.bytes -= bytes;
        Ok(())
    }
}

/// A key that existed at the revision that is read, with that version or a later one.
pub(super) struct Cursor {
    pub(super) key: Key,
    pair: Pair,
    at: Option<Revision>,
}

impl Cursor {
    /// The version at the revision that is read. This takes one lookup for each later version.
    pub(super) fn read(mut self, view: &dyn View) -> Result<(Key, Pair), Fault> {
        while self.at.is_some_and(|at| self.pair.modified > at) {
            self.pair = versions::before(view, &self.key, self.pair.modified)?
                .ok_or_else(|| Fault::invariant(format!("key `{}` lacks an earlier version", self.key)))?;
        }
        Ok((self.key, self.pair))
    }
}

/// Visits in order the keys that exist, or that existed at `at`.
pub(super) fn visit(
    view: &dyn View,
    keys: &KeyRange,
    at: Option<Revision>,
    mut visit: impl FnMut(Cursor) -> Result<ControlFlow<()>, Fault>,
) -> Result<(), Fault> {
    if keys.is_empty() {
        return Ok(());
    }
    let mut offer = |key, pair: Option<Pair>| match pair {
        Some(pair) if at.is_none_or(|at| pair.created <= at) => visit(Cursor { key, pair, at }),
        _ => Ok(ControlFlow::Continue(())),
    };
    let mut deleted = match at {
        Some(at) => first_deletions(view, keys, at)?,
        None => BTreeMap::new(),
    };
    let mut flow = ControlFlow::Continue(());
    let mut merge = |key: Key, pair| {
        while let Some(first) = deleted.first_entry().filter(|first| *first.key() <= key) {
            let (gone, revision) = first.remove_entry();
            let is_same = gone == key;
            let last = versions::before(view, &gone, revision)?;
            flow = offer(gone, last)?;
            if is_same || flow.is_break() {
                return Ok(flow);
            }
        }
        flow = offer(key, pair)?;
        Ok::<_, Fault>(flow)
    };
    match keys {
        KeyRange::One(key) => flow = merge(key.clone(), PAIRS.get(view, &key.0)?)?,
        KeyRange::Span { .. } => PAIRS.scan(view, &keys.rows(), Order::Ascending, |key, pair| {
            merge(Key(key), Some(pair))
        })?,
    }
    while flow.is_continue()
        && let Some((gone, revision)) = deleted.pop_first()
    {
        let last = versions::before(view, &gone, revision)?;
        flow = offer(gone, last)?;
    }
    Ok(())
}

/// The keys that were deleted after `at`, each with its first such deletion.
fn first_deletions(view: &dyn View, keys: &KeyRange, at: Revision) -> Result<BTreeMap<Key, Revision>, Fault> {
    let mut first = BTreeMap::new();
    DELETIONS.scan(view, &keys.rows(), Order::Ascending, |(key, revision), ()| {
        if revision > at.0 {
            first.entry(Key(key)).or_insert(Revision(revision));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(first)
}

/// As [`visit`], for a visitor that may refuse.
pub(super) fn try_visit(
    view: &dyn View,
    keys: &KeyRange,
    at: Option<Revision>,
    mut step: impl FnMut(Cursor) -> Result<(), Stop<Refusal>>,
) -> Result<(), Stop<Refusal>> {
    let mut result = Ok(());
    visit(view, keys, at, |cursor| {
        result = step(cursor);
        Ok(if result.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        })
    })?;
    result
}

pub fn read(
    view: &dyn View,
    timeline: &Timeline,
    query: &Query,
    budget: &mut Budget,
) -> Result<Listing, Stop<Refusal>> {
    let at = timeline.resolve(query.revision).map_err(Stop::Refuse)?;
    let limit = query.limit.unwrap_or(usize::MAX);
    let is_in_order = query.sort_by == SortBy::Key && !query.descending;
    let mut listing = Listing::default();
    try_visit(view, &query.keys, at, |cursor| {
        budget.spend(1, 0)?;
        listing.count += 1;
        if query.count_only || (is_in_order && listing.entries.len() > limit) {
            return Ok(());
        }
        let (key, pair) = cursor.read(view)?;
        let mut entry = Entry::new(timeline, key, pair);
        if query.keys_only && query.sort_by != SortBy::Value {
            entry.value = Vec::new();
        }
        if query.created.contain(entry.created) && query.modified.contain(entry.modified) {
            budget.spend(0, entry.key.0.len() + entry.value.len())?;
            listing.entries.push(entry);
        }
        Ok(())
    })?;
    if !is_in_order {
        listing.entries.sort_by(|a, b| query.order(a, b));
    }
    listing.more = listing.entries.len() > limit;
    listing.entries.truncate(limit);
    if query.keys_only {
        listing.entries.iter_mut().for_each(|entry| entry.value.clear());
    }
    Ok(listing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_needs_the_longest_prefix_that_covers_it() {
        for (start, end, prefix) in [
            (&b"/a/"[..], Some(&b"/a0"[..]), &b"/a/"[..]),
            (b"/a/x\0", Some(b"/a0"), b"/a/"),
            (b"/a/x", Some(b"/a/z"), b"/a/"),
            (b"/a/", Some(b"/a0\0"), b"/a"),
            (b"a\xff", Some(b"b"), b"a\xff"),
            (b"a", None, b""),
        ] {
            let range = KeyRange::Span {
                start: Key(start.into()),
                end: end.map(|end| Key(end.into())),
            };
            assert_eq!(range.objects(), Objects::Prefix(prefix), "{range:?}");
        }
    }
}

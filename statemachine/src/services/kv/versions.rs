//! Recent versions of keys, and the revisions that etcd clients see (docs/design/datastores.md).
//!
//! Each change is one row with the key's previous and current entry. An earlier version is found by following `previous`
//! back from the present entry, or from the key's next deletion.
//!
//! An *etcd revision* is a log revision plus an offset, which grows at each restore and import. It is a plain `u64` here.

use super::refusal::{Refusal, refuse};
use super::types::*;
use super::{Event, Unlogged};
use crate::core::{
    Accepted, Context, Decision, Fault, Millis, Order, Range, Revision, Stop, Table, Txn, View,
};
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;

/// The highest etcd revision that the store advances to. etcd's revisions are signed.
pub const REVISION_MAX: u64 = 1 << 62;
/// How far a restore or an import advances beyond the last revision that it knows of.
pub const REVISION_MARGIN: u64 = 1_000_000_000;
/// One step of reading or deleting changes ends after this many rows or bytes.
const STEP_ROWS: usize = 2048;
const STEP_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// Since when versions are recorded.
    pub started: Option<Revision>,
    /// The revision of the last change.
    pub head: Revision,
    /// How many changes that revision has so far.
    head_changes: u32,
    /// The oldest etcd revision that can be read.
    pub compacted: u64,
    /// All changes after this revision are still stored.
    pruned: Revision,
    /// Each offset with the revision from which it applies.
    offsets: Vec<(Revision, u64)>,
}

/// What one revision did to a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    at: Millis,
    /// The position among the revision's changes.
    ordinal: u32,
    pub previous: Option<Pair>,
    pub current: Option<Pair>,
}

pub(super) const TIMELINE: Table<(), Timeline> = Table::new(keys::KV_TIMELINE, "kv timeline");
pub(super) const CHANGES: Table<(u64, Vec<u8>), Change> = Table::new(keys::KV_CHANGES, "kv changes");
pub(super) const DELETIONS: Table<(Vec<u8>, u64), ()> = Table::new(keys::KV_DELETIONS, "kv deletions");

impl Timeline {
    pub fn to_etcd(&self, revision: Revision) -> u64 {
        let offset = self.offsets.iter().rfind(|(from, _)| *from <= revision);
        revision.0 + offset.map_or(0, |(_, offset)| *offset)
    }

    /// The last log revision at or before an etcd revision.
    pub fn to_log(&self, revision: u64) -> Revision {
        let mut last = u64::MAX;
        for (from, offset) in self.offsets.iter().rev() {
            if from.0 + offset <= revision {
                return Revision(last.min(revision - offset));
            }
            last = from.0 - 1;
        }
        Revision(last.min(revision))
    }

    /// The etcd revision of the last change.
    pub fn revision(&self) -> u64 {
        self.to_etcd(self.head)
    }

    /// The log revision to read for an etcd revision; `None` for the present.
    pub fn resolve(&self, revision: u64) -> Result<Option<Revision>, Refusal> {
        if revision > self.revision() {
            return Err(Refusal::FutureRevision { revision });
        }
        if revision > 0 && revision < self.compacted {
            return Err(Refusal::Compacted { revision });
        }
        Ok((revision > 0 && revision < self.revision()).then(|| self.to_log(revision)))
    }

    /// The oldest revision after which all changes are stored; `None` if none are recorded.
    pub fn oldest(&self) -> Option<Revision> {
        self.started.map(|started| self.pruned.max(started))
    }

    /// The oldest revision at which keys can be read; `None` if no versions are recorded.
    pub fn oldest_readable(&self) -> Option<Revision> {
        self.oldest()
            .map(|oldest| oldest.max(self.to_log(self.compacted)))
    }

    /// The stored changes that have been compacted.
    fn prunable(&self) -> Range {
        let last = self.to_log(self.compacted.saturating_sub(1));
        Range::all().at_least(&self.pruned.0).below(&(last.0 + 1))
    }
}

impl Change {
    fn bytes(&self) -> usize {
        self.previous
            .iter()
            .chain(&self.current)
            .map(|pair| pair.value.len())
            .sum()
    }
}

/// While no versions are recorded, only the present can be read.
pub fn timeline(view: &dyn View) -> Result<Timeline, Fault> {
    let mut timeline = TIMELINE.get(view, &())?.unwrap_or_default();
    if timeline.started.is_none() {
        timeline.head = system::clock(view)?.revision;
        timeline.compacted = timeline.revision();
    }
    Ok(timeline)
}

/// The changes of some consecutive revisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePage {
    /// In the order in which they happened.
    pub changes: Vec<(Revision, Key, Change)>,
    /// The last revision that the page covers.
    pub reached: Revision,
}

/// The next changes of the `wanted` keys, in whole revisions. Returns `None` if some have been deleted.
pub fn changes(
    view: &dyn View,
    timeline: &Timeline,
    after: Revision,
    wanted: impl Fn(&Key) -> bool,
) -> Result<Option<ChangePage>, Fault> {
    if after < timeline.pruned {
        return Ok(None);
    }
    let mut page = ChangePage {
        changes: Vec::new(),
        reached: timeline.head.max(after),
    };
    if after >= timeline.head {
        return Ok(Some(page));
    }
    let (mut rows, mut bytes, mut last) = (0, 0, after.0);
    CHANGES.scan(
        view,
        &Range::all().at_least(&(after.0 + 1)),
        Order::Ascending,
        |(revision, key), change| {
            if revision > last && (rows >= STEP_ROWS || bytes >= STEP_BYTES) {
                page.reached = Revision(last);
                return Ok(ControlFlow::Break(()));
            }
            (rows, bytes, last) = (rows + 1, bytes + change.bytes(), revision);
            let key = Key(key);
            if wanted(&key) && (change.previous.is_some() || change.current.is_some()) {
                page.changes.push((Revision(revision), key, change));
            }
            Ok(ControlFlow::Continue(()))
        },
    )?;
    page.changes
        .sort_by_key(|(revision, _, change)| (*revision, change.ordinal));
    Ok(Some(page))
}

/// A key's entry just before a revision that changed it.
pub(super) fn before(view: &dyn View, key: &Key, revision: Revision) -> Result<Option<Pair>, Fault> {
    Ok(CHANGES.expect(view, &(revision.0, key.0.clone()))?.previous)
}

fn first_after(view: &dyn View, revision: u64) -> Result<Option<(u64, Millis)>, Fault> {
    let first = CHANGES
        .list(view, &Range::all().at_least(&(revision + 1)), 1)?
        .pop();
    Ok(first.map(|((revision, _), change)| (revision, change.at)))
}

/// The etcd revision to compact to, so that the versions of the last `age_ms` remain. It is due once the oldest version is a
/// tenth older than that.
pub fn compaction_due(view: &dyn View, now: Millis, age_ms: u64) -> Result<Option<u64>, Fault> {
    let timeline = timeline(view)?;
    let oldest = first_after(view, timeline.to_log(timeline.compacted).0)?;
    let Some((mut low, _)) = oldest.filter(|(_, at)| now.since(*at) > age_ms.saturating_add(age_ms / 10))
    else {
        return Ok(None);
    };
    // The change at `low` is old, and none after `high` is.
    let mut high = timeline.head.0;
    while low < high {
        let middle = low + (high - low) / 2;
        match first_after(view, middle)? {
            Some((revision, at)) if now.since(at) >= age_ms => low = revision,
            _ => high = middle,
        }
    }
    Ok(Some(timeline.to_etcd(Revision(low))))
}

/// Whether compacted changes are still stored.
pub fn can_prune(view: &dyn View) -> Result<bool, Fault> {
    Ok(!CHANGES.list(view, &timeline(view)?.prunable(), 1)?.is_empty())
}

/// The event that starts recording, if that is needed.
pub(super) fn start(view: &dyn View) -> Result<Vec<Event>, Fault> {
    let is_needed = timeline(view)?.started.is_none();
    Ok(Vec::from_iter(
        is_needed.then_some(Event::Unlogged(Unlogged::RecordingStarted)),
    ))
}

pub(super) fn compact(view: &dyn View, revision: u64) -> Decision<Event, Refusal, Reply> {
    let timeline = timeline(view)?;
    if revision <= timeline.compacted {
        return refuse(Refusal::Compacted { revision });
    }
    timeline.resolve(revision).map_err(Stop::Refuse)?;
    Ok(Accepted::event(Event::Unlogged(Unlogged::Compacted { revision })))
}

pub(super) fn prune(view: &dyn View) -> Decision<Event, Refusal, Reply> {
    Ok(Accepted::events(Vec::from_iter(
        can_prune(view)?.then_some(Event::Unlogged(Unlogged::Pruned)),
    )))
}

pub(super) fn advance(view: &dyn View, revision: u64) -> Decision<Event, Refusal, Reply> {
    if revision > REVISION_MAX {
        return refuse(Refusal::RevisionTooLarge { revision });
    }
    if revision <= timeline(view)?.revision() {
        return Ok(Accepted::unchanged());
    }
    Ok(Accepted::event(Event::Unlogged(Unlogged::Advanced { revision })))
}

fn update(txn: &mut Txn<'_>, change: impl FnOnce(&mut Timeline)) -> Result<(), Fault> {
    let mut timeline = TIMELINE.get(txn, &())?.unwrap_or_default();
    change(&mut timeline);
    TIMELINE.put(txn, &(), &timeline);
    Ok(())
}

pub(super) fn started(txn: &mut Txn<'_>, ctx: &Context) -> Result<(), Fault> {
    let is_empty = PAIRS.list(txn, &Range::all(), 1)?.is_empty();
    update(txn, |timeline| {
        timeline.started = Some(ctx.revision);
        timeline.head = ctx.revision;
        // Clients of a new store can watch from revision 1.
        if !is_empty || !timeline.offsets.is_empty() {
            timeline.compacted = timeline.revision();
            timeline.pruned = Revision(ctx.revision.0 - 1);
        }
    })
}

pub(super) fn compacted(txn: &mut Txn<'_>, revision: u64) -> Result<(), Fault> {
    update(txn, |timeline| timeline.compacted = revision)
}

pub(super) fn advanced(txn: &mut Txn<'_>, ctx: &Context, revision: u64) -> Result<(), Fault> {
    update(txn, |timeline| {
        if revision > timeline.to_etcd(ctx.revision) {
            timeline.offsets.push((ctx.revision, revision - ctx.revision.0));
        }
        timeline.head = ctx.revision;
        timeline.compacted = timeline.revision();
    })
}

pub(super) fn pruned(txn: &mut Txn<'_>) -> Result<(), Fault> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    CHANGES.scan(
        txn,
        &timeline(txn)?.prunable(),
        Order::Ascending,
        |row, change| {
            bytes += change.bytes();
            // A key that was deleted and put in one revision is a new key.
            let was_deleted = change
                .current
                .is_none_or(|pair| pair.created.0 == row.0 && change.previous.is_some());
            rows.push((row, was_deleted));
            Ok(if rows.len() < STEP_ROWS && bytes < STEP_BYTES {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        },
    )?;
    let last = rows.last().map(|((revision, _), _)| Revision(*revision));
    for (row, was_deleted) in rows {
        CHANGES.delete(txn, &row);
        if was_deleted {
            DELETIONS.delete(txn, &(row.1, row.0));
        }
    }
    update(txn, |timeline| timeline.pruned = last.unwrap_or(timeline.pruned))
}

/// Records the changes of one revision, if versions are recorded. The timeline is read and written once for all of them.
pub(super) struct Recorder(Option<Timeline>);

impl Recorder {
    pub(super) fn begin(view: &dyn View) -> Result<Self, Fault> {
        let timeline = TIMELINE.get(view, &())?;
        Ok(Recorder(timeline.filter(|timeline| timeline.started.is_some())))
    }

    /// Several changes of a key in one revision become one.
    pub(super) fn record(
        &mut self,
        txn: &mut Txn<'_>,
        ctx: &Context,
        key: &Key,
        mut previous: Option<Pair>,
        current: Option<Pair>,
    ) -> Result<(), Fault> {
        let Some(timeline) = &mut self.0 else {
            return Ok(());
        };
        let row = (ctx.revision.0, key.0.clone());
        if timeline.head != ctx.revision {
            (timeline.head, timeline.head_changes) = (ctx.revision, 0);
        } else if previous.as_ref().is_none_or(|pair| pair.modified == ctx.revision)
            && let Some(earlier) = CHANGES.get(txn, &row)?
        {
            previous = earlier.previous;
        }
        if current.is_none() && previous.is_some() {
            DELETIONS.put(txn, &(key.0.clone(), ctx.revision.0), &());
        }
        let change = Change {
            at: ctx.now,
            ordinal: timeline.head_changes,
            previous,
            current,
        };
        CHANGES.put(txn, &row, &change);
        timeline.head_changes += 1;
        Ok(())
    }

    pub(super) fn finish(self, txn: &mut Txn<'_>) {
        if let Some(timeline) = &self.0 {
            TIMELINE.put(txn, &(), timeline);
        }
    }
}

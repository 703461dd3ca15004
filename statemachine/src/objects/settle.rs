//! Settling a vote: the writes that the transaction will commit, or the reason why it cannot.

use super::pending::*;
use super::types::*;
use super::{Blob, Conflict, Oid, Storage, Tid, query, tid};
use crate::core::{Fault, Order, Range, Revision, View};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// A transaction that votes, and has locked the objects that it touches.
pub(super) struct PreparedTransaction<'a> {
    pub view: &'a dyn View,
    pub storage: Storage,
    /// The revision that it began with.
    pub transaction: Revision,
    pub pending: &'a Pending,
    /// The last transaction that was packed.
    pub packed: Tid,
    /// The newest revisions of objects, which are asked for more than once.
    pub seen: RefCell<BTreeMap<Oid, Newest>>,
}

/// The newest revision of an object, if it has one.
type Newest = Option<(Tid, Record)>;

/// The transaction's final change to each object.
#[derive(Default)]
struct Changes {
    /// Each with the place of its last change among all.
    all: BTreeMap<Oid, (usize, Payload)>,
    next: usize,
}

impl Changes {
    fn insert(&mut self, oid: Oid, holds: Payload) {
        self.all.insert(oid, (self.next, holds));
        self.next += 1;
    }

    fn get(&self, oid: Oid) -> Option<Payload> {
        self.all.get(&oid).map(|(_, holds)| *holds)
    }

    /// In the order of the transaction, which `Data.fs` keeps.
    fn into_order(self) -> Vec<Change> {
        let mut all: Vec<_> = self.all.into_iter().collect();
        all.sort_unstable_by_key(|(_, (place, _))| *place);
        all.into_iter()
            .map(|(oid, (_, holds))| Change { oid, holds })
            .collect()
    }
}

/// The number of objects from which they are looked up together.
const MANY: usize = 64;

impl PreparedTransaction<'_> {
    pub(super) fn settle(&self) -> Result<Phase, Fault> {
        self.look_ahead()?;
        let mut changes = Changes::default();
        let mut conflicts = BTreeMap::new();
        let mut undone = Vec::new();
        for op in &self.pending.ballot.ops {
            match *op {
                Op::Store { oid, read, data } => {
                    match self.stale(oid, read)? {
                        Some(conflict) => drop(conflicts.insert(oid, conflict)),
                        None => drop(conflicts.remove(&oid)),
                    }
                    changes.insert(oid, self.stored(data)?);
                }
                Op::Delete { oid, read } => {
                    if self.current(oid)?.is_none() {
                        return Ok(Phase::Failed(Failure::Missing { oid }));
                    }
                    if let Some(conflict) = self.stale(oid, read)? {
                        return Ok(Phase::Failed(Failure::Deleted(conflict)));
                    }
                    changes.insert(oid, Payload::Nothing { same: None });
                }
                Op::Check { oid, read } => {
                    // As in FileStorage, a deletion counts that was restored by undoing.
                    let gone = Payload::Nothing { same: None };
                    let current = self.current(oid)?;
                    if current.is_none_or(|(tid, record)| record.holds(tid) == gone) {
                        return Ok(Phase::Failed(Failure::Missing { oid }));
                    }
                    if let Some(conflict) = self.stale(oid, read)? {
                        return Ok(Phase::Failed(Failure::Read(conflict)));
                    }
                }
                Op::Restore { oid, content } => {
                    let holds = match content {
                        Restored::Data(data) => self.stored(data)?,
                        Restored::Deleted => Payload::Nothing { same: None },
                        Restored::Same(tid) => match self.written(oid, tid)? {
                            Some(holds) => holds.again(tid),
                            None => return Ok(Phase::Failed(Failure::Missing { oid })),
                        },
                    };
                    changes.insert(oid, holds);
                }
                Op::Undo { tid } => match self.undo(tid, &mut changes, &mut conflicts)? {
                    Ok(oids) => undone.extend(oids),
                    Err(failure) => return Ok(Phase::Failed(failure)),
                },
            }
        }
        if !conflicts.is_empty() {
            return Ok(Phase::Conflicting(conflicts.into_values().collect()));
        }
        undone.sort_unstable();
        undone.dedup();
        self.prepare(changes, undone).map(Phase::Ready)
    }

    fn prepare(&self, changes: Changes, undone: Vec<Oid>) -> Result<Prepared, Fault> {
        let mut prepared = Prepared {
            undone,
            changes: changes.into_order(),
            ..Prepared::default()
        };
        // Of several for an object the last one counts.
        let blobs: BTreeMap<Oid, Blob> = self.pending.ballot.blobs.iter().copied().collect();
        for &Change { oid, holds } in &prepared.changes {
            let current = self.current(oid)?;
            let existed = current.map(|(_, record)| record.size().is_some());
            prepared.counted.write(existed, holds.size().is_some());
            // A revision that repeats another has its blob, too.
            let blob = match holds.same() {
                Some(tid) => super::blob(self.view, self.storage, oid, tid)?,
                None => blobs.get(&oid).copied(),
            };
            prepared.blobs.extend(blob.map(|blob| (oid, blob)));
        }
        Ok(prepared)
    }

    /// Walks over the objects of a large transaction, if they lie close together: new ones do, and one walk takes a part of the time
    /// of looking each of them up.
    fn look_ahead(&self) -> Result<(), Fault> {
        let named = |op: &Op| match *op {
            Op::Store { oid, .. }
            | Op::Delete { oid, .. }
            | Op::Check { oid, .. }
            | Op::Restore { oid, .. } => Some(oid),
            Op::Undo { .. } => None,
        };
        let oids: BTreeSet<Oid> = self.pending.ballot.ops.iter().filter_map(named).collect();
        let (Some(&first), Some(&last)) = (oids.first(), oids.last()) else {
            return Ok(());
        };
        if oids.len() < MANY {
            return Ok(());
        }
        let range = self.storage.range().at_least(&(self.storage, first));
        let range = range.below(&(self.storage, Oid(last.0 + 1)));
        let (mut newest, mut left) = (BTreeMap::new(), 2 * oids.len());
        RECORDS.scan(
            self.view,
            &range,
            Order::Ascending,
            |(_, oid, tid::Newest(tid)), record| {
                newest.entry(oid).or_insert((tid, record));
                left -= 1;
                Ok(match left {
                    0 => ControlFlow::Break(()),
                    _ => ControlFlow::Continue(()),
                })
            },
        )?;
        if left > 0 {
            let mut seen = self.seen.borrow_mut();
            seen.extend(oids.into_iter().map(|oid| (oid, newest.get(&oid).copied())));
        }
        Ok(())
    }

    fn current(&self, oid: Oid) -> Result<Newest, Fault> {
        if let Some(seen) = self.seen.borrow().get(&oid) {
            return Ok(*seen);
        }
        let current = query::current(self.view, self.storage, oid)?;
        self.seen.borrow_mut().insert(oid, current);
        Ok(current)
    }

    fn stored(&self, data: u32) -> Result<Payload, Fault> {
        let stored = self.pending.stored(data);
        let stored = stored.ok_or_else(|| {
            Fault::invariant(format!(
                "an uncommitted ZODB transaction is missing part of its object data (item {data})"
            ))
        })?;
        Ok(Payload::Bytes {
            size: stored.size,
            place: DataLocation::Stored {
                transaction: self.transaction,
                data,
                parts: stored.parts,
            },
            same: None,
        })
    }

    /// The conflict, where an object is not as it was read. Any serial will do for an object that was never written, as
    /// FileStorage has it.
    fn stale(&self, oid: Oid, read: Tid) -> Result<Option<Conflict>, Fault> {
        let Some((actual, record)) = self.current(oid)? else {
            return Ok(None);
        };
        let is_new = read == Tid::NONE && record.size().is_none();
        Ok((actual != read && !is_new).then_some(Conflict {
            oid,
            expected: read,
            actual,
        }))
    }

    /// The payload that transaction `tid` left for an object.
    fn written(&self, oid: Oid, tid: Tid) -> Result<Option<Payload>, Fault> {
        let record = RECORDS.get(self.view, &(self.storage, oid, tid::Newest(tid)))?;
        Ok(record.map(|record| record.holds(tid)))
    }

    /// Undoes transaction `tid`. As in FileStorage, an object that changed later can be restored if that left it with
    /// the same bytes, and earlier undos in this transaction count. Where it left other bytes, they are in conflict
    /// with those that the object had before `tid`: the client may be able to merge them.
    fn undo(
        &self,
        tid: Tid,
        changes: &mut Changes,
        conflicts: &mut BTreeMap<Oid, Conflict>,
    ) -> Result<Result<Vec<Oid>, Failure>, Fault> {
        let oids = WRITES.get(self.view, &(self.storage, tid))?;
        let Some(oids) = oids.filter(|_| tid > self.packed) else {
            return Ok(Err(Failure::NotUndoable { tid }));
        };
        let mut changed = Vec::new();
        for &oid in &oids {
            let Some(written) = self.written(oid, tid)? else {
                return Ok(Err(Failure::NotUndoable { tid }));
            };
            // The client's merge would lack this undo.
            if conflicts.contains_key(&oid) {
                changed.push(oid);
                continue;
            }
            let now = match changes.get(oid) {
                Some(holds) => Some(holds),
                None => self
                    .current(oid)?
                    .filter(|(current, _)| *current != tid)
                    .map(|(current, record)| record.holds(current)),
            };
            let is_same = match now {
                None => true,
                Some(now) => now.same() == Some(tid) || self.is_equal(oid, written, now)?,
            };
            let key = (self.storage, oid, tid::Newest(tid));
            let range = Range::within(&(self.storage, oid)).after(&key);
            let before = RECORDS.list(self.view, &range, 1)?.pop();
            let holds = match before {
                Some(((_, _, tid::Newest(tid)), record)) => record.holds(tid).again(tid),
                None => Payload::Nothing { same: None },
            };
            if is_same {
                changes.insert(oid, holds);
                continue;
            }
            let current = match changes.get(oid) {
                Some(_) => None,
                None => self.current(oid)?,
            };
            match current {
                Some((actual, record)) if record.size().is_some() && holds.size().is_some() => {
                    let expected = tid;
                    let conflict = Conflict {
                        oid,
                        expected,
                        actual,
                    };
                    conflicts.insert(oid, conflict);
                }
                _ => changed.push(oid),
            }
        }
        match changed.is_empty() {
            true => Ok(Ok(oids)),
            false => Ok(Err(Failure::ChangedSince(changed))),
        }
    }

    fn is_equal(&self, oid: Oid, one: Payload, other: Payload) -> Result<bool, Fault> {
        match (one, other) {
            (
                Payload::Bytes {
                    place: a, size: m, ..
                },
                Payload::Bytes {
                    place: b, size: n, ..
                },
            ) => Ok(a == b
                || m == n
                    && query::data(self.view, self.storage, oid, a)?.digest()
                        == query::data(self.view, self.storage, oid, b)?.digest()),
            _ => Ok(false),
        }
    }
}

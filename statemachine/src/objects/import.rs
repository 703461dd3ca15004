//! Importing from another storage: whole transactions, as they are.

use super::command::{Refusal, Reply, refuse};
use super::pending::{Change, CountChange, Piece, Restored, Stored};
use super::types::*;
use super::{Event, Oid, Storage, Tid, query, vote};
use crate::core::{Accepted, Context, Decision, Fault, Millis, NodeId, Revision, Stop, View};
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The owner of an import's staged data: no node, since any node may continue the import.
pub const IMPORTER: NodeId = NodeId(0);
/// How long others must wait after the last part of an import before they may write, in ms.
pub const IMPORT_PATIENCE_MS: u64 = 60_000;

const LASTING_IMPORT_FEATURE_LEVEL: u32 = 11;

/// A transaction of another storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Original {
    pub tid: Tid,
    pub metadata: Metadata,
    /// Whether it was packed there, so that it cannot be undone.
    pub is_packed: bool,
    /// The objects written, each once. Data are referred to by their numbers among the accompanying pieces.
    pub records: Vec<(Oid, Restored)>,
}

/// An imported transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    pub tid: Tid,
    pub metadata: Metadata,
    pub changes: Vec<Change>,
}

/// Whether an import into a storage is under way, which blocks other writes: transactions would come out of order.
///
/// From [`LASTING_IMPORT_FEATURE_LEVEL`] on, an interrupted import blocks them until it is finished, unless a client has already
/// written at an earlier level.
pub fn is_importing(
    view: &dyn View,
    now: Millis,
    storage: Storage,
    about: &super::About,
) -> Result<bool, Fault> {
    let Some(imported_at) = about.imported_at else {
        return Ok(false);
    };
    if now.since(imported_at) < IMPORT_PATIENCE_MS {
        return Ok(true);
    }
    let last = query::transaction(view, storage, query::head(view, storage)?.tid)?;
    Ok(system::gate(view)?.feature_level >= LASTING_IMPORT_FEATURE_LEVEL
        && last.is_some_and(|last| last.at <= imported_at))
}

/// Imports transactions. The data of a large one are staged beforehand, under the revision `staged`.
pub(super) fn take(
    view: &dyn View,
    ctx: &Context,
    (storage, staged): (Storage, Option<Revision>),
    originals: &[Original],
    pieces: &[Piece],
) -> Decision<Event, Refusal, Reply> {
    vote::about(view, storage)?;
    if vote::is_in_use(view, storage)? {
        return refuse(Refusal::Taken);
    }
    let mut stored = match staged {
        Some(staged) => vote::pending(view, storage, staged)?.stored,
        None => Vec::new(),
    };
    let after = stored.last().copied();
    vote::store(&mut stored, pieces)?;
    let head = query::head(view, storage)?;
    let place = staged.unwrap_or(ctx.revision);
    let mut taken = Importer {
        view,
        storage,
        place,
        stored,
        used: BTreeSet::new(),
        last: head.oid,
        changed: BTreeMap::new(),
    };
    let (mut last, mut packed, mut counted) = (head.tid, None, CountChange::default());
    let mut transactions = Vec::with_capacity(originals.len());
    for original in originals {
        let tid = original.tid;
        if tid <= last || tid > Tid::MAX {
            return refuse(Refusal::TidOrder { tid, last });
        }
        original.metadata.check()?;
        last = tid;
        packed = if original.is_packed { Some(tid) } else { packed };
        let mut changes = Vec::with_capacity(original.records.len());
        for (oid, content) in &original.records {
            let holds = taken.holds(*oid, content)?;
            counted.write(taken.existed(*oid)?, holds.size().is_some());
            taken.changed.entry(*oid).or_default().push((tid, holds));
            changes.push(Change { oid: *oid, holds });
        }
        transactions.push(Imported {
            tid,
            metadata: original.metadata.clone(),
            changes,
        });
    }
    let Importer { stored, used, .. } = taken;
    Ok(Accepted::event(Event::Imported {
        storage,
        staged: staged.zip(Some(after)),
        transactions,
        pieces: pieces.to_vec(),
        counted,
        packed,
        unused: stored
            .into_iter()
            .filter(|stored| !used.contains(&stored.data))
            .collect(),
    }))
}

struct Importer<'a> {
    view: &'a dyn View,
    storage: Storage,
    /// The revision under which the data lie.
    place: Revision,
    stored: Vec<Stored>,
    /// The data that something refers to.
    used: BTreeSet<u32>,
    /// The largest oid that there was before.
    last: Oid,
    /// The writes of these transactions so far.
    changed: BTreeMap<Oid, Vec<(Tid, Payload)>>,
}

impl Importer<'_> {
    fn holds(&mut self, oid: Oid, content: &Restored) -> Result<Payload, Stop<Refusal>> {
        if oid > OID_MAX {
            return refuse(Refusal::OidRange { oid });
        }
        match *content {
            Restored::Deleted => Ok(Payload::Nothing { same: None }),
            Restored::Data(data) => {
                let place = self.stored.binary_search_by_key(&data, |stored| stored.data);
                let Ok(place) = place else {
                    return refuse(Refusal::DataOrder { data });
                };
                let Stored { size, parts, .. } = self.stored[place];
                let transaction = self.place;
                self.used.insert(data);
                let place = DataLocation::Stored {
                    transaction,
                    data,
                    parts,
                };
                Ok(Payload::Bytes {
                    size,
                    place,
                    same: None,
                })
            }
            Restored::Same(tid) => {
                let here = self.changed.get(&oid).into_iter().flatten();
                let holds = match here.rev().find(|(other, _)| *other == tid) {
                    Some((_, holds)) => Some(*holds),
                    None => query::record(self.view, self.storage, oid, tid)?.map(|record| record.holds(tid)),
                };
                match holds {
                    Some(holds) => Ok(holds.again(tid)),
                    None => refuse(Refusal::Failed(super::Failure::Missing { oid })),
                }
            }
        }
    }

    /// Whether the object exists; `None` if it has no revision.
    fn existed(&self, oid: Oid) -> Result<Option<bool>, Fault> {
        if let Some((_, holds)) = self.changed.get(&oid).and_then(|changes| changes.last()) {
            return Ok(Some(holds.size().is_some()));
        }
        if oid > self.last {
            return Ok(None);
        }
        let current = query::current(self.view, self.storage, oid)?;
        Ok(current.map(|(_, record)| record.size().is_some()))
    }
}

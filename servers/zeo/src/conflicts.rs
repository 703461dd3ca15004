//! The conflicts of a vote, with what it takes to resolve them.

use crate::bytes;
use crate::exception::PythonException;
use crate::transaction::Log;
use onward_node::FilesError;
use onward_statemachine::objects::{
    self, Conflict, DataLocation, Failure, Load, Oid, Op, Pending, RecordData, Storage,
};
use onward_statemachine::{Fault, Revision, View};
use onward_zodb::{Value, counters, records};
use std::collections::HashMap;

/// An object that changed since a transaction read it.
pub struct Conflicting {
    pub conflict: Conflict,
    /// The data that the client wanted to write, or that undoing would put back.
    wanted: Vec<u8>,
    /// The data with both changes, if the object is a counter.
    pub merged: Option<Vec<u8>>,
}

impl Conflicting {
    /// The conflict as a client resolves it.
    pub fn into_value(self) -> Value {
        let text = |name: &str| Value::Text(name.to_owned());
        let Conflict {
            oid,
            expected,
            actual,
        } = self.conflict;
        let serials = Value::Tuple(vec![bytes::tid(actual), bytes::tid(expected)]);
        Value::Dict(vec![
            (text("oid"), bytes::oid(oid)),
            (text("serials"), serials),
            (text("data"), bytes::bytes(self.wanted)),
        ])
    }
}

/// Reads the data of the conflicts that a transaction has.
///
/// An application may want to see that it cannot undo something. So an undo fails, unless every client can merge its
/// objects: those of BTrees, which ZODB cannot do without.
pub async fn read(
    log: &Log,
    transaction: Revision,
    conflicts: Vec<Conflict>,
) -> Result<Vec<Conflicting>, PythonException> {
    let (reader, storage) = (&log.context.reader, log.storage);
    let wanted = reader.read(|view| wanted(view, storage, transaction, conflicts));
    let (mut found, mut changed) = (Vec::new(), Vec::new());
    for (conflict, data, is_stored) in wanted {
        let wanted = log.files.resolve(data).await?;
        if is_stored || records::class_name(&wanted).is_ok_and(|name| name.starts_with("BTrees.")) {
            let merged = merged(log, conflict, &wanted).await?;
            found.push(Conflicting {
                conflict,
                wanted,
                merged,
            });
        } else {
            changed.push(conflict.oid);
        }
    }
    if !changed.is_empty() {
        return Err((&Failure::ChangedSince(changed)).into());
    }
    Ok(found)
}

/// Each conflict with the data that the transaction wants to write, and whether it stores that data instead of undoing.
fn wanted(
    view: &dyn View,
    storage: Storage,
    transaction: Revision,
    conflicts: Vec<Conflict>,
) -> Result<Vec<(Conflict, RecordData, bool)>, Fault> {
    let Some(pending) = objects::pending(view, storage, transaction)? else {
        return Ok(Vec::new());
    };
    let stored = stored(transaction, &pending);
    let with_data = |conflict: Conflict| {
        let Conflict { oid, expected, .. } = conflict;
        let data = match stored.get(&oid) {
            Some(place) => objects::data(view, storage, oid, *place)?,
            None => match objects::load_before(view, storage, oid, expected)? {
                Load::Found { data, .. } => data,
                Load::Unknown | Load::NotYet | Load::Deleted { .. } => RecordData::Inline(Vec::new()),
            },
        };
        Ok((conflict, data, stored.contains_key(&oid)))
    };
    conflicts.into_iter().map(with_data).collect()
}

/// Where the data are that a transaction stores. Of several for an object the last one counts.
fn stored(transaction: Revision, pending: &Pending) -> HashMap<Oid, DataLocation> {
    let parts: HashMap<u32, u32> = pending
        .stored
        .iter()
        .map(|stored| (stored.data, stored.parts))
        .collect();
    let place = |op: &Op| match *op {
        Op::Store { oid, data, .. } => {
            let parts = *parts.get(&data)?;
            Some((
                oid,
                DataLocation::Stored {
                    transaction,
                    data,
                    parts,
                },
            ))
        }
        _ => None,
    };
    pending.ballot.ops.iter().filter_map(place).collect()
}

/// The merged record of a counter. Its client would load two revisions first, while all other clients of the counter wait.
async fn merged(log: &Log, conflict: Conflict, wanted: &[u8]) -> Result<Option<Vec<u8>>, FilesError> {
    let Some(wanted) = counters::count(wanted) else {
        return Ok(None);
    };
    let reader = &log.context.reader;
    let load = |serial| reader.read(|view| objects::load_serial(view, log.storage, conflict.oid, serial));
    let Some((read, committed)) = load(conflict.expected).zip(load(conflict.actual)) else {
        return Ok(None);
    };
    let read = counters::count(&log.files.resolve(read).await?);
    let committed = counters::count(&log.files.resolve(committed).await?);
    Ok(read
        .zip(committed)
        .and_then(|(read, committed)| counters::merged(read, committed, wanted)))
}

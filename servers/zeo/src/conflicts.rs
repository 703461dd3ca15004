//! The conflicts of a vote, with what it takes to resolve them.

use crate::bytes;
use onward_statemachine::objects::{self, Conflict, DataLocation, Failure, Load, Oid, Op, Pending, Storage};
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
pub fn read(
    view: &dyn View,
    storage: Storage,
    transaction: Revision,
    conflicts: Vec<Conflict>,
) -> Result<Result<Vec<Conflicting>, Failure>, Fault> {
    let Some(pending) = objects::pending(view, storage, transaction)? else {
        return Ok(Ok(Vec::new()));
    };
    let stored = stored(transaction, &pending);
    let (mut found, mut changed) = (Vec::new(), Vec::new());
    for conflict in conflicts {
        let Conflict { oid, expected, .. } = conflict;
        let wanted = match stored.get(&oid) {
            Some(place) => objects::bytes(view, storage, oid, *place)?,
            None => match objects::load_before(view, storage, oid, expected)? {
                Load::Found { bytes, .. } => bytes,
                Load::Unknown | Load::NotYet | Load::Deleted { .. } => Vec::new(),
            },
        };
        let is_of_btrees = || records::class_name(&wanted).is_ok_and(|name| name.starts_with("BTrees."));
        if stored.contains_key(&oid) || is_of_btrees() {
            let merged = merged(view, storage, conflict, &wanted)?;
            found.push(Conflicting {
                conflict,
                wanted,
                merged,
            });
        } else {
            changed.push(oid);
        }
    }
    Ok(match changed.is_empty() {
        true => Ok(found),
        false => Err(Failure::ChangedSince(changed)),
    })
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
fn merged(
    view: &dyn View,
    storage: Storage,
    conflict: Conflict,
    wanted: &[u8],
) -> Result<Option<Vec<u8>>, Fault> {
    let Some(wanted) = counters::count(wanted) else {
        return Ok(None);
    };
    let count_at = |serial| {
        let record = objects::load_serial(view, storage, conflict.oid, serial)?;
        Ok::<_, Fault>(record.as_deref().and_then(counters::count))
    };
    let counts = count_at(conflict.expected)?.zip(count_at(conflict.actual)?);
    Ok(counts.and_then(|(read, committed)| counters::merged(read, committed, wanted)))
}

//! Storages: object databases of their own, each with its oids and tids.

use super::command::refuse;
use super::types::*;
use super::{Event, Refusal, Reply, Tid, segments, vote};
use crate::core::{
    Accepted, Context, Decision, Fault, Key, Millis, Order, Revision, Stop, Table, Txn, View, check_length,
};
use serde::{Deserialize, Serialize};
use std::ops::ControlFlow;

/// The id of a storage: the revision that made it. 0 is the built-in storage, named `1` as ZEO's clients expect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Storage(pub u64);

/// The name of the storage that is always there.
pub const FIRST_NAME: &str = "1";

impl Storage {
    pub const FIRST: Storage = Storage(0);
}

/// The row of a storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub name: String,
    pub created: Revision,
    /// The bytes of all revisions that are kept.
    pub bytes: u64,
    /// The revisions that are kept.
    pub revisions: u64,
    /// The objects that these belong to: also deleted ones, until they are packed.
    pub oids: u64,
    /// Revisions replaced up to this transaction may be gone, and no transaction up to it can be undone.
    pub packed: Tid,
    /// When the last pack was asked for.
    pub packed_at: Millis,
    /// The pack that is under way.
    pub pack: Option<Pack>,
    pub settings: Settings,
    /// When something was last imported, while that goes on.
    pub imported_at: Option<Millis>,
    /// Whether the storage was dropped, and its rows are being deleted.
    pub is_dropped: bool,
}

/// A pack: everything that was replaced, or that nothing referred to any more, up to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pack {
    pub until: Tid,
    /// Whether unreferenced objects are removed.
    pub collect: bool,
    /// The revision that asked for it.
    pub asked: Revision,
}

/// The settings of a storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The most that all revisions may have together, in bytes.
    pub quota: Option<u64>,
    /// How long replaced revisions are kept, in ms; if unset, until a pack is requested.
    pub history_ms: Option<u64>,
    /// Whether unreferenced objects are kept.
    pub keep_unreferenced: bool,
}

/// Creates a storage; also succeeds if one of that name exists. The contents of the first storage are counted now,
/// since they were not before.
pub(super) fn open(view: &dyn View, ctx: &Context, name: &str) -> Decision<Event, Refusal, Reply> {
    check_length("name", name, STORAGE_NAME_BYTES_MAX)
        .map_err(|error| Stop::Refuse(Refusal::StorageName(error)))?;
    if let Some(storage) = STORAGE_NAMES.get(view, &name.to_owned())? {
        return Ok(Accepted {
            events: Vec::new(),
            reply: Some(Reply::Opened { storage }),
        });
    }
    let storage = match name {
        FIRST_NAME => Storage::FIRST,
        _ => Storage(ctx.revision.0),
    };
    let mut about = About {
        name: name.to_owned(),
        created: ctx.revision,
        bytes: 0,
        revisions: 0,
        oids: 0,
        packed: Tid::NONE,
        packed_at: Millis(0),
        pack: None,
        settings: Settings::default(),
        imported_at: None,
        is_dropped: false,
    };
    let mut last = None;
    RECORDS.scan(view, &storage.range(), Order::Ascending, |(_, oid, _), record| {
        about.oids += u64::from(last != Some(oid));
        last = Some(oid);
        about.bytes += record.size().unwrap_or(0);
        about.revisions += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(Accepted {
        events: vec![Event::StorageOpened { storage, about }],
        reply: Some(Reply::Opened { storage }),
    })
}

/// The most rows of a table that are deleted at once, and about how many bytes.
const PURGE_ROWS: usize = 2000;
const PURGE_BYTES: usize = 8 << 20;

/// Drops a storage; its rows are deleted bit by bit.
pub(super) fn drop(view: &dyn View, storage: Storage) -> Decision<Event, Refusal, Reply> {
    vote::about(view, storage)?;
    match storage {
        Storage::FIRST => refuse(Refusal::FirstStays),
        storage => Ok(Accepted::event(Event::StorageDropped { storage })),
    }
}

pub(super) fn purge(view: &dyn View, storage: Storage) -> Decision<Event, Refusal, Reply> {
    match STORAGES.get(view, &storage)? {
        Some(about) if about.is_dropped => Ok(Accepted::event(Event::Purged { storage })),
        _ => Ok(Accepted::unchanged()),
    }
}

/// Deletes some rows of a dropped storage, and finally its own row.
pub(super) fn delete_some(txn: &mut Txn<'_>, storage: Storage) -> Result<(), Fault> {
    let deleted = first(txn, storage, &DATA, |row| row.0.len())?
        + first(txn, storage, &BYTES, |row| row.0.len())?
        + first(txn, storage, &RECORDS, |_| 0)?
        + first(txn, storage, &WRITES, |oids| 8 * oids.len())?
        + first(txn, storage, &TRANSACTIONS, |_| 0)?
        + first(txn, storage, &PENDING, |_| 0)?
        + first(txn, storage, &BLOBS, |_| 0)?
        + first(txn, storage, &BLOB_USES, |_| 0)?
        + first(txn, storage, &segments::EXTENTS, |_| 0)?
        + first(txn, storage, &segments::SEGMENTS, |_| 0)?;
    if deleted == 0 {
        segments::PROGRESS.delete(txn, &storage);
        HEAD.delete(txn, &storage);
        STORAGES.delete(txn, &storage);
    }
    Ok(())
}

/// Deletes the first rows of a table that belong to a storage, and says how many.
fn first<K: Key, V: Serialize + serde::de::DeserializeOwned>(
    txn: &mut Txn<'_>,
    storage: Storage,
    table: &Table<K, V>,
    size: impl Fn(&V) -> usize,
) -> Result<usize, Fault> {
    let (mut keys, mut bytes) = (Vec::new(), 0);
    table.scan(txn, &storage.range(), Order::Ascending, |key, row| {
        bytes += size(&row);
        keys.push(key);
        Ok(match keys.len() < PURGE_ROWS && bytes < PURGE_BYTES {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        })
    })?;
    for key in &keys {
        table.delete(txn, key);
    }
    Ok(keys.len())
}

#[cfg(test)]
mod tests {
    use super::super::Oid;
    use super::*;

    type ObjectKey = (Storage, Oid);

    #[test]
    fn keys_of_the_first_storage_are_as_short_as_before_there_were_others() {
        let mut key = Vec::new();
        (Storage::FIRST, Oid(7)).encode(&mut key);
        assert_eq!(key, 7u64.to_be_bytes());
        for place in [(Storage::FIRST, Oid(7)), (Storage(300), OID_MAX)] {
            let mut key = Vec::new();
            place.encode(&mut key);
            assert_eq!(ObjectKey::decode(&mut &key[..]).expect("a key"), place);
        }
    }
}

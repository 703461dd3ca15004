//! Segments: immutable files with the data of many revisions, which replace the rows that held that data.
//!
//! A revision keeps its [`DataLocation`]. If the rows at that location are gone, an extent locates the data in a
//! segment. A holder of [`crate::files`] keeps the segment for as long as it has an extent.

use super::command::{Refusal, Reply, refuse};
use super::tid::Newest;
use super::types::*;
use super::{Event, Oid, Storage, Tid, vote};
use crate::core::{Accepted, Decision, Fault, Order, Table, Txn, View};
use crate::files::Digest;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// The name prefix of segment holders.
pub const HOLDERS: &str = "segment/";
/// The maximum number of records in a segment.
pub const RECORDS_MAX: usize = 10_000;

pub(super) const EXTENTS: Table<(Storage, DataKey), Extent> =
    Table::new(keys::OBJECT_EXTENTS, "object_extents");
pub(super) const SEGMENTS: Table<(Storage, u64), Segment> =
    Table::new(keys::OBJECT_SEGMENTS, "object_segments");
pub(super) const PROGRESS: Table<Storage, Progress> =
    Table::new(keys::OBJECT_OFFLOAD_PROGRESS, "object_offload_progress");
pub(super) const BYTES_MOVED: Table<(), u64> =
    Table::new(keys::OBJECT_BYTES_OFFLOADED, "object_bytes_offloaded");

/// Identifies the data at a location within its storage.
pub type DataKey = (u64, u64, u8);

pub fn data_key(oid: Oid, place: DataLocation) -> DataKey {
    match place {
        DataLocation::Row(tid) => (oid.0, tid.0, 0),
        DataLocation::Stored {
            transaction, data, ..
        } => (transaction.0, data.into(), 1),
    }
}

/// The part of a segment that holds one record's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// The segment's number.
    pub segment: u64,
    pub offset: u32,
    pub length: u32,
    /// The digest of the data.
    pub digest: Digest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    pub digest: Digest,
    /// The size of the data that the segment was created with.
    pub data_bytes: u64,
    /// The size and number of the extents that are still in use.
    pub live_bytes: u64,
    pub live_records: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The data of all transactions up to this one is in segments.
    pub through: Tid,
    /// The number of the next segment.
    pub next: u64,
}

/// A segment, and the records whose data it is to hold from now on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSegment {
    pub number: u64,
    pub digest: Digest,
    /// The new value of [`Progress::through`].
    pub through: Tid,
    pub records: Vec<Entry>,
}

/// A record in a new segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub oid: Oid,
    pub place: DataLocation,
    pub offset: u32,
    pub length: u32,
    /// The digest of the data.
    pub digest: Digest,
}

pub fn holder(storage: Storage, number: u64) -> String {
    format!("{HOLDERS}{}/{number}", storage.0)
}

/// Whether a holder's segment is no longer needed. Segment numbers are not reused, so the result is final.
pub fn is_obsolete(view: &dyn View, holder: &str) -> Result<bool, Fault> {
    let parse = || {
        let (storage, number) = holder.strip_prefix(HOLDERS)?.split_once('/')?;
        Some((Storage(storage.parse().ok()?), number.parse().ok()?))
    };
    match parse() {
        Some(key) => Ok(!SEGMENTS.contains(view, &key)?),
        None => Ok(false),
    }
}

pub fn progress(view: &dyn View, storage: Storage) -> Result<Progress, Fault> {
    Ok(PROGRESS.get(view, &storage)?.unwrap_or_default())
}

/// A storage's segments with their numbers.
pub fn list(view: &dyn View, storage: Storage) -> Result<Vec<(u64, Segment)>, Fault> {
    let rows = SEGMENTS.list(view, &storage.range(), usize::MAX)?.into_iter();
    Ok(rows.map(|((_, number), segment)| (number, segment)).collect())
}

pub fn extent(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    place: DataLocation,
) -> Result<Option<Extent>, Fault> {
    EXTENTS.get(view, &(storage, data_key(oid, place)))
}

/// The total size of the rows that segments have ever replaced.
pub fn bytes_moved(view: &dyn View) -> Result<u64, Fault> {
    Ok(BYTES_MOVED.get(view, &())?.unwrap_or_default())
}

/// The data in the rows at a location, if the rows exist.
pub(super) fn rows(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    place: DataLocation,
) -> Result<Option<Vec<u8>>, Fault> {
    match place {
        DataLocation::Row(tid) => Ok(BYTES.get(view, &(storage, oid, Newest(tid)))?.map(|row| row.0)),
        DataLocation::Stored {
            transaction,
            data,
            parts,
        } => {
            let part = |part| DATA.get(view, &(storage, transaction.0, (data, part)));
            let Some(Bytes(mut bytes)) = part(0)? else {
                return Ok(None);
            };
            for number in 1..parts {
                let Some(Bytes(more)) = part(number)? else {
                    return Ok(None);
                };
                bytes.extend(more);
            }
            Ok(Some(bytes))
        }
    }
}

/// Whether the committed data at an entry's location is exactly the data that the entry describes.
fn matches(view: &dyn View, storage: Storage, entry: &Entry) -> Result<bool, Fault> {
    if let Some(extent) = extent(view, storage, entry.oid, entry.place)? {
        return Ok((extent.length, extent.digest) == (entry.length, entry.digest));
    }
    if let DataLocation::Stored {
        transaction,
        data,
        parts,
    } = entry.place
        && (PENDING.contains(view, &(storage, transaction.0))?
            || DATA.contains(view, &(storage, transaction.0, (data, parts)))?)
    {
        return Ok(false);
    }
    let bytes = rows(view, storage, entry.oid, entry.place)?;
    Ok(bytes.is_some_and(|bytes| bytes.len() == entry.length as usize && Digest::of(&bytes) == entry.digest))
}

/// Accepts a segment, without the records that a pack has removed since the segment was written.
pub(super) fn decide(
    view: &dyn View,
    storage: Storage,
    segment: &NewSegment,
) -> Decision<Event, Refusal, Reply> {
    if storage != Storage::FIRST {
        vote::about(view, storage)?;
    }
    let length = segment.records.len();
    if length > RECORDS_MAX {
        let (part, max) = (super::Part::Writes, RECORDS_MAX);
        return refuse(Refusal::PartLength { part, length, max });
    }
    let (number, expected) = (segment.number, progress(view, storage)?.next);
    if number != expected {
        return refuse(Refusal::SegmentNumber { number, expected });
    }
    let mut seen = BTreeSet::new();
    let mut records = Vec::new();
    for entry in &segment.records {
        if seen.insert(data_key(entry.oid, entry.place)) && matches(view, storage, entry)? {
            records.push(*entry);
        }
    }
    let segment = NewSegment { records, ..*segment };
    Ok(Accepted::event(Event::SegmentAdded { storage, segment }))
}

pub(super) fn add(txn: &mut Txn<'_>, storage: Storage, new: &NewSegment) -> Result<(), Fault> {
    let mut moved = bytes_moved(txn)?;
    for &Entry {
        oid,
        place,
        offset,
        length,
        digest,
    } in &new.records
    {
        if extent(txn, storage, oid, place)?.is_none() {
            moved += u64::from(length);
        }
        delete_data(txn, storage, oid, place)?;
        let extent = Extent {
            segment: new.number,
            offset,
            length,
            digest,
        };
        EXTENTS.put(txn, &(storage, data_key(oid, place)), &extent);
    }
    BYTES_MOVED.put(txn, &(), &moved);
    if !new.records.is_empty() {
        let data_bytes = new.records.iter().map(|entry| u64::from(entry.length)).sum();
        let segment = Segment {
            digest: new.digest,
            data_bytes,
            live_bytes: data_bytes,
            live_records: new.records.len() as u32,
        };
        SEGMENTS.put(txn, &(storage, new.number), &segment);
    }
    let progress = Progress {
        through: new.through,
        next: new.number + 1,
    };
    PROGRESS.put(txn, &storage, &progress);
    Ok(())
}

/// Deletes the data at a location: its extent if it has one, and otherwise its rows.
pub(super) fn delete_data(
    txn: &mut Txn<'_>,
    storage: Storage,
    oid: Oid,
    place: DataLocation,
) -> Result<(), Fault> {
    let Some(extent) = extent(txn, storage, oid, place)? else {
        match place {
            DataLocation::Row(tid) => BYTES.delete(txn, &(storage, oid, Newest(tid))),
            DataLocation::Stored {
                transaction,
                data,
                parts,
            } => {
                for part in 0..parts {
                    DATA.delete(txn, &(storage, transaction.0, (data, part)));
                }
            }
        }
        return Ok(());
    };
    EXTENTS.delete(txn, &(storage, data_key(oid, place)));
    let key = (storage, extent.segment);
    let mut segment = SEGMENTS.expect(txn, &key)?;
    segment.live_bytes -= u64::from(extent.length);
    segment.live_records -= 1;
    if segment.live_records == 0 {
        SEGMENTS.delete(txn, &key);
    } else {
        SEGMENTS.put(txn, &key, &segment);
    }
    Ok(())
}

/// Each segment's counts match its extents.
pub(super) fn check(view: &dyn View, storage: Storage, broken: &mut dyn FnMut(String)) -> Result<(), Fault> {
    let mut counted = BTreeMap::<u64, (u32, u64)>::new();
    EXTENTS.scan(view, &storage.range(), Order::Ascending, |_, extent| {
        let (records, bytes) = counted.entry(extent.segment).or_default();
        *records += 1;
        *bytes += u64::from(extent.length);
        Ok(ControlFlow::Continue(()))
    })?;
    let recorded = list(view, storage)?.into_iter();
    let recorded = recorded.map(|(number, segment)| (number, (segment.live_records, segment.live_bytes)));
    if !recorded.eq(counted) {
        broken(
            "stored ZODB data is inconsistent: the offloaded segments do not match their index".to_owned(),
        );
    }
    Ok(())
}

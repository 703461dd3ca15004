use super::tid::Newest;
use super::types::*;
use super::{About, Oid, Storage, Tid, segments};
use crate::core::{Fault, Order, Page, Range, View};
use crate::files::Digest;

/// The last tid and the largest oid of a storage.
pub fn head(view: &dyn View, storage: Storage) -> Result<Head, Fault> {
    Ok(HEAD.get(view, &storage)?.unwrap_or_default())
}

/// The storage of this name, if it was opened.
pub fn storage(view: &dyn View, name: &str) -> Result<Option<Storage>, Fault> {
    STORAGE_NAMES.get(view, &name.to_owned())
}

/// The row of a storage, if it was opened.
pub fn about(view: &dyn View, storage: Storage) -> Result<Option<About>, Fault> {
    STORAGES.get(view, &storage)
}

/// The storages that were opened, by name, after `after`, at most `limit`.
pub fn storages(
    view: &dyn View,
    after: Option<&String>,
    limit: usize,
) -> Result<Page<(Storage, About), String>, Fault> {
    let names = STORAGE_NAMES.page(view, Range::all(), Order::Ascending, after, limit)?;
    let about = |(_, storage)| Ok((storage, STORAGES.expect(view, &storage)?));
    Ok(Page {
        items: names.items.into_iter().map(about).collect::<Result<_, Fault>>()?,
        next: names.next,
    })
}

/// The data of a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordData {
    Inline(Vec<u8>),
    /// The data has to be read from the file store.
    InSegment(SegmentRange),
}

/// A part of a segment's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentRange {
    pub segment: Digest,
    pub offset: u64,
    pub length: u64,
    /// The digest of this part.
    pub digest: Digest,
}

impl RecordData {
    pub fn size(&self) -> u64 {
        match self {
            RecordData::Inline(bytes) => bytes.len() as u64,
            RecordData::InSegment(range) => range.length,
        }
    }

    pub fn digest(&self) -> Digest {
        match self {
            RecordData::Inline(bytes) => Digest::of(bytes),
            RecordData::InSegment(range) => range.digest,
        }
    }
}

/// The data at `place`, of a revision of `oid`.
pub fn data(view: &dyn View, storage: Storage, oid: Oid, place: DataLocation) -> Result<RecordData, Fault> {
    find_data(view, storage, oid, place)?
        .ok_or_else(|| Fault::invariant(format!("the data of object {oid} is missing at {place:?}")))
}

/// As [`data`], for a location from another state. Returns `None` if the data was packed, or if `view` was
/// reconstructed from events that omit it.
pub fn find_data(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    place: DataLocation,
) -> Result<Option<RecordData>, Fault> {
    if let Some(bytes) = segments::rows(view, storage, oid, place)? {
        return Ok(Some(RecordData::Inline(bytes)));
    }
    let Some(extent) = segments::extent(view, storage, oid, place)? else {
        return Ok(None);
    };
    Ok(Some(RecordData::InSegment(SegmentRange {
        segment: segments::SEGMENTS
            .expect(view, &(storage, extent.segment))?
            .digest,
        offset: extent.offset.into(),
        length: extent.length.into(),
        digest: extent.digest,
    })))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Load<Data = RecordData> {
    /// No transaction ever wrote the object.
    Unknown,
    /// The object was created after the reader's snapshot.
    NotYet,
    /// The object was deleted.
    Deleted {
        serial: Tid,
        /// Which transaction wrote it again, if one did.
        next: Option<Tid>,
    },
    /// The object is there.
    Found {
        /// Which transaction wrote it so.
        serial: Tid,
        /// Which transaction wrote it next, if one did: the revision is current until then.
        next: Option<Tid>,
        data: Data,
    },
}

/// The newest revision of `oid` older than `tid`, as seen by a reader whose snapshot ends just before `tid`.
pub fn load_before(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Load, Fault> {
    // No transaction has the ID 0.
    load_at(view, storage, oid, Tid(tid.0.saturating_sub(1)))
}

/// The newest revision of `oid` that is not newer than `tid`, as seen by a reader whose snapshot is `tid`.
pub fn load_at(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Load, Fault> {
    load_with(view, storage, oid, tid, |place| data(view, storage, oid, place))
}

/// As [`load_at`], with the data that `read` returns.
pub fn load_with<Data>(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    tid: Tid,
    read: impl FnOnce(DataLocation) -> Result<Data, Fault>,
) -> Result<Load<Data>, Fault> {
    let key = (storage, oid, Newest(tid));
    let older = Range::within(&(storage, oid)).at_least(&key);
    let found = RECORDS.list(view, &older, 1)?.pop();
    let newer = RECORDS.last(view, &Range::within(&(storage, oid)).below(&key))?;
    let next = newer.map(|((_, _, Newest(tid)), _)| tid);
    let Some((key, record)) = found else {
        return Ok(if next.is_some() {
            Load::NotYet
        } else {
            Load::Unknown
        });
    };
    let (_, _, Newest(serial)) = key;
    Ok(match record.holds(serial) {
        Payload::Nothing { .. } => Load::Deleted { serial, next },
        Payload::Bytes { place, .. } => Load::Found {
            serial,
            next,
            data: read(place)?,
        },
    })
}

/// The bytes that transaction `serial` wrote to `oid`; `None` where it did not write it, or deleted it.
pub fn load_serial(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    serial: Tid,
) -> Result<Option<RecordData>, Fault> {
    let record = record(view, storage, oid, serial)?;
    match record.map(|record| record.holds(serial)) {
        Some(Payload::Bytes { place, .. }) => data(view, storage, oid, place).map(Some),
        Some(Payload::Nothing { .. }) | None => Ok(None),
    }
}

/// The record that transaction `tid` wrote for `oid`.
pub fn record(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Option<Record>, Fault> {
    RECORDS.get(view, &(storage, oid, Newest(tid)))
}

/// The payload that transaction `tid` left for `oid`. It names the revision that it repeats only if that still exists
/// and `tid` was not packed.
pub fn holds(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Option<Payload>, Fault> {
    let Some(record) = record(view, storage, oid, tid)? else {
        return Ok(None);
    };
    let holds = record.holds(tid);
    let Some(same) = holds.same() else {
        return Ok(Some(holds));
    };
    let is_packed = about(view, storage)?.is_some_and(|about| tid <= about.packed);
    let is_there = !is_packed && RECORDS.contains(view, &(storage, oid, Newest(same)))?;
    Ok(Some(if is_there { holds } else { holds.alone() }))
}

/// The serial and the record of the newest revision of `oid`, which may be a deletion.
pub fn current(view: &dyn View, storage: Storage, oid: Oid) -> Result<Option<(Tid, Record)>, Fault> {
    let newest = RECORDS.list(view, &Range::within(&(storage, oid)), 1)?.pop();
    Ok(newest.map(|((_, _, Newest(tid)), record)| (tid, record)))
}

/// The first oid from `from` on that was ever written and not packed.
pub fn next_written(view: &dyn View, storage: Storage, from: Oid) -> Result<Option<Oid>, Fault> {
    let range = storage.range().at_least(&(storage, from));
    let next = RECORDS.list(view, &range, 1)?.pop();
    Ok(next.map(|((_, oid, _), _)| oid))
}

/// A revision of an object with the transaction that wrote it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// The transaction's tid, the revision's serial.
    pub tid: Tid,
    pub record: Record,
    /// The transaction.
    pub transaction: Transaction,
}

/// The revisions of `oid` older than `before`, newest first, at most `limit`.
pub fn history(
    view: &dyn View,
    storage: Storage,
    oid: Oid,
    before: Option<Tid>,
    limit: usize,
) -> Result<Page<History, Tid>, Fault> {
    let before = before.map(|tid| (storage, oid, Newest(tid)));
    let page = RECORDS.page(
        view,
        Range::within(&(storage, oid)),
        Order::Ascending,
        before.as_ref(),
        limit,
    )?;
    let with_transaction = |((_, _, Newest(tid)), record)| -> Result<History, Fault> {
        let transaction = TRANSACTIONS.expect(view, &(storage, tid))?;
        Ok(History {
            tid,
            record,
            transaction,
        })
    };
    Ok(Page {
        items: page
            .items
            .into_iter()
            .map(with_transaction)
            .collect::<Result<_, Fault>>()?,
        next: page.next.map(|(_, _, Newest(tid))| tid),
    })
}

/// The transaction `tid`.
pub fn transaction(view: &dyn View, storage: Storage, tid: Tid) -> Result<Option<Transaction>, Fault> {
    TRANSACTIONS.get(view, &(storage, tid))
}

/// The transactions beyond `from` in `order`, at most `limit`.
pub fn transactions(
    view: &dyn View,
    storage: Storage,
    from: Option<Tid>,
    order: Order,
    limit: usize,
) -> Result<Page<(Tid, Transaction), Tid>, Fault> {
    let from = from.map(|tid| (storage, tid));
    let page = TRANSACTIONS.page(view, storage.range(), order, from.as_ref(), limit)?;
    Ok(page.map(|((_, tid), transaction)| (tid, transaction), |(_, tid)| tid))
}

/// The objects that transaction `tid` wrote, in its order.
pub fn written(view: &dyn View, storage: Storage, tid: Tid) -> Result<Option<Vec<Oid>>, Fault> {
    WRITES.get(view, &(storage, tid))
}

/// The records that transaction `tid` wrote, in its order; `None` if there is no such transaction.
pub fn writes(view: &dyn View, storage: Storage, tid: Tid) -> Result<Option<Vec<(Oid, Record)>>, Fault> {
    let Some(oids) = WRITES.get(view, &(storage, tid))? else {
        return Ok(None);
    };
    let record = |oid| Ok((oid, RECORDS.expect(view, &(storage, oid, Newest(tid)))?));
    oids.into_iter()
        .map(record)
        .collect::<Result<_, Fault>>()
        .map(Some)
}

/// How many deleted objects a listing passes over, for each row of its limit, before it hands back a short page.
const SKIPS_PER_ROW: usize = 8;

/// The objects that exist now, with their current serials, after `after`, at most `limit`. A page may be short, even empty,
/// and not be the last.
pub fn objects(
    view: &dyn View,
    storage: Storage,
    after: Option<Oid>,
    limit: usize,
) -> Result<Page<(Oid, Tid, Record), Oid>, Fault> {
    let mut page = Page {
        items: Vec::new(),
        next: after,
    };
    let mut steps = limit.saturating_mul(SKIPS_PER_ROW).max(1);
    while page.items.len() < limit && steps > 0 {
        steps -= 1;
        // The newest revision of the first object after the last one seen.
        let range = match page.next {
            Some(Oid(u64::MAX)) => break,
            Some(Oid(oid)) => storage.range().at_least(&(storage, Oid(oid + 1))),
            None => storage.range(),
        };
        let Some(((_, oid, Newest(tid)), record)) = RECORDS.list(view, &range, 1)?.pop() else {
            page.next = None;
            return Ok(page);
        };
        page.next = Some(oid);
        if record.size().is_some() {
            page.items.push((oid, tid, record));
        }
    }
    Ok(page)
}

/// The writes of the transactions after `tid`, each with its tid, oldest first, at most `limit` transactions.
pub fn writes_after(
    view: &dyn View,
    storage: Storage,
    tid: Tid,
    limit: usize,
) -> Result<Vec<(Tid, Vec<Oid>)>, Fault> {
    let rows = WRITES.list(view, &storage.range().after(&(storage, tid)), limit)?;
    Ok(rows.into_iter().map(|((_, tid), oids)| (tid, oids)).collect())
}

/// The newest revision of `oid` that is not newer than `tid`.
pub fn newest(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<Option<(Tid, Record)>, Fault> {
    let range = Range::within(&(storage, oid)).at_least(&(storage, oid, Newest(tid)));
    let newest = RECORDS.list(view, &range, 1)?.pop();
    Ok(newest.map(|((_, _, Newest(tid)), record)| (tid, record)))
}

/// The revisions of all objects after `after`, the newest of each object first, at most `limit`.
pub fn revisions(
    view: &dyn View,
    storage: Storage,
    after: Option<(Oid, Tid)>,
    limit: usize,
) -> Result<Vec<(Oid, Tid, Record)>, Fault> {
    let range = match after {
        Some((oid, tid)) => storage.range().after(&(storage, oid, Newest(tid))),
        None => storage.range(),
    };
    let rows = RECORDS.list(view, &range, limit)?.into_iter();
    Ok(rows
        .map(|((_, oid, Newest(tid)), record)| (oid, tid, record))
        .collect())
}

/// Dropped storages that still have rows.
pub fn dropped(view: &dyn View) -> Result<Vec<Storage>, Fault> {
    let rows = STORAGES.list(view, &Range::all(), usize::MAX)?.into_iter();
    Ok(rows
        .filter(|(_, about)| about.is_dropped)
        .map(|(storage, _)| storage)
        .collect())
}

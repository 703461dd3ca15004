//! Gathers older ZODB records into segments, and rewrites the segments that a pack has left mostly unused.

use super::segment_file::{self, Record};
use super::transfer::{Target, read_all, record};
use crate::Content;
use anyhow::Result;
use onward_node::FileStore;
use onward_node::applier::Pass;
use onward_statemachine::files::{self, Digest};
use onward_statemachine::objects::segments::{self, NewSegment, Progress, RECORDS_MAX, Segment};
use onward_statemachine::objects::{self, Payload, RecordData, Storage, Tid};
use onward_statemachine::{Command, Fault, Millis, Order, View, every};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::spawn_blocking;

/// The maximum size of a segment's data, unless it has a single record. Every server hashes this much data while it
/// applies the segment's command.
const DATA_BYTES_MAX: u64 = 8 << 20;
/// How many rows are read at a time.
const PAGE: usize = 100;

/// The records of the next segment.
pub(super) struct Draft {
    storage: Storage,
    /// The segment's number, and the storage's progress once the segment is added.
    progress: Progress,
    records: Vec<Record>,
    bytes: u64,
}

impl Draft {
    fn new(view: &dyn View, storage: Storage) -> Result<Draft, Fault> {
        Ok(Draft {
            storage,
            progress: segments::progress(view, storage)?,
            records: Vec::new(),
            bytes: 0,
        })
    }

    fn has_room(&self, records: usize, bytes: u64) -> bool {
        self.records.is_empty()
            || (self.records.len() + records <= RECORDS_MAX && self.bytes + bytes <= DATA_BYTES_MAX)
    }

    fn push(&mut self, record: Record) {
        self.bytes += record.data.len() as u64;
        self.records.push(record);
    }
}

/// All storages, including the first one, which can have data without having been opened.
pub(super) fn storages(view: &dyn View) -> Result<BTreeSet<Storage>, Fault> {
    let opened =
        every(|after| objects::storages(view, after, PAGE)).map(|row| row.map(|(storage, _)| storage));
    opened.chain([Ok(Storage::FIRST)]).collect()
}

/// The storage's next segment, if one is due: it is full, or its oldest record has waited for twice the minimum age.
pub(super) async fn next(
    content: &Content,
    pass: &Pass,
    storage: Storage,
    age_ms: u64,
) -> Result<Option<Draft>> {
    let (reader, now) = (Arc::clone(&content.reader), pass.now());
    if let Some(draft) =
        spawn_blocking(move || reader.read(|view| gather(view, storage, now, age_ms))).await?
    {
        return Ok(Some(draft));
    }
    let reader = Arc::clone(&content.reader);
    let sparse = spawn_blocking(move || reader.read(|view| sparse(view, storage))).await?;
    rewrite(content, pass, storage, sparse).await
}

fn gather(view: &dyn View, storage: Storage, now: Millis, age_ms: u64) -> Result<Option<Draft>, Fault> {
    let mut draft = Draft::new(view, storage)?;
    let mut gathered = BTreeSet::new();
    let mut is_due = false;
    let start = draft.progress.through;
    let page = |after: Option<&Tid>| {
        objects::transactions(
            view,
            storage,
            Some(*after.unwrap_or(&start)),
            Order::Ascending,
            PAGE,
        )
    };
    for row in every(page) {
        let (tid, transaction) = row?;
        // An imported transaction is as old as its tid.
        let age = now.since(transaction.at.min(tid.time()));
        if age < age_ms {
            break;
        }
        is_due |= age >= age_ms.saturating_mul(2);
        for (oid, record) in objects::writes(view, storage, tid)?.unwrap_or_default() {
            let Payload::Bytes { size, place, .. } = record.holds(tid) else {
                continue;
            };
            if segments::extent(view, storage, oid, place)?.is_some()
                || !gathered.insert(segments::data_key(oid, place))
            {
                continue;
            }
            if !draft.has_room(1, size) {
                return Ok(Some(draft));
            }
            if let RecordData::Inline(data) = objects::data(view, storage, oid, place)? {
                draft.push(Record { oid, place, data });
            }
        }
        draft.progress.through = tid;
    }
    Ok(is_due.then_some(draft))
}

/// The segments that are more than half unused. There are none during a pack, which may empty them further.
fn sparse(view: &dyn View, storage: Storage) -> Result<Vec<(u64, Segment)>, Fault> {
    if objects::about(view, storage)?.is_some_and(|about| about.pack.is_some()) {
        return Ok(Vec::new());
    }
    let mut segments = segments::list(view, storage)?;
    segments.retain(|(_, segment)| segment.live_bytes * 2 < segment.data_bytes);
    Ok(segments)
}

/// Merges the remaining records of as many segments as fit into one.
async fn rewrite(
    content: &Content,
    pass: &Pass,
    storage: Storage,
    sparse: Vec<(u64, Segment)>,
) -> Result<Option<Draft>> {
    let mut draft = pass.read(|view| Draft::new(view, storage));
    for (
        number,
        Segment {
            digest,
            live_bytes,
            live_records,
            ..
        },
    ) in sparse
    {
        if !draft.has_room(live_records as usize, live_bytes) {
            break;
        }
        let bytes = read_all(digest, content.read(digest, 0).await?).await?;
        for record in segment_file::decode(&bytes)? {
            let extent = pass.read(|view| segments::extent(view, storage, record.oid, record.place));
            if extent.is_some_and(|extent| extent.segment == number) {
                draft.push(record);
            }
        }
    }
    Ok(Some(draft).filter(|draft| !draft.records.is_empty()))
}

/// Uploads and verifies a segment, and then has it replace the records' data.
pub(super) async fn add(target: &Target<'_>, draft: Draft) -> Result<()> {
    let Draft {
        storage,
        progress: Progress {
            through,
            next: number,
        },
        records,
        ..
    } = draft;
    let (digest, bytes, records) = spawn_blocking(move || {
        let (bytes, entries) = segment_file::encode(storage, number, &records);
        (Digest::of(&bytes), bytes, entries)
    })
    .await?;
    let mut commands = Vec::new();
    // Transactions without data only advance the progress.
    if !records.is_empty() {
        let size = bytes.len() as u64;
        record(target.pass, Vec::from_iter(target.begin_upload(digest, size))).await?;
        target.upload(digest, bytes.into()).await?;
        let holder = segments::holder(storage, number);
        commands.push(Command::Files(files::Command::Hold {
            holder,
            digest,
            size,
            quota: None,
        }));
        commands.push(target.end_upload(digest));
    }
    let segment = NewSegment {
        number,
        digest,
        through,
        records,
    };
    commands.push(Command::Objects(objects::Command::AddSegment {
        storage,
        segment,
    }));
    record(target.pass, commands).await
}

//! Finds out how far the database in a data directory has come, without starting it.
//!
//! The layouts are those of `xlog_internal.h`, `xlogrecord.h` and `xact.h` in PostgreSQL, in the byte order of the machine.

use super::files::{in_server, is_recycled};
use super::{Directory, WAL_DIRECTORY, modified};
use onward_node::WalEnd;
use onward_statemachine::Millis;
use onward_statemachine::deployments::data::{Position, SEGMENT_BYTES};
use std::path::Path;
use std::{fs, io};

const PAGE_BYTES: usize = 8192;
const FIRST_PAGE_HEADER_BYTES: usize = 40;
const PAGE_HEADER_BYTES: usize = 24;
const RECORD_HEADER_BYTES: usize = 24;
const ALIGNMENT: usize = 8;
/// `RM_XACT_ID`, and its operations `XLOG_XACT_COMMIT` and `XLOG_XACT_COMMIT_PREPARED`.
const TRANSACTIONS: u8 = 1;
const OPERATION_MASK: u8 = 0x70;
const COMMITS: [u8; 2] = [0x00, 0x30];
/// PostgreSQL counts microseconds from the year 2000.
const EPOCH_MS: u64 = 946_684_800_000;
/// How many files are searched for a commit.
const FILES_MAX: usize = 4;

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// The end of the WAL in a data directory, and its last commit. `None` if there is no WAL.
pub fn end(data: &Path) -> io::Result<Option<WalEnd>> {
    let Some(directory) = Directory::find(data, WAL_DIRECTORY)? else {
        return Ok(None);
    };
    let mut found: Option<WalEnd> = None;
    let (mut before, mut count) = (u64::MAX, 0);
    for name in directory.names()?.iter().rev() {
        // The file in which an earlier timeline ends may have commits that the present one lacks.
        if Position::parse(0, name).is_none_or(|it| it.number >= before) || is_recycled(&directory, name)? {
            continue;
        }
        let Some((segment, content)) = in_server(&directory, name)? else {
            continue;
        };
        let Position { timeline, number, .. } = segment.position;
        let (position, last_commit) = scan(number * SEGMENT_BYTES, &content);
        let written_at = modified(&fs::symlink_metadata(directory.path().join(name))?);
        let (timeline, position) = found.map_or((timeline, position), |it| (it.timeline, it.position));
        found = Some(WalEnd {
            timeline,
            position,
            last_commit: last_commit.or(written_at).unwrap_or_default(),
            is_exact: last_commit.is_some(),
        });
        (before, count) = (number, count + 1);
        if last_commit.is_some() || count == FILES_MAX {
            break;
        }
    }
    Ok(found)
}

/// The position after the last complete record of a file that begins at `start`, and the time of its last commit.
fn scan(start: u64, content: &[u8]) -> (u64, Option<Millis>) {
    let mut records = Vec::new();
    for (index, page) in content.as_chunks::<PAGE_BYTES>().0.iter().enumerate() {
        // A recycled file continues with the pages of its former position.
        if u64_at(page, 8) != Some(start + (index * PAGE_BYTES) as u64) {
            break;
        }
        let header = if index == 0 {
            FIRST_PAGE_HEADER_BYTES
        } else {
            PAGE_HEADER_BYTES
        };
        records.extend_from_slice(&page[header..]);
    }
    let position = |offset: usize| {
        let offset = offset + FIRST_PAGE_HEADER_BYTES - PAGE_HEADER_BYTES;
        let pages = offset / (PAGE_BYTES - PAGE_HEADER_BYTES) + 1;
        start + (offset + pages * PAGE_HEADER_BYTES) as u64
    };
    // The file begins with the rest of a record from the previous one.
    let rest = u32_at(content, 16).unwrap_or(0) as usize;
    let mut offset = rest.next_multiple_of(ALIGNMENT).min(records.len());
    let (mut previous, mut last_commit) = (None, None);
    while let Some(length) = u32_at(&records, offset).map(|it| it as usize)
        && let Some(record) = records.get(offset..offset + length)
        && length >= RECORD_HEADER_BYTES
        && previous.is_none_or(|it| u64_at(record, 8) == Some(it))
    {
        last_commit = commit_time(record).or(last_commit);
        previous = Some(position(offset));
        offset += length.next_multiple_of(ALIGNMENT);
    }
    (position(offset), last_commit)
}

fn commit_time(record: &[u8]) -> Option<Millis> {
    let (info, manager) = (record[16], record[17]);
    if manager != TRANSACTIONS || !COMMITS.contains(&(info & OPERATION_MASK)) {
        return None;
    }
    // The time begins the main data, which follows its length and any replication origin or top-level transaction.
    let mut at = RECORD_HEADER_BYTES;
    let data = loop {
        match record.get(at)? {
            255 => break at + 2,
            254 => break at + 5,
            253 => at += 3,
            252 => at += 5,
            _ => return None,
        }
    };
    Some(Millis(EPOCH_MS + u64_at(record, data)? / 1000))
}

//! Reads what PostgreSQL's WAL files and timeline histories say about themselves.
//!
//! The layout is `XLogLongPageHeaderData` in PostgreSQL's `xlog_internal.h`, in the byte order of the machine.

use super::{Directory, WAL_DIRECTORY};
use crate::snapshot::open;
use flate2::read::GzDecoder;
use onward_statemachine::deployments::data::{Position, SEGMENT_BYTES, Segment};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

const HEADER_BYTES: usize = 40;
const HISTORY_BYTES_MAX: u64 = 1 << 20;
/// A gzip file ends with the CRC-32 and the size of its content.
const GZIP_TRAILER_BYTES: u64 = 8;

/// Reads the header of the file with this name. `None` if it is not that part of the WAL, for example because the server has
/// only recycled it.
pub(super) fn position(name: &str, mut content: impl Read) -> io::Result<Option<Position>> {
    let mut header = [0; HEADER_BYTES];
    match content.read_exact(&mut header) {
        Err(error) if error.raw_os_error().is_none() => return Ok(None),
        read => read?,
    }
    let number = |at: usize| header[at..].first_chunk().map_or(0, |it| u64::from_ne_bytes(*it));
    let size = header[32..].first_chunk().map_or(0, |it| u32::from_ne_bytes(*it));
    if size.is_power_of_two() && u64::from(size) != SEGMENT_BYTES {
        return Err(io::Error::other(format!(
            "WAL file {name} has {size} bytes (expected {SEGMENT_BYTES})"
        )));
    }
    let (address, system) = (number(8), number(24));
    Ok(Position::parse(system, name).filter(|it| size != 0 && it.number * SEGMENT_BYTES == address))
}

/// Describes a compressed WAL file, which takes `size` bytes from the present offset.
pub(super) fn compressed(name: &str, file: &mut File, size: u64) -> io::Result<Option<Segment>> {
    let start = file.stream_position()?;
    let Some(position) = position(name, GzDecoder::new(file.take(size)))? else {
        return Ok(None);
    };
    let mut checksum = [0; 4];
    file.seek(SeekFrom::Start(start + size.saturating_sub(GZIP_TRAILER_BYTES)))?;
    file.read_exact(&mut checksum)?;
    Ok(Some(Segment {
        position,
        previous_timeline: position.timeline,
        checksum: u32::from_le_bytes(checksum),
    }))
}

/// Describes a file in the server's own directory, and returns its content.
pub(super) fn in_server(directory: &Directory, name: &str) -> io::Result<Option<(Segment, Vec<u8>)>> {
    let Some(mut file) = directory.open(name)? else {
        return Ok(None);
    };
    let mut content = Vec::new();
    (&mut file).take(SEGMENT_BYTES).read_to_end(&mut content)?;
    // The server may have begun to reuse the file meanwhile, from its start.
    file.rewind()?;
    let segment = position(name, file)?.map(|position| Segment {
        position,
        previous_timeline: position.timeline,
        checksum: crc32fast::hash(&content),
    });
    Ok(segment.zip(Some(content)))
}

/// Whether the server has not written to a file under this name yet.
pub(super) fn is_recycled(directory: &Directory, name: &str) -> io::Result<bool> {
    match directory.open(name)? {
        Some(file) => Ok(position(name, file)?.is_none()),
        None => Ok(true),
    }
}

/// The newest WAL file that the server in a data directory has written to.
pub fn newest(data: &Path) -> io::Result<Option<Segment>> {
    let Some(directory) = Directory::find(data, WAL_DIRECTORY)? else {
        return Ok(None);
    };
    for name in directory.names()?.iter().rev() {
        if Position::parse(0, name).is_some() && !is_recycled(&directory, name)? {
            return Ok(in_server(&directory, name)?.map(|(segment, _)| segment));
        }
    }
    Ok(None)
}

/// The last WAL file in the physical backup in a data directory.
pub fn end_of_base(data: &Path) -> io::Result<Option<Position>> {
    let Some(dump) = Directory::find(data, "backup")?.map_or(Ok(None), |it| it.open("dump"))? else {
        return Ok(None);
    };
    for entry in tar::Archive::new(dump).entries_with_seek()? {
        let entry = entry?;
        match &*entry.path_bytes().into_owned() {
            b"files/pg_wal.tar" => return last_in(entry),
            b"files/pg_wal.tar.gz" => return last_in(GzDecoder::new(entry)),
            _ => {}
        }
    }
    Ok(None)
}

fn last_in(archive: impl Read) -> io::Result<Option<Position>> {
    let mut last = None;
    for entry in tar::Archive::new(archive).entries()? {
        let entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        if Position::parse(0, &name).is_some() {
            last = last.max(position(&name, entry)?);
        }
    }
    Ok(last)
}

/// The WAL files in a stored batch. Their timelines are not related to each other.
pub fn in_batch(batch: &Path) -> io::Result<Vec<Segment>> {
    let mut file = open(batch)?;
    let mut segments = Vec::new();
    for entry in tar::Archive::new(open(batch)?).entries_with_seek()? {
        let entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        if let Some(name) = name
            .strip_suffix(".gz")
            .filter(|it| Position::parse(0, it).is_some())
        {
            file.seek(SeekFrom::Start(entry.raw_file_position()))?;
            segments.extend(compressed(name, &mut file, entry.size())?);
        }
    }
    Ok(segments)
}

/// The ancestors of a timeline.
pub(super) struct History {
    timeline: u32,
    pub(super) text: String,
}

impl History {
    pub(super) fn name(timeline: u32) -> String {
        format!("{timeline:08X}.history")
    }

    /// Empty if the server has no such file.
    pub(super) fn read(directory: Option<&Directory>, timeline: u32) -> io::Result<History> {
        let mut text = Vec::new();
        if let Some(file) = directory.map_or(Ok(None), |it| it.open(&History::name(timeline)))? {
            file.take(HISTORY_BYTES_MAX).read_to_end(&mut text)?;
        }
        let text = String::from_utf8_lossy(&text).into_owned();
        Ok(History { timeline, text })
    }

    /// The timeline whose file of this number a recovery reads. The file in which a timeline ends is replaced by its successor's.
    pub(super) fn timeline_of(&self, number: u64) -> u32 {
        let end = |line: &str| {
            let mut words = line.split_whitespace();
            let timeline = words.next()?.parse().ok()?;
            let (high, low) = words.next()?.split_once('/')?;
            let address = u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?;
            Some((timeline, address / SEGMENT_BYTES))
        };
        let mut ancestors = self.text.lines().filter_map(end);
        let found = ancestors.find(|(_, end)| number < *end);
        found.map_or(self.timeline, |(timeline, _)| timeline)
    }
}

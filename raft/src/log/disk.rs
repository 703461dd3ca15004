//! The files of the log: numbered [segments](super::segment) in one directory, each written after the one before.
//!
//! # Why not a database
//! Entries are written once and in order, read seldom, and deleted from the front. A database would write each of them
//! to its own log and then to a table, and would search for keys that are offsets in a file
//! (docs/design/storage.md).
//!
//! # Files
//! - `NUMBER.log`, without a gap. Only the last segment is written to, and only at its end. Opening a log ends its
//!   last segment, so nothing is ever written after what a crash may have torn.
//! - `NUMBER.spare`: a segment that held only purged entries. The next segment reuses its file, since overwriting
//!   needs no commit of the file system's journal. Without a spare the file grows by zeros ahead of the log, so that
//!   most syncs are of allocated blocks, too.
//!
//! # What a crash takes
//! Of what was not synced, everything from some frame on may be lost. What is read back may come from the page cache,
//! which a failed sync leaves unwritten but clean, so the last segment is rewritten and synced before anything relies
//! on it. Damage in an earlier segment is an error, since that was synced as a whole. Damage in the last one looks
//! like its end, and the [watermark](super::watermark) tells the difference.

use super::index::{Index, RecordLocation, Segment};
use super::replay::Replay;
use super::segment::{FRAME_BYTES, Framer, Head, LogMetadata};
use super::stored::other;
use crate::platform::files::{File, Files, Open};
use crate::platform::full_disk;
use crate::types::{Entry, LogId, Vote};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A write. Writes land in order; a crash keeps a prefix of those that were not synced.
#[derive(Debug, Clone)]
pub(crate) enum Write {
    /// Entries behind the last one.
    Append(Vec<Entry>),
    /// The vote.
    Vote(Vote),
    /// The last entry known to be committed.
    Committed(Option<LogId>),
    /// Forget all entries from this index on.
    TruncateFrom(u64),
    /// Forget all entries up to this one.
    Purge(LogId),
}

/// The contents of a log when it is opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Recovered {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    /// The first index of a log that was never purged.
    pub(crate) first: u64,
    pub(crate) last: Option<LogId>,
}

/// The sizes of a log's files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sizes {
    /// A segment of this size is full, in bytes.
    pub(crate) segment_bytes: u64,
    /// How far the file is allocated ahead of the log.
    pub(crate) ahead_bytes: u64,
    /// The most spare files to keep.
    pub(crate) spares: usize,
    /// The most whole segments before a snapshot that are kept for lagging members.
    pub(crate) kept: usize,
}

impl Default for Sizes {
    fn default() -> Self {
        Sizes {
            segment_bytes: 32 << 20,
            ahead_bytes: 1 << 20,
            spares: 4,
            kept: 16,
        }
    }
}

/// A larger buffer is freed after the batch that needed it.
const BUFFER_BYTES_MAX: usize = 4 << 20;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The state that only the writer uses.
#[derive(Default)]
pub(super) struct Pen {
    pub(super) standing: LogMetadata,
    /// The number of the last segment; 0 before the first.
    pub(super) number: u64,
    /// How many bytes of it are part of the log.
    pub(super) end: u64,
    /// The last segment, if it is written to.
    open: Option<OpenSegment>,
    /// Files for the next segments.
    pub(super) spares: Vec<PathBuf>,
    buffer: Vec<u8>,
    /// See [`LogDisk::shrink`].
    ends_segment: bool,
    is_shrinking: bool,
}

struct OpenSegment {
    file: Arc<dyn File>,
    framer: Framer,
    /// The length of its file.
    length: u64,
    /// Whether all of it is synced.
    synced: bool,
}

impl OpenSegment {
    /// Writes `bytes`, to which it may append zeros.
    fn write(&mut self, bytes: &mut Vec<u8>, at: u64, sizes: &Sizes) -> io::Result<()> {
        let end = at + bytes.len() as u64;
        if end > self.length {
            // For a large write, growing the file costs little in comparison.
            let ahead = sizes.ahead_bytes.min(sizes.segment_bytes.saturating_sub(end));
            if (bytes.len() as u64) < ahead / 4 {
                bytes.resize(bytes.len() + ahead as usize, 0);
            }
            self.length = at + bytes.len() as u64;
        }
        self.synced = false;
        full_disk::retry(|| self.file.write_at(bytes, at))
    }

    fn sync(&mut self) -> io::Result<()> {
        if !self.synced {
            self.file.sync()?;
            self.synced = true;
        }
        Ok(())
    }
}

/// The log's directory.
pub(crate) struct LogDisk {
    files: Arc<dyn Files>,
    dir: PathBuf,
    sizes: Sizes,
    index: Mutex<Index>,
    pen: Mutex<Pen>,
}

impl LogDisk {
    /// Opens or creates the log in `dir`.
    ///
    /// # Errors
    /// Of kind [`InvalidData`](io::ErrorKind::InvalidData) if synced data are damaged or missing.
    pub(crate) fn open(files: &Arc<dyn Files>, dir: &Path, sizes: Sizes) -> io::Result<Self> {
        files.create_dir(dir)?;
        files.sync_dir(dir.parent().unwrap_or(dir))?;
        let mut replay = Replay::of(files, dir)?;
        replay.settle(dir)?;
        Ok(LogDisk::over(replay, dir, sizes))
    }

    /// Opens the log in `dir` for reading, without any change to its files.
    ///
    /// # Errors
    /// As [`LogDisk::open`].
    pub(crate) fn open_frozen(files: &Arc<dyn Files>, dir: &Path) -> io::Result<Self> {
        Ok(LogDisk::over(Replay::of(files, dir)?, dir, Sizes::default()))
    }

    fn over(replay: Replay, dir: &Path, sizes: Sizes) -> Self {
        LogDisk {
            files: replay.files,
            dir: dir.to_owned(),
            sizes,
            index: Mutex::new(replay.index),
            pen: Mutex::new(replay.pen),
        }
    }

    /// Where the entries `from..to` are.
    #[cfg(test)]
    pub(super) fn pieces(&self, from: u64, to: u64) -> Vec<super::index::Piece> {
        lock(&self.index).pieces(from, to, usize::MAX)
    }

    /// Writes all of `writes` in order; with `sync`, they and all before them are durable at return.
    pub(crate) fn write(&self, writes: &[Write], sync: bool) -> io::Result<()> {
        let pen = &mut *lock(&self.pen);
        let ends_early = std::mem::take(&mut pen.ends_segment);
        if ends_early || pen.open.is_none() || pen.end >= self.sizes.segment_bytes {
            pen.is_shrinking = ends_early;
            self.turn(pen)?;
        }
        let Some(open) = &mut pen.open else {
            return Err(other("internal error: no Raft log file is open for writing"));
        };
        pen.buffer.clear();
        let mut places = Vec::new();
        for write in writes {
            match write {
                Write::Append(entries) => {
                    for entry in entries {
                        let start = pen.buffer.len() + FRAME_BYTES;
                        open.framer.entry(&mut pen.buffer, entry);
                        places.push(RecordLocation {
                            segment: pen.number,
                            at: pen.end + start as u64,
                            bytes: pen.buffer.len() - start,
                        });
                    }
                }
                write => open.framer.note(&mut pen.buffer, write),
            }
        }
        let end = pen.end + pen.buffer.len() as u64;
        open.write(&mut pen.buffer, pen.end, &self.sizes)?;
        pen.end = end;
        pen.buffer.clear();
        pen.buffer.shrink_to(BUFFER_BYTES_MAX);
        if sync {
            open.sync()?;
        }
        self.note(pen, writes, places)
    }

    /// Updates the index with what was written.
    fn note(&self, pen: &mut Pen, writes: &[Write], places: Vec<RecordLocation>) -> io::Result<()> {
        let mut places = places.into_iter();
        let mut index = lock(&self.index);
        let mut purged = false;
        for write in writes {
            pen.standing.take(write);
            index.take(write);
            if let Write::Append(entries) = write {
                for (entry, place) in entries.iter().zip(&mut places) {
                    index.append(entry.log_id.index, place)?;
                }
            }
            purged |= matches!(write, Write::Purge(_));
        }
        drop(index);
        if purged { self.retire(pen) } else { Ok(()) }
    }

    /// The first index of the whole segments before the entry `index` that fit into `bytes`, but of at least one.
    pub(crate) fn start_of_kept(&self, index: u64, bytes: u64) -> u64 {
        let count = (bytes / self.sizes.segment_bytes) as usize;
        lock(&self.index).start_of_last(count.clamp(1, self.sizes.kept), index)
    }

    pub(crate) fn sizes(&self) -> Sizes {
        self.sizes
    }

    /// Makes the next write begin a segment, so that a purge can free all earlier ones. Keeps no spare files until the
    /// log fills a segment again.
    pub(crate) fn shrink(&self) -> io::Result<()> {
        let mut pen = lock(&self.pen);
        pen.ends_segment = true;
        pen.is_shrinking = true;
        pen.spares
            .drain(..)
            .try_for_each(|spare| self.files.remove_file(&spare))
    }

    /// Makes everything written durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        lock(&self.pen).open.as_mut().map_or(Ok(()), OpenSegment::sync)
    }

    /// Deletes files that hold nothing that is needed.
    pub(crate) fn reclaim(&self) -> io::Result<()> {
        let pen = &mut *lock(&self.pen);
        self.retire(pen)?;
        for spare in pen.spares.drain(..) {
            self.files.remove_file(&spare)?;
        }
        Ok(())
    }

    /// Ends the last segment and begins the next.
    fn turn(&self, pen: &mut Pen) -> io::Result<()> {
        if let Some(open) = &mut pen.open {
            open.sync()?;
        }
        let number = pen.number + 1;
        let path = segment_path(&self.dir, number);
        // A crash left this segment without a head.
        if self.files.exists(&path) {
            self.files.remove_file(&path)?;
        }
        if let Some(spare) = pen.spares.pop() {
            full_disk::retry(|| self.files.rename(&spare, &path))?;
        }
        let file: Arc<dyn File> = full_disk::retry(|| self.files.open(&path, Open::Write))?.into();
        // A spare keeps its content until its new name is durable: after a crash it may have the old name and be read.
        self.files.sync_dir(&self.dir)?;
        let mut open = OpenSegment {
            length: file.length()?,
            framer: Framer::new(number),
            file: file.clone(),
            synced: true,
        };
        let head = Head {
            before: pen.end,
            standing: pen.standing,
        };
        let mut bytes = Vec::new();
        open.framer.head(&mut bytes, &head);
        let end = bytes.len() as u64;
        open.write(&mut bytes, 0, &self.sizes)?;
        open.sync()?;
        lock(&self.index).segments.push_back(Segment {
            number,
            file,
            highest: None,
        });
        pen.open = Some(open);
        pen.number = number;
        pen.end = end;
        Ok(())
    }

    /// Makes spare files of segments that hold only purged entries.
    fn retire(&self, pen: &mut Pen) -> io::Result<()> {
        let Some(purged) = pen.standing.purged else {
            return Ok(());
        };
        let retired = {
            let segments = &mut lock(&self.index).segments;
            let last = segments.len().saturating_sub(1);
            let count = segments
                .iter()
                .take(last)
                .take_while(|segment| segment.highest <= Some(purged.index))
                .count();
            segments.drain(..count).collect::<Vec<_>>()
        };
        if retired.is_empty() {
            return Ok(());
        }
        // The note of the purge must be durable before files go.
        if let Some(open) = &mut pen.open {
            open.sync()?;
        }
        for mut segment in retired {
            let path = segment_path(&self.dir, segment.number);
            let unread = Arc::get_mut(&mut segment.file).is_some();
            if unread && !pen.is_shrinking && pen.spares.len() < self.sizes.spares {
                let spare = path.with_extension("spare");
                full_disk::retry(|| self.files.rename(&path, &spare))?;
                pen.spares.push(spare);
            } else {
                self.files.remove_file(&path)?;
            }
        }
        Ok(())
    }
}

impl LogDisk {
    pub(crate) fn recover(&self) -> io::Result<Recovered> {
        let LogMetadata {
            vote,
            committed,
            purged,
        } = lock(&self.pen).standing;
        let (first, end) = {
            let index = lock(&self.index);
            (index.first, index.end())
        };
        let last = self.read(end.saturating_sub(1), end, usize::MAX)?;
        let last = last.last().map(|entry| entry.log_id).max(purged);
        Ok(Recovered {
            vote,
            committed,
            purged,
            first,
            last,
        })
    }

    /// The entries `from..to` that are there, in order; stops after `bytes_max`, though never before the first entry.
    pub(crate) fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        // The pieces hold their files open, so those are not reused meanwhile.
        let pieces = lock(&self.index).pieces(from, to, bytes_max);
        let mut entries = Vec::new();
        for piece in pieces {
            piece.read(&mut entries)?;
        }
        Ok(entries)
    }
}

pub(super) fn segment_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:010}.log"))
}

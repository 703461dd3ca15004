//! Copies changed files while their app is paused, so that they can be archived after it has resumed.
//!
//! The copies share one unnamed file, which no crash can leave behind. They are made with `copy_file_range`, which Btrfs and XFS
//! carry out as a reflink, and are never synced.

use super::sparse::Extents;
use crate::limits::RESERVE_BYTES;
use nix::sys::statvfs::fstatvfs;
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A reflink requires offsets that are multiples of the block size.
const BLOCK_BYTES: u64 = 4096;

pub(super) struct Capture {
    file: Option<File>,
    end: u64,
    bytes_max: u64,
    copies: Vec<Captured>,
}

pub(super) struct Captured {
    pub(super) path: PathBuf,
    pub(super) about: Metadata,
    pub(super) extents: Extents,
    /// Where the capture has the data of all extents.
    pub(super) place: Range<u64>,
}

impl Capture {
    /// Without a usable directory, it accepts no files.
    pub(super) fn new(directory: Option<&Path>) -> Capture {
        let file = directory.and_then(|directory| tempfile::tempfile_in(directory).ok());
        let disk = file.as_ref().and_then(|file| fstatvfs(file).ok());
        let free_bytes = disk.map_or(0, |disk| disk.blocks_available() * disk.fragment_size());
        Capture {
            file,
            end: 0,
            // The backup itself may be stored on the same disk.
            bytes_max: free_bytes.saturating_sub(RESERVE_BYTES) / 2,
            copies: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.copies.len()
    }

    /// Returns whether the file was copied.
    pub(super) fn add(&mut self, path: &Path, about: &Metadata, source: &File, extents: &Extents) -> bool {
        let start = self.end.next_multiple_of(BLOCK_BYTES);
        let place = start..start + extents.bytes();
        let Some(file) = self.file.as_ref().filter(|_| place.end <= self.bytes_max) else {
            return false;
        };
        if let Err(error) = copy(source, extents, file, start) {
            tracing::warn!(path = %path.display(), %error, "cannot capture a file; the app stays paused for longer");
            self.bytes_max = 0;
            return false;
        }
        self.end = place.end;
        self.copies.push(Captured {
            path: path.to_owned(),
            about: about.clone(),
            extents: extents.clone(),
            place,
        });
        true
    }

    pub(super) fn for_each(
        self,
        mut visit: impl FnMut(&Captured, &File) -> io::Result<()>,
    ) -> io::Result<()> {
        match &self.file {
            Some(file) => self.copies.iter().try_for_each(|copy| visit(copy, file)),
            None => Ok(()),
        }
    }
}

fn copy(mut source: &File, extents: &Extents, mut target: &File, offset: u64) -> io::Result<()> {
    target.seek(SeekFrom::Start(offset))?;
    for extent in &extents.0 {
        let length = extent.end - extent.start;
        source.seek(SeekFrom::Start(extent.start))?;
        if io::copy(&mut source.take(length), &mut target)? != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

//! Finds the holes of a file, and describes them in the sparse format of GNU tar.

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::{File, Metadata};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use tar::{EntryType, GnuExtSparseHeader, GnuSparseHeader, Header};

/// A file with smaller holes is archived as a plain file.
const HOLES_BYTES_MIN: u64 = 1 << 20;
/// Holes beyond this many extents are archived as zeros.
const EXTENTS_MAX: usize = 50_000;

/// The parts of a file that have data, in order.
#[derive(Clone)]
pub(super) struct Extents(pub(super) Vec<Range<u64>>);

impl Extents {
    pub(super) fn of(file: &File, about: &Metadata) -> Extents {
        let length = about.len();
        if about.blocks() * 512 + HOLES_BYTES_MIN <= length
            && let Ok(extents) = Extents::find(file, length)
        {
            return extents;
        }
        Extents(Vec::from_iter(std::iter::once(0..length)))
    }

    fn find(file: &File, length: u64) -> Result<Extents, Errno> {
        let mut extents = Vec::new();
        let mut end = 0;
        while end < length {
            let start = match seek(file, SeekFrom::Data(end)) {
                Ok(start) if start < length => start,
                Ok(_) | Err(Errno::NXIO) => break,
                Err(error) => return Err(error),
            };
            let hole = if extents.len() < EXTENTS_MAX {
                seek(file, SeekFrom::Hole(start))?
            } else {
                length
            };
            // The format requires whole blocks.
            end = hole.max(start + 1).next_multiple_of(512).min(length);
            extents.push(start - start % 512..end);
        }
        Ok(Extents(extents))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.iter().map(|extent| extent.end - extent.start).sum()
    }

    /// If the file has holes, changes its header, and returns the extension headers that follow that.
    pub(super) fn describe(&self, header: &mut Header, length: u64) -> Vec<u8> {
        if self.bytes() == length {
            return Vec::new();
        }
        header.set_entry_type(EntryType::GNUSparse);
        header.set_size(self.bytes());
        // An empty extent marks the end of the file.
        let mut extents = self
            .0
            .iter()
            .cloned()
            .chain(std::iter::once(length..length))
            .peekable();
        let mut fill = |slots: &mut [GnuSparseHeader]| {
            for (slot, extent) in slots.iter_mut().zip(&mut extents) {
                slot.set_offset(extent.start);
                slot.set_length(extent.end - extent.start);
            }
            extents.peek().is_some()
        };
        let gnu = header.as_gnu_mut().expect("it is a GNU header");
        gnu.set_real_size(length);
        let mut has_more = fill(&mut gnu.sparse);
        gnu.set_is_extended(has_more);
        let mut bytes = Vec::new();
        while has_more {
            let mut extension = GnuExtSparseHeader::new();
            has_more = fill(extension.sparse_mut());
            extension.set_is_extended(has_more);
            bytes.extend_from_slice(extension.as_bytes());
        }
        bytes
    }
}

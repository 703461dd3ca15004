//! A small file that is overwritten in place, with the same length and name: one sync makes its content durable,
//! without a commit of the file system's journal.
//!
//! Two slots are written in turn, each with a sequence number and a checksum, so a torn write leaves the other one
//! intact.

use crate::platform::files::{File, Files, Open};
use crate::platform::full_disk;
use std::io;
use std::path::Path;

const SLOT_BYTES: usize = 4096;
const MAGIC_BYTES: usize = 4;
const HEAD_BYTES: usize = MAGIC_BYTES + 8;
const CHECKSUM_BYTES: usize = 4;

/// The most bytes that a slot holds.
pub(crate) const BODY_BYTES_MAX: usize = SLOT_BYTES - HEAD_BYTES - CHECKSUM_BYTES;

/// The open file.
pub(crate) struct Slots {
    file: Box<dyn File>,
    magic: &'static [u8; MAGIC_BYTES],
    sequence: u64,
}

impl Slots {
    /// Opens or creates the file, and reads the newer intact slot, whose body has `body_bytes`.
    pub(crate) fn open(
        files: &dyn Files,
        path: &Path,
        magic: &'static [u8; MAGIC_BYTES],
        body_bytes: usize,
    ) -> io::Result<(Self, Option<Vec<u8>>)> {
        let file = files.open(path, Open::Write)?;
        let mut newest: Option<(u64, Vec<u8>)> = None;
        if file.length()? == 0 {
            file.write_at(&[0; 2 * SLOT_BYTES], 0)?;
            file.sync()?;
            if let Some(parent) = path.parent() {
                files.sync_dir(parent)?;
            }
        } else {
            for slot in 0..2 {
                let mut bytes = vec![0; HEAD_BYTES + body_bytes + CHECKSUM_BYTES];
                if file.read_at(&mut bytes, slot * SLOT_BYTES as u64)? == bytes.len()
                    && let Some(found) = decode(magic, &bytes)
                    && newest.as_ref().is_none_or(|newest| found.0 > newest.0)
                {
                    newest = Some(found);
                }
            }
        }
        let (sequence, body) = newest.map_or((0, None), |(sequence, body)| (sequence, Some(body)));
        let slots = Slots {
            file,
            magic,
            sequence,
        };
        Ok((slots, body))
    }

    /// Overwrites the older slot. The body is durable once [`Slots::sync`] returns.
    pub(crate) fn write(&mut self, body: &[u8]) -> io::Result<()> {
        self.sequence += 1;
        let mut bytes = Vec::with_capacity(HEAD_BYTES + body.len() + CHECKSUM_BYTES);
        bytes.extend_from_slice(self.magic);
        bytes.extend_from_slice(&self.sequence.to_le_bytes());
        bytes.extend_from_slice(body);
        let checksum = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        let slot = self.sequence % 2;
        full_disk::retry(|| self.file.write_at(&bytes, slot * SLOT_BYTES as u64))
    }

    /// Makes what was written durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}

fn decode(magic: &[u8; MAGIC_BYTES], bytes: &[u8]) -> Option<(u64, Vec<u8>)> {
    let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    let (head, body) = content.split_first_chunk::<HEAD_BYTES>()?;
    let (found, sequence) = head.split_first_chunk::<MAGIC_BYTES>()?;
    let intact = found == magic && crc32fast::hash(content).to_le_bytes() == *checksum;
    let sequence = u64::from_le_bytes(sequence.try_into().ok()?);
    intact.then(|| (sequence, body.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::files::Disk;
    use std::fs::OpenOptions;
    use std::os::unix::fs::FileExt;

    #[test]
    fn a_torn_write_leaves_what_was_there_before() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = dir.path().join("slots");
        let open = || Slots::open(&Disk, &path, b"TEST", 3).expect("opens");
        let (mut slots, body) = open();
        assert_eq!(body, None);
        for body in [b"one", b"two"] {
            slots.write(body).expect("writes");
            slots.sync().expect("syncs");
        }
        let newest = slots.sequence % 2;
        drop(slots);
        assert_eq!(open().1.as_deref(), Some(&b"two"[..]));
        let file = OpenOptions::new().write(true).open(&path).expect("opens");
        file.write_all_at(&[0xff; 14], newest * SLOT_BYTES as u64)
            .expect("writes");
        assert_eq!(open().1.as_deref(), Some(&b"one"[..]));
    }
}

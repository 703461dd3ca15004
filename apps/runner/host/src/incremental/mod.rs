//! Writes an incremental backup, in the format of [`onward_formats::chunked`].
//!
//! A file whose metadata is unchanged since the previous backup is not read. Other files are split by content (FastCDC), and only
//! their new chunks are stored. No more than two packs are on the local disk at a time.

use crate::snapshot::Sink;
use fastcdc::v2020::FastCDC;
use flate2::{Compress, Compression, FlushCompress};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use onward_formats::chunked::{self, Chunk, Entry, FRAME_BYTES, MAGIC, Stamp};
use onward_statemachine::deployments::data::PACKS_MAX;
use onward_statemachine::files::Digest;
use ring::digest::{SHA256, digest};
use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

const CHUNK_BYTES_MIN: usize = 64 << 10;
const CHUNK_BYTES: usize = 256 << 10;
const CHUNK_BYTES_MAX: usize = 1 << 20;
const PACK_BYTES: u32 = 32 << 20;
/// Each backup leaves a pack that is not full. Beyond this number, packs under 4 MiB are merged.
const SMALL_PACKS_MAX: usize = 16;
/// The part of a chunk that shows whether compressing it is worth the time.
const SAMPLE_BYTES: usize = 4 << 10;
/// A write to a mapped page changes no timestamp until the kernel has written that page back, which takes about 30 s.
const SETTLED: Duration = Duration::from_secs(60);

/// The chunks that need not be stored again.
#[derive(Default)]
pub struct ChunkIndex {
    packs: Vec<Digest>,
    chunks: Vec<Chunk>,
    /// Positions in `chunks`, by the first bytes of the ID.
    by_id: HashMap<[u8; 8], u32>,
    by_stamp: HashMap<Stamp, Range<u32>>,
}

fn prefix<const N: usize>(bytes: &[u8]) -> [u8; N] {
    *bytes.first_chunk().expect("a digest has 32 bytes")
}

impl ChunkIndex {
    /// Reads the previous backup. It leaves out the packs that are mostly unused, so that they expire with that backup,
    /// and those whose size is given as 0.
    pub fn read(index: &Path, packs: &[(Digest, u64)]) -> io::Result<ChunkIndex> {
        let mut used = HashMap::<u32, u64>::new();
        for entry in chunked::entries(File::open(index)?)? {
            for chunk in entry?.chunks {
                *used.entry(chunk.pack).or_default() += u64::from(chunk.stored_length);
            }
        }
        let is_small = |size: u64| size < u64::from(PACK_BYTES / 8);
        let merges = packs.iter().filter(|(_, size)| is_small(*size)).count() > SMALL_PACKS_MAX;
        used.retain(|pack, used| {
            packs
                .get(*pack as usize)
                .is_some_and(|&(_, size)| size > 0 && *used >= size / 2 && !(merges && is_small(size)))
        });
        let mut known = ChunkIndex {
            packs: packs.iter().map(|(digest, _)| *digest).collect(),
            ..ChunkIndex::default()
        };
        for entry in chunked::entries(File::open(index)?)? {
            let Entry { stamp, chunks, .. } = entry?;
            let first = known.chunks.len();
            for chunk in chunks.iter().filter(|chunk| used.contains_key(&chunk.pack)) {
                known.add(*chunk);
            }
            if known.chunks.len() - first == chunks.len() {
                known
                    .by_stamp
                    .insert(stamp, first as u32..known.chunks.len() as u32);
            }
        }
        Ok(known)
    }

    fn add(&mut self, chunk: Chunk) {
        self.by_id.insert(prefix(&chunk.id), self.chunks.len() as u32);
        self.chunks.push(chunk);
    }

    fn get(&self, id: &[u8; 32]) -> Option<Chunk> {
        let chunk = self.chunks[*self.by_id.get(&prefix(id))? as usize];
        (chunk.id == *id).then_some(chunk)
    }
}

/// Adds packs to the cluster's files.
pub trait PackStore {
    /// Takes a complete pack away from its path. It may still be storing the pack when this returns.
    fn add(&mut self, pack: &Path) -> io::Result<()>;

    /// Waits until all packs are stored, and returns their digests in order.
    fn finish(&mut self) -> io::Result<Vec<Digest>>;
}

pub struct Writer<'a> {
    known: ChunkIndex,
    index_path: &'a Path,
    index: BufWriter<File>,
    pack_path: &'a Path,
    pack: BufWriter<File>,
    pack_bytes: u32,
    /// The position that the pack at `pack_path` will have in `known`.
    pack_number: u32,
    store: &'a mut dyn PackStore,
    /// The number in the new index of each pack in `known` that it uses.
    numbers: HashMap<u32, u32>,
    archive_bytes: u64,
    compressor: Compress,
    /// Files that have changed since this Unix time get no stamp.
    settled_before: i64,
}

fn stamp(path: &Path, about: &Metadata) -> Stamp {
    let facts = (
        about.ino(),
        about.len(),
        about.ctime(),
        about.ctime_nsec(),
        about.mtime(),
        about.mtime_nsec(),
    );
    let text = [format!("{facts:?}").as_bytes(), path.as_os_str().as_bytes()].concat();
    prefix(digest(&SHA256, &text).as_ref())
}

impl<'a> Writer<'a> {
    pub fn new(
        known: ChunkIndex,
        directory: &Path,
        index_path: &'a Path,
        pack_path: &'a Path,
        store: &'a mut dyn PackStore,
    ) -> io::Result<Self> {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        // A tmpfs never writes pages back.
        let has_times = statfs(directory)?.filesystem_type() != TMPFS_MAGIC;
        Ok(Writer {
            pack_number: known.packs.len() as u32,
            known,
            index_path,
            index: BufWriter::new(File::create(index_path)?),
            pack_path,
            pack: BufWriter::new(File::create(pack_path)?),
            pack_bytes: 0,
            store,
            numbers: HashMap::new(),
            archive_bytes: 0,
            compressor: Compress::new(Compression::fast(), false),
            settled_before: if has_times {
                now.saturating_sub(SETTLED).as_secs().cast_signed()
            } else {
                i64::MIN
            },
        })
    }

    /// Completes the index, and returns its packs and the size of the archive.
    pub fn finish(mut self) -> io::Result<(Vec<Digest>, u64)> {
        self.store_pack()?;
        self.known.packs.extend(self.store.finish()?);
        self.index.flush()?;
        let mut packs = Vec::from_iter(self.numbers);
        packs.sort_by_key(|(_, number)| *number);
        Ok((
            packs
                .iter()
                .map(|(pack, _)| self.known.packs[*pack as usize])
                .collect(),
            self.archive_bytes,
        ))
    }

    fn store_pack(&mut self) -> io::Result<()> {
        if self.pack_bytes > 0 {
            self.pack.flush()?;
            self.store.add(self.pack_path)?;
            self.pack_number += 1;
            self.pack = BufWriter::new(File::create(self.pack_path)?);
            self.pack_bytes = 0;
        }
        Ok(())
    }

    /// `None` if that saves less than 3%.
    fn compress(&mut self, bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let mut compressed = Vec::with_capacity(bytes.len() + 1024);
        self.compressor.reset();
        self.compressor
            .compress_vec(bytes, &mut compressed, FlushCompress::Sync)?;
        let is_complete =
            self.compressor.total_in() == bytes.len() as u64 && compressed.ends_with(&[0, 0, 0xff, 0xff]);
        Ok((is_complete && compressed.len() < bytes.len() - bytes.len() / 32).then_some(compressed))
    }

    fn deflate(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let is_promising = bytes.len() < 4 * SAMPLE_BYTES
            || self
                .compress(&bytes[bytes.len() / 2..][..SAMPLE_BYTES])?
                .is_some();
        if is_promising && let Some(compressed) = self.compress(bytes)? {
            return Ok(compressed);
        }
        // Uncompressed blocks, as in RFC 1951, section 3.2.4.
        let mut blocks = Vec::with_capacity(bytes.len() + 1024);
        for block in bytes.chunks(u16::MAX.into()) {
            let length = block.len() as u16;
            blocks.push(0);
            blocks.extend_from_slice([length, !length].map(u16::to_le_bytes).as_flattened());
            blocks.extend_from_slice(block);
        }
        Ok(blocks)
    }

    fn chunk(&mut self, bytes: &[u8]) -> io::Result<Chunk> {
        let id = prefix(digest(&SHA256, bytes).as_ref());
        if let Some(known) = self.known.get(&id) {
            return Ok(known);
        }
        let stored = self.deflate(bytes)?;
        let chunk = Chunk {
            id,
            length: bytes.len() as u32,
            crc: crc32fast::hash(bytes),
            pack: self.pack_number,
            offset: self.pack_bytes,
            stored_length: stored.len() as u32,
            stored_crc: crc32fast::hash(&stored),
        };
        self.pack.write_all(&stored)?;
        self.pack_bytes += chunk.stored_length;
        self.known.add(chunk);
        if self.pack_bytes >= PACK_BYTES {
            self.store_pack()?;
        }
        Ok(chunk)
    }

    fn add_entry(&mut self, stamp: Stamp, path: &Path, mut chunks: Vec<Chunk>) -> io::Result<()> {
        for chunk in &mut chunks {
            let next = self.numbers.len() as u32;
            chunk.pack = *self.numbers.entry(chunk.pack).or_insert(next);
            self.archive_bytes += u64::from(chunk.stored_length);
        }
        if self.numbers.len() > PACKS_MAX {
            return Err(io::Error::other(format!(
                "backup too large (maximum {PACKS_MAX} packs of 32 MiB)"
            )));
        }
        Entry {
            stamp,
            path: path.as_os_str().as_bytes().to_vec(),
            chunks,
        }
        .write(&mut self.index)
    }
}

impl Sink for Writer<'_> {
    fn begin(&mut self) -> io::Result<()> {
        self.index.flush()?;
        self.index = BufWriter::new(File::create(self.index_path)?);
        self.numbers.clear();
        self.archive_bytes = FRAME_BYTES;
        self.index.write_all(MAGIC)
    }

    fn reuse(&mut self, path: &Path, about: &Metadata) -> io::Result<bool> {
        let stamp = stamp(path, about);
        let Some(range) = self.known.by_stamp.get(&stamp) else {
            return Ok(false);
        };
        let chunks = self.known.chunks[range.start as usize..range.end as usize].to_vec();
        self.add_entry(stamp, path, chunks).map(|()| true)
    }

    fn append(
        &mut self,
        path: &Path,
        about: &Metadata,
        headers: Vec<u8>,
        content: &mut dyn Read,
    ) -> io::Result<()> {
        let mut chunks = Vec::new();
        let mut buffer = headers;
        // Renaming a large file then changes none of its content's chunks.
        if about.len() > CHUNK_BYTES_MIN as u64 {
            chunks.push(self.chunk(&std::mem::take(&mut buffer))?);
        }
        loop {
            content
                .take(CHUNK_BYTES_MAX.saturating_sub(buffer.len()) as u64)
                .read_to_end(&mut buffer)?;
            let Some(cut) = FastCDC::new(&buffer, CHUNK_BYTES_MIN, CHUNK_BYTES, CHUNK_BYTES_MAX).next()
            else {
                break;
            };
            chunks.push(self.chunk(&buffer[..cut.length])?);
            buffer.drain(..cut.length);
        }
        let stamp = if about.ctime() < self.settled_before {
            stamp(path, about)
        } else {
            Stamp::default()
        };
        self.add_entry(stamp, path, chunks)
    }
}

#[cfg(test)]
mod tests;

//! The format of incremental backups: a gzip-compressed tar archive, stored as chunks that several backups can share.
//!
//! A chunk is a part of the tar stream, compressed on its own into DEFLATE blocks that end on a byte boundary. Any sequence
//! of chunks between a gzip header and a trailer is therefore a gzip file. Chunks are stored in numbered *packs*.
//!
//! A backup's *index* is [`MAGIC`], followed by one [`Entry`] for each entry of the archive. The fields are in the order of
//! their declarations. Numbers are 32-bit little-endian, and a path or a list follows its length.

use crc32fast::Hasher;
use std::fs::File;
use std::io::{self, BufRead, Cursor, Read, Write};
use std::io::{Seek, SeekFrom};

pub const MAGIC: &[u8; 16] = b"onward-chunks-1\n";
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// Begins the last DEFLATE block, which has [`TAR_END`] uncompressed.
const LAST_BLOCK: [u8; 5] = [1, 0x00, 0x04, 0xff, 0xfb];
const TAR_END: [u8; 1024] = [0; 1024];
/// The size of an archive without its chunks.
pub const FRAME_BYTES: u64 = (GZIP_HEADER.len() + LAST_BLOCK.len() + TAR_END.len() + 8) as u64;
/// An index may come from an agent, so no length in it may cause a larger allocation.
const LENGTH_MAX: u32 = 8 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Chunk {
    /// The SHA-256 of the uncompressed bytes.
    pub id: [u8; 32],
    pub length: u32,
    pub crc: u32,
    pub pack: u32,
    pub offset: u32,
    pub stored_length: u32,
    pub stored_crc: u32,
}

/// Changes whenever a file does.
pub type Stamp = [u8; 16];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// All zeros if the file must be read again.
    pub stamp: Stamp,
    pub path: Vec<u8>,
    /// The tar headers, the content and the padding.
    pub chunks: Vec<Chunk>,
}

fn corrupt(what: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{what} of the backup is corrupt"),
    )
}

fn array<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}

fn number(from: &mut impl Read) -> io::Result<u32> {
    array(from).map(u32::from_le_bytes)
}

fn length(from: &mut impl Read) -> io::Result<u32> {
    match number(from)? {
        length @ ..=LENGTH_MAX => Ok(length),
        _ => Err(corrupt("the index")),
    }
}

impl Entry {
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(&self.stamp)?;
        to.write_all(&(self.path.len() as u32).to_le_bytes())?;
        to.write_all(&self.path)?;
        to.write_all(&(self.chunks.len() as u32).to_le_bytes())?;
        for it in &self.chunks {
            to.write_all(&it.id)?;
            let numbers = [
                it.length,
                it.crc,
                it.pack,
                it.offset,
                it.stored_length,
                it.stored_crc,
            ];
            to.write_all(numbers.map(u32::to_le_bytes).as_flattened())?;
        }
        Ok(())
    }

    fn read(from: &mut impl BufRead) -> io::Result<Option<Entry>> {
        if from.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let stamp = array(from)?;
        let mut path = vec![0; length(from)? as usize];
        from.read_exact(&mut path)?;
        let mut chunks = Vec::new();
        for _ in 0..length(from)? {
            chunks.push(Chunk {
                id: array(from)?,
                length: length(from)?,
                crc: number(from)?,
                pack: number(from)?,
                offset: number(from)?,
                stored_length: length(from)?,
                stored_crc: number(from)?,
            });
        }
        Ok(Some(Entry { stamp, path, chunks }))
    }
}

/// Reads an index.
pub fn entries(index: File) -> io::Result<impl Iterator<Item = io::Result<Entry>>> {
    let mut index = io::BufReader::new(index);
    if array(&mut index)? != *MAGIC {
        return Err(corrupt("the index"));
    }
    Ok(std::iter::from_fn(move || Entry::read(&mut index).transpose()))
}

/// Reads entries as a gzip-compressed tar archive.
pub struct Archive<E, P> {
    entries: E,
    open_pack: P,
    chunks: std::vec::IntoIter<Chunk>,
    pack: Option<(u32, File)>,
    buffer: Cursor<Vec<u8>>,
    /// The checksum and the length of the tar stream so far; `None` after its end.
    trailer: Option<(Hasher, u32)>,
}

impl<E: Iterator<Item = io::Result<Entry>>, P: FnMut(u32) -> io::Result<File>> Archive<E, P> {
    pub fn new(entries: E, open_pack: P) -> Self {
        Archive {
            entries,
            open_pack,
            chunks: Vec::new().into_iter(),
            pack: None,
            buffer: Cursor::new(GZIP_HEADER.to_vec()),
            trailer: Some((Hasher::new(), 0)),
        }
    }

    fn next_chunk(&mut self) -> io::Result<Option<Chunk>> {
        while self.chunks.len() == 0
            && let Some(entry) = self.entries.next()
        {
            self.chunks = entry?.chunks.into_iter();
        }
        Ok(self.chunks.next())
    }

    fn load(&mut self, chunk: &Chunk) -> io::Result<Vec<u8>> {
        let file = match self.pack.take() {
            Some((number, file)) if number == chunk.pack => file,
            _ => (self.open_pack)(chunk.pack)?,
        };
        let mut bytes = vec![0; chunk.stored_length as usize];
        (&file).seek(SeekFrom::Start(chunk.offset.into()))?;
        (&file).read_exact(&mut bytes)?;
        self.pack = Some((chunk.pack, file));
        if crc32fast::hash(&bytes) != chunk.stored_crc {
            return Err(corrupt("a pack"));
        }
        Ok(bytes)
    }
}

impl<E: Iterator<Item = io::Result<Entry>>, P: FnMut(u32) -> io::Result<File>> Read for Archive<E, P> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        while self.buffer.fill_buf()?.is_empty()
            && let Some((mut crc, length)) = self.trailer.take()
        {
            if let Some(chunk) = self.next_chunk()? {
                self.buffer = Cursor::new(self.load(&chunk)?);
                crc.combine(&Hasher::new_with_initial_len(chunk.crc, chunk.length.into()));
                self.trailer = Some((crc, length.wrapping_add(chunk.length)));
            } else {
                crc.update(&TAR_END);
                let trailer =
                    [crc.finalize(), length.wrapping_add(TAR_END.len() as u32)].map(u32::to_le_bytes);
                self.buffer = Cursor::new([&LAST_BLOCK[..], &TAR_END, trailer.as_flattened()].concat());
            }
        }
        self.buffer.read(to)
    }
}

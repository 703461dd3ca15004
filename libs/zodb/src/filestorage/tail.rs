//! Reads the end of a `Data.fs` that may still be growing, in a time that does not depend on the file's size.

use super::header::{RECORD, RecordHeader, TRANSACTION, TransactionHeader};
use super::{ReadError, Reader, Sound};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::io::{Seek, SeekFrom};

/// Before the first transaction.
const START: Sound = Sound { tid: 0, end: 4 };
/// The length of the trailer, which repeats a transaction's length.
const TRAILER: u64 = 8;

/// A file from a position on.
pub struct Rest<'a> {
    file: &'a File,
    position: u64,
}

impl Read for Rest<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.seek(SeekFrom::Start(self.position))?;
        let count = self.file.read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// `None` if the file ends earlier.
fn bytes_at<const N: usize>(file: &File, position: u64) -> Result<Option<[u8; N]>, ReadError> {
    let mut bytes = [0; N];
    // A corrupt length can exceed the largest offset, which the system rejects as invalid.
    match (Rest { file, position }).read_exact(&mut bytes) {
        Ok(()) => Ok(Some(bytes)),
        Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidInput) => Ok(None),
        Err(source) => Err(ReadError::Io { position, source }),
    }
}

/// The committed transaction that starts at a position, if its header and its trailer agree.
fn starting_at(file: &File, position: u64) -> Result<Option<Sound>, ReadError> {
    let header = bytes_at::<TRANSACTION>(file, position)?.map(|bytes| TransactionHeader::parse(&bytes));
    let Some(header) = header.filter(|it| b" pu".contains(&it.status) && it.length >= TRANSACTION as u64)
    else {
        return Ok(None);
    };
    let trailer = position.saturating_add(header.length);
    let is_whole = bytes_at(file, trailer)?.map(u64::from_be_bytes) == Some(header.length);
    Ok(is_whole.then(|| Sound {
        tid: header.tid,
        end: trailer + TRAILER,
    }))
}

/// The committed transaction that ends at a position, with its start.
fn ending_at(file: &File, end: u64) -> Result<Option<(u64, Sound)>, ReadError> {
    let trailer = end.saturating_sub(TRAILER);
    let length = bytes_at(file, trailer)?.map(u64::from_be_bytes);
    let Some(start) = length.and_then(|length| trailer.checked_sub(length)) else {
        return Ok(None);
    };
    Ok(starting_at(file, start)?
        .filter(|sound| sound.end == end)
        .map(|sound| (start, sound)))
}

/// The last committed transaction whose tid is at most `tid`, in a file of `size` bytes.
///
/// Searches backward from the end. Only a file that ends in an unfinished transaction is searched from its beginning.
pub fn locate(file: &File, size: u64, tid: u64) -> Result<Sound, ReadError> {
    Reader::new(Rest { file, position: 0 })?;
    let mut end = size;
    while tid > 0
        && let Some((start, sound)) = ending_at(file, end)?
    {
        if sound.tid <= tid {
            return Ok(sound);
        }
        end = start;
    }
    let mut last = START;
    while let Some(next) = starting_at(file, last.end)?.filter(|next| next.tid <= tid) {
        last = next;
    }
    Ok(last)
}

/// A point between two transactions that is at least `bytes` before the start of `sound`, or else the beginning of the file.
pub fn rewind(file: &File, sound: Sound, bytes: u64) -> Result<Sound, ReadError> {
    let Some((start, _)) = ending_at(file, sound.end)? else {
        return Ok(START);
    };
    let mut end = start;
    while let Some((earlier, sound)) = ending_at(file, end)? {
        if start - end >= bytes {
            return Ok(sound);
        }
        end = earlier;
    }
    Ok(START)
}

/// Reads the transactions after `sound`. A transaction that is still being committed ends them with [`ReadError::CutOff`].
pub fn resume(file: &File, sound: Sound) -> Reader<Rest<'_>> {
    Reader::after(
        Rest {
            file,
            position: sound.end,
        },
        sound,
        |reader, oid, back| {
            let header = RecordHeader::parse(&bytes_at::<RECORD>(reader.source().file, back).ok()??);
            (header.oid == oid && back < reader.position()).then_some(header.tid)
        },
    )
}

//! A stream with lookahead.

use std::io::{self, Read};

pub(super) struct Input<R> {
    source: R,
    /// The bytes read ahead, from `next` on.
    buffer: Vec<u8>,
    next: usize,
    position: u64,
}

/// How much is read at a time.
const CHUNK: u64 = 1 << 16;
/// The most memory that is reserved for data before they are read.
const TRUSTED: u64 = 1 << 20;

impl<R: Read> Input<R> {
    /// `position` is where `source` begins in its file.
    pub(super) fn new(source: R, position: u64) -> Self {
        Self {
            source,
            buffer: Vec::new(),
            next: 0,
            position,
        }
    }

    pub(super) fn source(&self) -> &R {
        &self.source
    }

    /// How many bytes were taken.
    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// The next bytes, without taking them. Fewer than `count` only at the end of the stream.
    #[inline]
    pub(super) fn peek(&mut self, count: usize) -> io::Result<&[u8]> {
        if self.buffer.len() - self.next < count {
            self.fill(count)?;
        }
        let rest = &self.buffer[self.next..];
        Ok(&rest[..count.min(rest.len())])
    }

    fn fill(&mut self, count: usize) -> io::Result<()> {
        self.buffer.drain(..self.next);
        self.next = 0;
        while self.buffer.len() < count {
            if self.source.by_ref().take(CHUNK).read_to_end(&mut self.buffer)? == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Consumes bytes that were peeked at.
    pub(super) fn take(&mut self, count: usize) {
        self.next += count;
        self.position += count as u64;
    }

    /// Takes the next bytes. Fewer than `count` only at the end of the stream.
    pub(super) fn read(&mut self, count: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(count.min(TRUSTED) as usize);
        let ahead = &self.buffer[self.next..];
        bytes.extend_from_slice(&ahead[..ahead.len().min(usize::try_from(count).unwrap_or(usize::MAX))]);
        self.take(bytes.len());
        let left = count - bytes.len() as u64;
        if left > 0 {
            self.position += self.source.by_ref().take(left).read_to_end(&mut bytes)? as u64;
        }
        Ok(bytes)
    }

    /// Takes bytes without keeping them, and says whether there were so many.
    pub(super) fn skip(&mut self, mut count: u64) -> io::Result<bool> {
        while count > 0 {
            let here = self.peek(count.min(CHUNK) as usize)?.len();
            if here == 0 {
                return Ok(false);
            }
            self.take(here);
            count -= here as u64;
        }
        Ok(true)
    }
}

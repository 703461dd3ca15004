//! Message framing: a four-byte big-endian length, and then the message.

use bytes::{Buf, Bytes, BytesMut};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// The longest message, in bytes: the largest object plus its metadata.
pub const MESSAGE_BYTES_MAX: usize = (64 << 20) + (1 << 20);
/// How much is read at a time.
const READ_BYTES: usize = 64 << 10;

/// A received frame.
#[derive(Debug, PartialEq, Eq)]
pub enum Frame {
    Message(Bytes),
    /// A message over [`MESSAGE_BYTES_MAX`], which is skipped.
    TooLong {
        length: usize,
    },
}

/// The bytes that were read and not yet consumed.
#[derive(Default)]
pub struct Frames {
    buffer: BytesMut,
    /// How much of a message that is too long is still to come.
    skip: usize,
}

impl Frames {
    /// Reads more; false at the end of the stream. Nothing is lost if this is dropped.
    pub async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<bool> {
        self.buffer.reserve(READ_BYTES);
        Ok(stream.read_buf(&mut self.buffer).await? > 0)
    }

    /// The next message, if all of it is there.
    pub fn next(&mut self) -> Option<Frame> {
        let skipped = self.skip.min(self.buffer.len());
        self.buffer.advance(skipped);
        self.skip -= skipped;
        if self.skip > 0 {
            return None;
        }
        let length = self.buffer.first_chunk::<4>()?;
        let length = u32::from_be_bytes(*length) as usize;
        if length > MESSAGE_BYTES_MAX {
            self.buffer.advance(4);
            self.skip = length;
            return Some(Frame::TooLong { length });
        }
        if self.buffer.len() < 4 + length {
            // Large messages are read in larger pieces, as far as they have come.
            let missing = 4 + length - self.buffer.len();
            self.buffer.reserve(missing.min(self.buffer.len()));
            return None;
        }
        self.buffer.advance(4);
        Some(Frame::Message(self.buffer.split_to(length).freeze()))
    }
}

/// Appends a message that `write` makes, behind its length.
pub fn append(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    write(out);
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn frames(mut input: &[u8]) -> Vec<Frame> {
        let mut frames = Frames::default();
        let mut found = Vec::new();
        while frames.read(&mut input).await.expect("memory is read") {
            found.extend(std::iter::from_fn(|| frames.next()));
        }
        found
    }

    #[tokio::test]
    async fn a_message_that_is_too_long_is_passed_over() {
        let length = MESSAGE_BYTES_MAX + 1;
        let mut input = (length as u32).to_be_bytes().to_vec();
        input.resize(4 + length, b'x');
        append(&mut input, |out| out.extend_from_slice(b"next"));
        let next = Frame::Message(Bytes::from_static(b"next"));
        assert_eq!(frames(&input).await, [Frame::TooLong { length }, next]);
    }

    #[tokio::test]
    async fn what_is_cut_off_is_no_message() {
        let mut input = Vec::new();
        append(&mut input, |out| out.extend_from_slice(b"whole"));
        append(&mut input, |out| out.extend_from_slice(b"cut"));
        input.pop();
        assert_eq!(
            frames(&input).await,
            [Frame::Message(Bytes::from_static(b"whole"))]
        );
    }
}

//! Pickles of plain data. A closed set of opcodes and of built-in types is read, and nothing is ever imported or called.

mod memo;
pub(crate) mod opcodes;
mod read;
#[cfg(test)]
mod tests;
mod text;
mod write;

use crate::value::{DecodeError, Value};
use bytes::Bytes;

pub(crate) use read::decode;
pub(crate) use text::string;
pub(crate) use write::encode;

/// Reads a pickle of protocol 0 to 3, as those of transactions' extensions.
///
/// As in ZODB, a byte string of Python 2 becomes text if it is ASCII.
pub fn loads(pickle: &[u8]) -> Result<Value, DecodeError> {
    decode(&Bytes::copy_from_slice(pickle))
}

/// The pickle of protocol 3 that ZODB stores for an extension that a client sent, byte by byte.
///
/// ZODB stores no bytes at all for an empty dict.
pub fn dumps(value: &Value) -> Vec<u8> {
    write::dumps(value)
}

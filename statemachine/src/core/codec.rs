//! The one place that knows bincode: how log, journal and row values become bytes.
//!
//! A value is one version byte followed by its bincode encoding (standard configuration: little endian,
//! variable-length integers). Decoding is bounded by [`DECODE_BYTES_MAX`] and rejects trailing bytes, so hostile
//! or damaged input costs neither memory nor a silent misreading. Enums may gain variants at the end. Structs
//! cannot gain fields: old values would end too early, and old builds would reject the trailing bytes. The tests pin
//! the bytes of every stored type.

use bincode::config::{Configuration, Limit, LittleEndian, Varint};
use serde::{Serialize, de::DeserializeOwned};
use std::cell::Cell;

/// The version that [`encode`] writes. Bump it when the encoding itself changes, never when a type grows.
pub const VERSION: u8 = 1;

/// The most that one decode may allocate, in bytes.
pub const DECODE_BYTES_MAX: usize = 64 << 20;

/// The largest scratch buffer that a thread keeps between encodings.
const SCRATCH_BYTES_MAX: usize = 64 << 10;

const CONFIG: Configuration<LittleEndian, Varint, Limit<DECODE_BYTES_MAX>> =
    bincode::config::standard().with_limit::<DECODE_BYTES_MAX>();

/// Why bytes could not be decoded. Always a [`Fault`](super::Fault) when the bytes were stored by this node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// There was not even a version byte.
    #[error("cannot decode an empty value")]
    Empty,
    /// The version byte names an encoding that this build does not know.
    #[error("unsupported encoding version {found} (this release supports version {VERSION})")]
    Version {
        /// The byte that was found.
        found: u8,
    },
    /// bincode refused the bytes.
    #[error("cannot decode the value: {reason}")]
    Malformed {
        /// bincode's own words.
        reason: String,
    },
    /// The value ended before the bytes did.
    #[error("{count} unexpected bytes after the end of the value")]
    Trailing {
        /// How many bytes were left over.
        count: usize,
    },
}

/// Encodes `value` behind the version byte.
///
/// # Panics
/// Never for the types of this crate: they hold nothing that serde refuses, and no limit applies to writing.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    // Grown once and kept: a value takes one allocation of its size, not one for each doubling on the way there.
    thread_local!(static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });
    let mut scratch = SCRATCH.take();
    scratch.push(VERSION);
    bincode::serde::encode_into_std_write(value, &mut scratch, bincode::config::standard())
        .expect("writing a plain value into a Vec cannot fail");
    let bytes = scratch.as_slice().to_vec();
    scratch.clear();
    scratch.shrink_to(SCRATCH_BYTES_MAX);
    SCRATCH.set(scratch);
    bytes
}

/// Decodes what [`encode`] wrote.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (value, rest) = take(body(bytes)?)?;
    ended(rest)?;
    Ok(value)
}

/// Decodes a value that consists of a `T` and then a `U`; answers with the bytes of the `U`, too.
pub(crate) fn decode_two<T: DeserializeOwned, U: DeserializeOwned>(
    bytes: &[u8],
) -> Result<(T, U, &[u8]), DecodeError> {
    let (first, second) = take(body(bytes)?)?;
    let (value, rest) = take(second)?;
    ended(rest)?;
    Ok((first, value, second))
}

/// Decodes only the first field of a value.
pub(crate) fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    Ok(take(body(bytes)?)?.0)
}

/// The bytes after the version byte.
fn body(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    let (&version, body) = bytes.split_first().ok_or(DecodeError::Empty)?;
    match version {
        VERSION => Ok(body),
        found => Err(DecodeError::Version { found }),
    }
}

/// The value at the front of `bytes`, and the remaining bytes.
fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), DecodeError> {
    let (value, read) =
        bincode::serde::decode_from_slice(bytes, CONFIG).map_err(|error| DecodeError::Malformed {
            reason: error.to_string(),
        })?;
    Ok((value, &bytes[read..]))
}

fn ended(rest: &[u8]) -> Result<(), DecodeError> {
    match rest.len() {
        0 => Ok(()),
        count => Err(DecodeError::Trailing { count }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_pinned() {
        assert_eq!(
            encode(&(1u64, "ab", Some(300u32))),
            [1, 1, 2, b'a', b'b', 1, 251, 44, 1]
        );
    }

    #[test]
    fn rejects_what_it_did_not_write() {
        assert_eq!(decode::<u64>(&[]), Err(DecodeError::Empty));
        assert_eq!(decode::<u64>(&[9, 1]), Err(DecodeError::Version { found: 9 }));
        assert_eq!(
            decode::<u64>(&[VERSION, 1, 1]),
            Err(DecodeError::Trailing { count: 1 })
        );
        // A length prefix of 2^60 bytes must be refused before anything is allocated.
        let mut huge = vec![VERSION, 253];
        huge.extend_from_slice(&(1u64 << 60).to_le_bytes());
        assert!(matches!(
            decode::<Vec<u8>>(&huge),
            Err(DecodeError::Malformed { .. })
        ));
    }
}

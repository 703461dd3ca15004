//! Records that programs compress before they store them, as the package `zc.zlibstorage` does: `.z`, and then the record by zlib
//! (RFC 1950). No pickle begins so.

use crate::value::DecodeError;
use flate2::read::ZlibDecoder;
use std::borrow::Cow;
use std::io::Read;

const MARK: &[u8] = b".z";
/// The largest decompressed record, in bytes. A short record can expand enormously.
const LENGTH_MAX: u64 = 256 << 20;

/// The record as its program wrote it.
pub fn plain(record: &[u8]) -> Result<Cow<'_, [u8]>, DecodeError> {
    let Some(compressed) = record.strip_prefix(MARK) else {
        return Ok(Cow::Borrowed(record));
    };
    let offset = MARK.len();
    let broken = |rule| DecodeError::Malformed { offset, rule };
    let mut found = Vec::new();
    let read = ZlibDecoder::new(compressed)
        .take(LENGTH_MAX + 1)
        .read_to_end(&mut found);
    match read {
        Err(_) => Err(broken("cannot decompress the ZODB object record")),
        Ok(_) if found.len() as u64 > LENGTH_MAX => {
            Err(broken("decompressed record too large (maximum 256 MiB)"))
        }
        Ok(_) => Ok(Cow::Owned(found)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, read::ZlibEncoder};

    fn compressed(record: impl Read) -> Vec<u8> {
        let mut bytes = MARK.to_vec();
        let read = ZlibEncoder::new(record, Compression::fast()).read_to_end(&mut bytes);
        read.expect("memory never fails");
        bytes
    }

    #[test]
    fn records_come_out_as_they_were() {
        assert_eq!(plain(b"(cpersistent"), Ok(Cow::Borrowed(&b"(cpersistent"[..])));
        let record = b"the same again, the same again, the same again";
        assert_eq!(plain(&compressed(&record[..])).as_deref(), Ok(&record[..]));
    }

    #[test]
    fn what_is_broken_or_far_too_long_is_an_error() {
        assert!(plain(b".z and no zlib").is_err());
        assert!(plain(&compressed(std::io::repeat(0).take(LENGTH_MAX + 1))).is_err());
    }
}

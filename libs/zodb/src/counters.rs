//! Records of `BTrees.Length.Length`, the counter of ZODB. Its state is one number, so changes of it are merged without any code
//! of an application.

use crate::pickle::{dumps, loads};
use crate::value::Value;

/// The pickle of the class, as ZODB writes it on Python 3. A record that begins otherwise is left to its program.
const CLASS: &[u8] = b"\x80\x03cBTrees.Length\nLength\nq\x00.";

/// The number in the record of a counter.
pub fn count(record: &[u8]) -> Option<i64> {
    match loads(record.strip_prefix(CLASS)?) {
        Ok(Value::Int(count)) => Some(count),
        _ => None,
    }
}

/// The record with both changes since `read`, as `Length._p_resolveConflict` makes it; `None` past 64 bits.
pub fn merged(read: i64, committed: i64, wanted: i64) -> Option<Vec<u8>> {
    let count = committed.checked_add(wanted.checked_sub(read)?)?;
    Some([CLASS, &dumps(&Value::Int(count))].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(state: &[u8]) -> Vec<u8> {
        [CLASS, b"\x80\x03", state, b"."].concat()
    }

    #[test]
    fn both_changes_count() {
        assert_eq!(merged(5, 7, 6), Some(record(b"K\x08")));
        assert_eq!(merged(5, 0, 4), Some(record(b"J\xff\xff\xff\xff")));
        assert_eq!(
            merged(0, 1 << 40, 1).as_deref().and_then(count),
            Some((1 << 40) + 1)
        );
        assert_eq!(merged(0, i64::MAX, 1), None);
        assert_eq!(merged(-1, 0, i64::MAX), None);
    }

    #[test]
    fn only_whole_numbers_of_the_class_itself_are_counts() {
        assert_eq!(count(&record(b"M\x2c\x01")), Some(300));
        let (float, truth) = (b"G\x3f\xf8\0\0\0\0\0\0", b"\x88");
        let past_64_bits = b"\x8a\x09\0\0\0\0\0\0\0\0\x01";
        for state in [&float[..], truth, past_64_bits, b""] {
            assert_eq!(count(&record(state)), None, "{state:?}");
        }
        assert_eq!(count(b"\x80\x03cshop\nLength\nq\x00.\x80\x03K\x01."), None);
    }
}

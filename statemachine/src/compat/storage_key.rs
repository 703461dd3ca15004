//! How a storage stands in the keys of rows. The first release had one storage, and no number in its keys: its rows stay where
//! they are. Every other storage has 8 bytes, whose first bit no oid, tid or revision has.

use crate::core::{Fault, Key, Range};
use crate::objects::{FIRST_NAME, OID_MAX, Storage, Tid};

/// Marks the number of a storage in a key.
const MARK: u64 = 1 << 63;

const _: () = assert!(OID_MAX.0 < MARK && Tid::MAX.0 < MARK);

impl Storage {
    /// All keys of a table that begin with this storage.
    pub(crate) fn range(self) -> Range {
        match self {
            Storage::FIRST => Range::all().below(&MARK),
            storage => Range::within(&storage),
        }
    }
}

impl Key for Storage {
    fn encode(&self, out: &mut Vec<u8>) {
        if *self != Storage::FIRST {
            (self.0 | MARK).encode(out);
        }
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        match bytes.first() {
            Some(first) if first >> 7 == 1 => Ok(Storage(u64::decode(bytes)? ^ MARK)),
            _ => Ok(Storage::FIRST),
        }
    }
    fn text(&self) -> String {
        match *self {
            Storage::FIRST => FIRST_NAME.to_owned(),
            Storage(revision) => format!("@{revision}"),
        }
    }
}

//! How a storage stands in the keys of rows. The first release had one storage, and no number in its keys: its rows stay where
//! they are. Every other storage has 8 bytes, whose first bit no oid, tid or revision has.

use crate::core::{Fault, Key, Range};
use crate::files::Digest;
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

/// A key with a digest behind its storage, and 16 bytes behind that. The first bit of a digest is any, so only the length
/// tells whether the key has the number of a storage.
pub(crate) struct ByDigest<R>(pub Storage, pub Digest, pub R);

/// The length of such a key of the first storage.
const OF_FIRST_BYTES: usize = size_of::<Digest>() + 16;

impl Storage {
    /// The keys [`ByDigest`] of this storage. Those of the first one lie among all others, which are in its range too.
    pub(crate) fn range_by_digest(self) -> Range {
        match self {
            Storage::FIRST => Range::all(),
            storage => storage.range(),
        }
    }
}

impl<R: Key> Key for ByDigest<R> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
        self.2.encode(out);
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Fault> {
        let storage = match bytes.len() {
            OF_FIRST_BYTES => Storage::FIRST,
            _ => Storage::decode(bytes)?,
        };
        Ok(ByDigest(storage, Digest::decode(bytes)?, R::decode(bytes)?))
    }
    fn text(&self) -> String {
        format!("{}/{}/{}", self.0.text(), self.1.text(), self.2.text())
    }
}

//! The fixed-length headers, as bytes.

/// The length of a transaction's header without the texts.
pub(super) const TRANSACTION: usize = 23;
/// The length of a record's header.
pub(super) const RECORD: usize = 42;

/// The beginning of a transaction.
pub(super) struct TransactionHeader {
    pub tid: u64,
    /// Without the length at the end.
    pub length: u64,
    pub status: u8,
    /// The lengths of user, description and extension.
    pub texts: [u16; 3],
}

impl TransactionHeader {
    pub(super) fn parse(bytes: &[u8; TRANSACTION]) -> Self {
        let text = |at: usize| u16::from_be_bytes([bytes[at], bytes[at + 1]]);
        Self {
            tid: number(&bytes[..8]),
            length: number(&bytes[8..16]),
            status: bytes[16],
            texts: [text(17), text(19), text(21)],
        }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.whole());
        bytes.extend_from_slice(&self.tid.to_be_bytes());
        bytes.extend_from_slice(&self.length.to_be_bytes());
        bytes.push(self.status);
        bytes.extend(self.texts.iter().flat_map(|length| length.to_be_bytes()));
        bytes
    }

    /// The length with the texts.
    pub(super) fn whole(&self) -> usize {
        TRANSACTION + self.texts.iter().copied().map(usize::from).sum::<usize>()
    }
}

/// The beginning of a record.
pub(super) struct RecordHeader {
    pub oid: u64,
    pub tid: u64,
    /// The position of the object's record before it, or 0.
    pub previous: u64,
    /// The position of the transaction.
    pub transaction: u64,
    /// The length of the version name; ZODB dropped versions in 3.9.
    pub version: u16,
    pub length: u64,
}

impl RecordHeader {
    pub(super) fn parse(bytes: &[u8; RECORD]) -> Self {
        Self {
            oid: number(&bytes[..8]),
            tid: number(&bytes[8..16]),
            previous: number(&bytes[16..24]),
            transaction: number(&bytes[24..32]),
            version: u16::from_be_bytes([bytes[32], bytes[33]]),
            length: number(&bytes[34..]),
        }
    }

    pub(super) fn bytes(&self) -> [u8; RECORD] {
        let mut bytes = [0; RECORD];
        bytes[..8].copy_from_slice(&self.oid.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.tid.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.previous.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.transaction.to_be_bytes());
        bytes[32..34].copy_from_slice(&self.version.to_be_bytes());
        bytes[34..].copy_from_slice(&self.length.to_be_bytes());
        bytes
    }
}

/// A number of 8 bytes.
pub(super) fn number(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

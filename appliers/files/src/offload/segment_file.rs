//! The format of a segment: [`MAGIC`], the length of the header as four big-endian bytes, the header, and the data of the
//! records in the header's order.

use anyhow::{Context, Result};
use onward_statemachine::codec;
use onward_statemachine::files::Digest;
use onward_statemachine::objects::segments::Entry;
use onward_statemachine::objects::{DataLocation, Oid, Storage};
use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"ONWSEG1\n";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) oid: Oid,
    pub(super) place: DataLocation,
    pub(super) data: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    /// The storage and the number give each segment its own digest.
    storage: Storage,
    number: u64,
    /// Each record with the length of its data.
    records: Vec<(Oid, DataLocation, u32)>,
}

/// The segment's content, and the position of each record in it.
pub(super) fn encode(storage: Storage, number: u64, records: &[Record]) -> (Vec<u8>, Vec<Entry>) {
    let listed = records
        .iter()
        .map(|record| (record.oid, record.place, record.data.len() as u32));
    let header = codec::encode(&Header {
        storage,
        number,
        records: listed.collect(),
    });
    let mut bytes = [MAGIC, &(header.len() as u32).to_be_bytes(), &header].concat();
    let mut entries = Vec::new();
    for Record { oid, place, data } in records {
        entries.push(Entry {
            oid: *oid,
            place: *place,
            offset: bytes.len() as u32,
            length: data.len() as u32,
            digest: Digest::of(data),
        });
        bytes.extend_from_slice(data);
    }
    (bytes, entries)
}

pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Record>> {
    let invalid = "invalid segment file";
    let (length, rest) = bytes
        .strip_prefix(MAGIC)
        .and_then(<[u8]>::split_first_chunk)
        .context(invalid)?;
    let (header, mut rest) = rest
        .split_at_checked(u32::from_be_bytes(*length) as usize)
        .context(invalid)?;
    let header: Header = codec::decode(header).context(invalid)?;
    let record = |(oid, place, length)| {
        let data = rest.split_off(..length as usize).context(invalid)?.to_vec();
        Ok(Record { oid, place, data })
    };
    header.records.into_iter().map(record).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::objects::Tid;

    #[test]
    fn the_format_is_stable_and_truncated_files_are_rejected() {
        let record = |oid, data: &str| Record {
            oid: Oid(oid),
            place: DataLocation::Row(Tid(9)),
            data: data.into(),
        };
        let records = [record(1, "one"), record(2, ""), record(3, "three")];
        let (bytes, entries) = encode(Storage(7), 4, &records);
        assert_eq!(
            bytes,
            b"ONWSEG1\n\0\0\0\x10\x01\x07\x04\x03\x01\0\x09\x03\x02\0\x09\0\x03\0\x09\x05onethree"
        );
        assert_eq!(&bytes[entries[2].offset as usize..], b"three");
        assert_eq!(decode(&bytes).unwrap(), records);
        assert!((0..bytes.len()).all(|length| decode(&bytes[..length]).is_err()));
    }
}

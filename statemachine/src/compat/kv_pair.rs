//! The encoding of a key's row. A row with a lease sets the top bit of its version and appends the lease, so that all other
//! rows keep the bytes that earlier releases wrote.

use crate::services::kv::Pair;
use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

const HAS_LEASE: u64 = 1 << 63;
const FIELDS: &[&str] = &["value", "created", "modified", "version", "lease"];

#[derive(Serialize)]
struct Borrowed<'a>(#[serde(serialize_with = "crate::core::bytes_field::serialize")] &'a [u8]);

#[derive(Deserialize)]
struct Owned(#[serde(with = "crate::core::bytes_field")] Vec<u8>);

impl Serialize for Pair {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let is_flagged = self.lease.is_some() && !serializer.is_human_readable();
        let flag = if is_flagged { HAS_LEASE } else { 0 };
        let mut row = serializer.serialize_struct("Pair", 4 + usize::from(self.lease.is_some()))?;
        row.serialize_field("value", &Borrowed(&self.value))?;
        row.serialize_field("created", &self.created)?;
        row.serialize_field("modified", &self.modified)?;
        row.serialize_field("version", &(self.version | flag))?;
        if let Some(lease) = &self.lease {
            row.serialize_field("lease", lease)?;
        }
        row.end()
    }
}

impl<'de> Deserialize<'de> for Pair {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct("Pair", FIELDS, RowVisitor)
    }
}

struct RowVisitor;

fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(row: &mut A) -> Result<T, A::Error> {
    row.next_element()?
        .ok_or_else(|| A::Error::custom("the row is truncated"))
}

impl<'de> Visitor<'de> for RowVisitor {
    type Value = Pair;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the row of a key")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut row: A) -> Result<Pair, A::Error> {
        let Owned(value) = next(&mut row)?;
        let created = next(&mut row)?;
        let modified = next(&mut row)?;
        let version: u64 = next(&mut row)?;
        let lease = (version & HAS_LEASE != 0).then(|| next(&mut row)).transpose()?;
        Ok(Pair {
            value,
            created,
            modified,
            version: version & !HAS_LEASE,
            lease,
        })
    }
}

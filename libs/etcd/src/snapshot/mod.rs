//! Reads the keys and leases in a file from `etcdctl snapshot save`, or in the `member/snap/db` of a stopped etcd.

mod bolt;

use crate::kv::KeyValue;
use prost::Message;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

const DIGEST_BYTES: usize = 32;
/// A revision in the `key` bucket is two big-endian numbers around `_`. A deletion adds a `t`.
const REVISION_BYTES: usize = 17;

/// What an etcd cluster stores at one revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    pub revision: i64,
    /// In key order.
    pub entries: Vec<KeyValue>,
    /// The TTL in seconds by lease ID.
    pub leases: BTreeMap<i64, i64>,
    /// The names of etcd's users.
    pub users: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("not an etcd v3 snapshot; create one with `etcdctl snapshot save`")]
    NotSnapshot,
    #[error("the file is compressed; decompress it first")]
    Compressed,
    #[error("the snapshot is truncated or damaged")]
    Damaged,
}

#[derive(Clone, PartialEq, Message)]
struct Lease {
    #[prost(int64, tag = 1)]
    id: i64,
    #[prost(int64, tag = 2)]
    ttl: i64,
}

/// The database without the checksum that `snapshot save` appends.
fn verified(file: &[u8]) -> Result<&[u8], Error> {
    if !bolt::is_database(file) {
        let signatures: [&[u8]; 4] = [b"\x1f\x8b", b"PK\x03\x04", b"\x28\xb5\x2f\xfd", b"\xfd7zXZ"];
        let is_compressed = signatures.iter().any(|signature| file.starts_with(signature));
        return Err(if is_compressed {
            Error::Compressed
        } else {
            Error::NotSnapshot
        });
    }
    match file.split_at(file.len() - file.len() % 512) {
        (database, []) => Ok(database),
        (database, digest) if digest.len() == DIGEST_BYTES && Sha256::digest(database)[..] == *digest => {
            Ok(database)
        }
        _ => Err(Error::Damaged),
    }
}

fn revision(bytes: &[u8]) -> Result<i64, Error> {
    Ok(i64::from_be_bytes(*bytes.first_chunk().ok_or(Error::Damaged)?))
}

pub fn read(file: &[u8]) -> Result<Contents, Error> {
    let database = bolt::Database::open(verified(file)?)?;
    let mut contents = Contents::default();
    // Compaction may have removed the last change.
    for (name, value) in database.bucket("meta")? {
        if name == b"scheduledCompactRev" {
            contents.revision = revision(value)?;
        }
    }
    let mut entries = BTreeMap::new();
    for (version, value) in database.bucket("key")? {
        contents.revision = contents.revision.max(revision(version)?);
        let entry = KeyValue::decode(value).map_err(|_| Error::Damaged)?;
        if version.len() > REVISION_BYTES {
            entries.remove(&entry.key);
        } else {
            entries.insert(entry.key.clone(), entry);
        }
    }
    contents.entries = entries.into_values().collect();
    for (_, value) in database.bucket("lease")? {
        let lease = Lease::decode(value).map_err(|_| Error::Damaged)?;
        contents.leases.insert(lease.id, lease.ttl);
    }
    let users = database.bucket("authUsers").unwrap_or_default().into_iter();
    contents.users = users
        .map(|(name, _)| String::from_utf8_lossy(name).into_owned())
        .collect();
    Ok(contents)
}

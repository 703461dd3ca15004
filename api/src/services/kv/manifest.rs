//! Key-value pairs in manifests.

use super::wire::Put;
use crate::manifest::{EXPORT_BYTES_MAX, Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::{Invalid, join_bytes};
use onward_statemachine::services::kv::{self, Key};
use onward_statemachine::{Command, Fault, Revision, View};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A key-value pair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ManifestPair)]
pub struct Pair {
    /// The key, where it is text; at most 2048 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, where it is text; at most 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value as base64, where it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
}

impl Pair {
    pub(crate) fn new(key: Key, value: Vec<u8>) -> Self {
        let put = Put::new(key.0, value);
        Pair {
            key: put.key,
            key_base64: put.key_base64,
            value: put.value,
            value_base64: put.value_base64,
        }
    }
}

impl Kind for Pair {
    type Desired = (Key, Vec<u8>);
    const OF: access::Kind = access::Kind::Kv;

    fn access_key(&self) -> Result<(access::Kind, Vec<u8>), Invalid> {
        let key = join_bytes("key", self.key.clone(), self.key_base64.clone())?;
        Ok((Self::OF, key))
    }

    fn name(&self) -> Result<String, Invalid> {
        let key = join_bytes("key", self.key.clone(), self.key_base64.clone())?;
        Ok(Key(key).to_string())
    }
    fn wanted(self) -> Result<Self::Desired, Invalid> {
        let key = join_bytes("key", self.key, self.key_base64)?;
        Ok((Key(key), join_bytes("value", self.value, self.value_base64)?))
    }
    fn present((key, _): &Self::Desired, view: &dyn View) -> Result<Option<(Self, Revision)>, Fault> {
        Ok(kv::get(view, key)?.map(|row| (Pair::new(key.clone(), row.value), row.modified)))
    }
    fn shown((key, value): &Self::Desired, _present: Option<&Self>) -> Self {
        Pair::new(key.clone(), value.clone())
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let put = |((key, value), modified)| {
            let expect = Some(modified);
            Command::Kv(kv::Command::Put { key, value, expect })
        };
        changes.into_iter().map(put).collect()
    }
    fn all(view: &dyn View, prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let (mut found, mut bytes, mut after) = (Vec::new(), 0, None);
        loop {
            let listing = kv::range(view, prefix, after.as_ref(), PAGE_ROWS, EXPORT_BYTES_MAX)?;
            for (key, row) in listing.items {
                bytes += key.0.len() + row.value.len();
                if bytes > EXPORT_BYTES_MAX {
                    return Ok(Err(TooMuch));
                }
                found.push(Pair::new(key, row.value));
            }
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}

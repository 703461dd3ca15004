//! Key-value pairs in manifests.

use crate::kinds::{EXPORT_BYTES_MAX, Kind, PAGE_ROWS, TooMuch};
use crate::server::access;
use crate::wire::kv::Put;
use crate::wire::manifest::Pair;
use crate::wire::{Invalid, join_bytes};
use onward_statemachine::services::kv::retention::Logged;
use onward_statemachine::services::kv::{self, Key};
use onward_statemachine::{Command, Fault, Revision, View};

pub(crate) fn declared_pair(key: Key, value: Vec<u8>) -> Pair {
    let put = Put::new(key.0, value);
    Pair {
        key: put.key,
        key_base64: put.key_base64,
        value: put.value,
        value_base64: put.value_base64,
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
        Ok(kv::get(view, key)?.map(|row| (declared_pair(key.clone(), row.value), row.modified)))
    }
    fn shown((key, value): &Self::Desired, _present: Option<&Self>) -> Self {
        declared_pair(key.clone(), value.clone())
    }
    fn commands(changes: Vec<(Self::Desired, Revision)>) -> Vec<Command> {
        let put = |((key, value), modified)| {
            let expect = Some(modified);
            Command::Kv(kv::Command::Put { key, value, expect })
        };
        changes.into_iter().map(put).collect()
    }
    fn all(view: &dyn View, prefix: &[u8]) -> Result<Result<Vec<Self>, TooMuch>, Fault> {
        let view = &Logged::of(view)?;
        let (mut found, mut bytes, mut after) = (Vec::new(), 0, None);
        loop {
            let listing = kv::range(view, prefix, after.as_ref(), PAGE_ROWS, EXPORT_BYTES_MAX)?;
            for (key, row) in listing.items.into_iter().filter(|(_, row)| row.lease.is_none()) {
                bytes += key.0.len() + row.value.len();
                if bytes > EXPORT_BYTES_MAX {
                    return Ok(Err(TooMuch));
                }
                found.push(declared_pair(key, row.value));
            }
            after = listing.next;
            if after.is_none() {
                return Ok(Ok(found));
            }
        }
    }
}

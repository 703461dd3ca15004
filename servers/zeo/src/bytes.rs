//! Oids and tids in messages: eight bytes, big-endian.

use bytes::Bytes;
use onward_statemachine::objects::{Oid, Tid};
use onward_zodb::Value;

pub fn oid(oid: Oid) -> Value {
    number(oid.0)
}

pub fn tid(tid: Tid) -> Value {
    number(tid.0)
}

fn number(number: u64) -> Value {
    Value::Bytes(Bytes::copy_from_slice(&number.to_be_bytes()))
}

pub fn bytes(bytes: Vec<u8>) -> Value {
    Value::Bytes(bytes.into())
}

/// Eight bytes as a number.
pub fn read(value: &Value) -> Option<u64> {
    match value {
        Value::Bytes(bytes) => Some(u64::from_be_bytes(bytes[..].try_into().ok()?)),
        // Programs that come from Python 2 may have text.
        Value::Text(text) => Some(u64::from_be_bytes(text.as_bytes().try_into().ok()?)),
        _ => None,
    }
}

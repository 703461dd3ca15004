//! Locks and elections, by etcd's convention: each contender creates the key `NAME/LEASE`, and the oldest key holds the lock.

use super::ranges::{self, KeyRange};
use super::transaction::{Condition, Operand, Operation, Put, Transaction};
use super::types::*;
use crate::core::{Fault, View};
use std::ops::ControlFlow;

/// The keys of all contenders.
pub fn keys(name: &[u8]) -> KeyRange {
    KeyRange::prefix(&[name, b"/"].concat())
}

pub fn key(name: &[u8], lease: LeaseId) -> Key {
    Key([name, format!("/{:x}", lease.0).as_bytes()].concat())
}

/// Joins the queue. A contender that is already in it keeps its position.
pub fn enqueue(name: &[u8], lease: LeaseId, value: Vec<u8>) -> Transaction {
    let key = key(name, lease);
    let put = Put {
        key: key.clone(),
        value,
        lease: Some(lease),
        ..Put::default()
    };
    let is_current = |operand| Condition {
        keys: KeyRange::One(key.clone()),
        relation: Relation::Equal,
        operand,
    };
    Transaction {
        conditions: vec![
            is_current(Operand::Value(put.value.clone())),
            is_current(Operand::Lease(lease.0.cast_signed())),
        ],
        then: Vec::new(),
        otherwise: vec![Operation::Put(put)],
    }
}

pub fn holder(view: &dyn View, name: &[u8]) -> Result<Option<(Key, Pair)>, Fault> {
    let mut oldest: Option<(Key, Pair)> = None;
    ranges::visit(view, &keys(name), None, |cursor| {
        let (key, pair) = cursor.read(view)?;
        if oldest
            .as_ref()
            .is_none_or(|(_, oldest)| pair.created < oldest.created)
        {
            oldest = Some((key, pair));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(oldest)
}

//! Checks requests as etcd does, and converts them to transactions.

use crate::errors::*;
use crate::protocol::Code;
use crate::protocol::kv::*;
use onward_statemachine::services::kv::ranges::{Bounds, KeyRange, Query, SortBy};
use onward_statemachine::services::kv::transaction::{Condition, Operand, Operation, Put, Transaction};
use onward_statemachine::services::kv::{Key, LeaseId, Relation, TXN_OPS_MAX};
use std::collections::BTreeSet;

const DESCEND: i32 = 2;

pub(crate) fn key_range(key: Vec<u8>, end: Vec<u8>) -> KeyRange {
    match end.as_slice() {
        [] => KeyRange::One(Key(key)),
        OPEN_END => KeyRange::Span {
            start: Key(key),
            end: None,
        },
        _ => KeyRange::Span {
            start: Key(key),
            end: Some(Key(end)),
        },
    }
}

pub(crate) fn lease_id(id: i64) -> Option<LeaseId> {
    (id != 0).then_some(LeaseId(id.cast_unsigned()))
}

fn keys(key: Vec<u8>, end: Vec<u8>) -> Result<KeyRange> {
    if key.is_empty() {
        return Err(EMPTY_KEY.into());
    }
    Ok(key_range(key, end))
}

fn bounds(min: i64, max: i64) -> Bounds {
    let bound = |revision: i64| (revision != 0).then(|| revision.max(0).cast_unsigned());
    Bounds {
        min: bound(min),
        max: bound(max),
    }
}

pub(super) fn range(request: RangeRequest) -> Result<Query> {
    let targets = [
        SortBy::Key,
        SortBy::Version,
        SortBy::Created,
        SortBy::Modified,
        SortBy::Value,
    ];
    Ok(Query {
        keys: keys(request.key, request.range_end)?,
        revision: request.revision.try_into().unwrap_or(0),
        limit: request.limit.try_into().ok().filter(|limit| *limit > 0),
        sort_by: *targets.get(request.sort_target as usize).ok_or(INVALID_SORT)?,
        descending: request.sort_order == DESCEND,
        keys_only: request.keys_only,
        count_only: request.count_only,
        created: bounds(request.min_create_revision, request.max_create_revision),
        modified: bounds(request.min_mod_revision, request.max_mod_revision),
    })
}

pub(super) fn put(request: PutRequest) -> Result<Operation> {
    if request.key.is_empty() {
        return Err(EMPTY_KEY.into());
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(VALUE_PROVIDED.into());
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(LEASE_PROVIDED.into());
    }
    Ok(Operation::Put(Put {
        key: Key(request.key),
        value: request.value,
        lease: lease_id(request.lease),
        keeps_value: request.ignore_value,
        keeps_lease: request.ignore_lease,
        returns_previous: request.prev_kv,
    }))
}

pub(super) fn delete(request: DeleteRangeRequest) -> Result<Operation> {
    Ok(Operation::Delete {
        keys: keys(request.key, request.range_end)?,
        returns_previous: request.prev_kv,
    })
}

fn condition(compare: Compare) -> Result<Condition> {
    let invalid = || {
        Error::new(
            Code::InvalidArgument,
            "invalid comparison: unknown result or target",
        )
    };
    let relations = [
        Relation::Equal,
        Relation::Greater,
        Relation::Less,
        Relation::NotEqual,
    ];
    let operand = match compare.target {
        0 => Operand::Version(compare.version),
        1 => Operand::Created(compare.create_revision),
        2 => Operand::Modified(compare.mod_revision),
        3 => Operand::Value(compare.value),
        4 => Operand::Lease(compare.lease),
        _ => return Err(invalid()),
    };
    Ok(Condition {
        keys: keys(compare.key, compare.range_end)?,
        relation: *relations.get(compare.result as usize).ok_or_else(invalid)?,
        operand,
    })
}

fn operation(request: RequestOp, operations_max: usize) -> Result<Operation> {
    match request {
        RequestOp {
            request_range: Some(request),
            ..
        } => range(request).map(Operation::Range),
        RequestOp {
            request_put: Some(request),
            ..
        } => put(request),
        RequestOp {
            request_delete_range: Some(request),
            ..
        } => delete(request),
        RequestOp {
            request_txn: Some(request),
            ..
        } => nested(request, operations_max).map(Operation::Nested),
        _ => Err(KEY_NOT_FOUND.into()),
    }
}

/// A nested transaction may have as many operations as the enclosing ones have left.
fn nested(request: TxnRequest, operations_max: usize) -> Result<Transaction> {
    let count = request
        .compare
        .len()
        .max(request.success.len())
        .max(request.failure.len());
    let left = operations_max.checked_sub(count).ok_or(TOO_MANY_OPS)?;
    let branch = |requests: Vec<RequestOp>| {
        requests
            .into_iter()
            .map(|request| operation(request, left))
            .collect::<Result<_>>()
    };
    Ok(Transaction {
        conditions: request
            .compare
            .into_iter()
            .map(condition)
            .collect::<Result<_>>()?,
        then: branch(request.success)?,
        otherwise: branch(request.failure)?,
    })
}

pub(super) fn transaction(request: TxnRequest) -> Result<Transaction> {
    let transaction = nested(request, TXN_OPS_MAX)?;
    Writes::of(&transaction.then)?;
    Writes::of(&transaction.otherwise)?;
    Ok(transaction)
}

/// The keys that a branch may write.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a Key>,
    deletes: Vec<&'a KeyRange>,
}

impl<'a> Writes<'a> {
    /// Refuses a branch that puts a key twice, or that puts and deletes it. The order of the checks is etcd's.
    fn of(operations: &'a [Operation]) -> Result<Self> {
        let mut writes = Writes::default();
        for operation in operations {
            // etcd's check ignores ranges without an end.
            if let Operation::Delete { keys, .. } = operation
                && !matches!(keys, KeyRange::Span { end: None, .. })
            {
                writes.deletes.push(keys);
            }
        }
        for operation in operations {
            if let Operation::Nested(nested) = operation {
                let (then, otherwise) = (Writes::of(&nested.then)?, Writes::of(&nested.otherwise)?);
                then.puts
                    .union(&otherwise.puts)
                    .try_for_each(|key| writes.put(key))?;
                writes
                    .deletes
                    .extend(then.deletes.into_iter().chain(otherwise.deletes));
            }
        }
        for operation in operations {
            if let Operation::Put(put) = operation {
                writes.put(&put.key)?;
            }
        }
        Ok(writes)
    }

    fn put(&mut self, key: &'a Key) -> Result<()> {
        if !self.puts.insert(key) || self.deletes.iter().any(|keys| keys.contains(&key.0)) {
            return Err(DUPLICATE_KEY.into());
        }
        Ok(())
    }
}

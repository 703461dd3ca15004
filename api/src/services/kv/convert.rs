//! Conversions to and from [`wire::kv`](crate::wire::kv).

use crate::convert::{Convert, ConvertFrom, TryConvertFrom, shown};
use crate::wire::kv::{
    Compare, Delete, Deleted, Event, Got, Key, Op, OpResult, Pair, Put, Relation, Txn, TxnResult,
};
use crate::wire::{Invalid, join_bytes, split_bytes};
use onward_statemachine::Revision;
use onward_statemachine::services::kv;
use serde_json::Value;

impl ConvertFrom<(kv::Key, kv::Pair)> for Pair {
    fn convert_from((key, pair): (kv::Key, kv::Pair)) -> Self {
        let (key, key_base64) = split_bytes(key.0);
        let (value, value_base64) = split_bytes(pair.value);
        Pair {
            key,
            key_base64,
            value,
            value_base64,
            created: pair.created.0,
            modified: pair.modified.0,
            version: pair.version,
        }
    }
}

/// The key and the value.
pub(crate) fn key_and_value(put: Put) -> Result<(kv::Key, Vec<u8>), Invalid> {
    let key = join_bytes("key", put.key, put.key_base64)?;
    Ok((kv::Key(key), join_bytes("value", put.value, put.value_base64)?))
}

impl TryConvertFrom<Put> for kv::Command {
    fn try_convert_from(put: Put) -> Result<Self, Invalid> {
        let expect = put.expect_revision.map(Revision);
        let (key, value) = key_and_value(put)?;
        Ok(kv::Command::Put { key, value, expect })
    }
}

impl TryConvertFrom<Delete> for kv::Command {
    fn try_convert_from(delete: Delete) -> Result<Self, Invalid> {
        Ok(kv::Command::Delete {
            keys: selection(delete.key, delete.key_base64, delete.prefix)?,
            expect: delete.expect_revision.map(Revision),
        })
    }
}

fn selection(
    key: Option<String>,
    key_base64: Option<String>,
    prefix: Option<String>,
) -> Result<kv::Selection, Invalid> {
    match prefix {
        None => Ok(kv::Selection::Key(kv::Key(join_bytes("key", key, key_base64)?))),
        Some(prefix) if key.is_none() && key_base64.is_none() => {
            Ok(kv::Selection::Prefix(prefix.into_bytes()))
        }
        Some(_) => Err(Invalid::new(
            "prefix",
            "specify either a key or a prefix, not both",
        )),
    }
}

impl ConvertFrom<Relation> for kv::Relation {
    fn convert_from(relation: Relation) -> Self {
        match relation {
            Relation::Equal => kv::Relation::Equal,
            Relation::NotEqual => kv::Relation::NotEqual,
            Relation::Greater => kv::Relation::Greater,
            Relation::Less => kv::Relation::Less,
        }
    }
}

impl TryConvertFrom<Compare> for kv::Compare {
    fn try_convert_from(compare: Compare) -> Result<Self, Invalid> {
        let value = match (compare.value, compare.value_base64) {
            (None, None) => None,
            (text, base64) => Some(kv::Target::Value(join_bytes("value", text, base64)?)),
        };
        let targets = [
            compare
                .modified
                .map(|revision| kv::Target::Modified(Revision(revision))),
            compare
                .created
                .map(|revision| kv::Target::Created(Revision(revision))),
            compare.version.map(kv::Target::Version),
            value,
        ];
        let mut given = targets.into_iter().flatten();
        let (Some(target), None) = (given.next(), given.next()) else {
            let rule = "each condition requires exactly one of `modified`, `created`, `version`, `value` or \
                 `value_base64`";
            return Err(Invalid::new("compare", rule));
        };
        Ok(kv::Compare {
            key: kv::Key(join_bytes("key", compare.key, compare.key_base64)?),
            target,
            relation: compare.is.convert(),
        })
    }
}

impl ConvertFrom<kv::Key> for Key {
    fn convert_from(key: kv::Key) -> Self {
        let (key, key_base64) = split_bytes(key.0);
        Key { key, key_base64 }
    }
}

impl TryConvertFrom<Op> for kv::Op {
    fn try_convert_from(op: Op) -> Result<Self, Invalid> {
        let unconditional = |expect: Option<u64>| match expect {
            None => Ok(()),
            Some(_) => Err(Invalid::new(
                "expect_revision",
                "not supported in a transaction; use `compare` instead",
            )),
        };
        Ok(match op {
            Op::Get(Key { key, key_base64 }) => kv::Op::Get(kv::Key(join_bytes("key", key, key_base64)?)),
            Op::Put(put) => {
                unconditional(put.expect_revision)?;
                kv::Op::Put {
                    key: kv::Key(join_bytes("key", put.key, put.key_base64)?),
                    value: join_bytes("value", put.value, put.value_base64)?,
                }
            }
            Op::Delete(delete) => {
                unconditional(delete.expect_revision)?;
                kv::Op::Delete(selection(delete.key, delete.key_base64, delete.prefix)?)
            }
        })
    }
}

impl TryConvertFrom<Txn> for kv::Command {
    fn try_convert_from(txn: Txn) -> Result<Self, Invalid> {
        let ops = |ops: Vec<Op>| {
            ops.into_iter()
                .map(kv::Op::try_convert_from)
                .collect::<Result<_, _>>()
        };
        Ok(kv::Command::Txn {
            compares: txn
                .compare
                .into_iter()
                .map(kv::Compare::try_convert_from)
                .collect::<Result<_, _>>()?,
            then: ops(txn.then)?,
            otherwise: ops(txn.otherwise)?,
        })
    }
}

impl ConvertFrom<kv::Pair> for Got {
    fn convert_from(pair: kv::Pair) -> Self {
        let (value, value_base64) = split_bytes(pair.value);
        Got {
            value,
            value_base64,
            created: pair.created.0,
            modified: pair.modified.0,
            version: pair.version,
        }
    }
}

impl ConvertFrom<kv::OpResult> for OpResult {
    fn convert_from(result: kv::OpResult) -> Self {
        match result {
            kv::OpResult::Got(pair) => OpResult::Got(pair.map(Got::convert_from)),
            kv::OpResult::Put => OpResult::Put,
            kv::OpResult::Deleted(count) => OpResult::Deleted(count),
        }
    }
}

impl ConvertFrom<kv::Event> for Event {
    fn convert_from(event: kv::Event) -> Self {
        match event {
            kv::Event::Put { key, value } | kv::Event::PutLeased { key, value, .. } => {
                let (key, key_base64) = split_bytes(key.0);
                let (value, value_base64) = split_bytes(value);
                Event::Put {
                    key,
                    key_base64,
                    value,
                    value_base64,
                }
            }
            kv::Event::Deleted { key } => {
                let (key, key_base64) = split_bytes(key.0);
                Event::Deleted { key, key_base64 }
            }
            kv::Event::RetentionShortened { .. }
            | kv::Event::RetentionRestored { .. }
            | kv::Event::Unlogged(_) => {
                unreachable!("retention events are shown as system events, and the others are not logged")
            }
        }
    }
}

/// A command's reply, as its own route would return it.
pub(crate) fn reply(reply: kv::Reply) -> Value {
    match reply {
        kv::Reply::Deleted { count } => shown(&Deleted { deleted: count }),
        kv::Reply::Txn { succeeded, results } => shown(&TxnResult {
            succeeded,
            results: results.into_iter().map(OpResult::convert_from).collect(),
        }),
        kv::Reply::Transacted(response) => match response.results.as_slice() {
            [(_, kv::transaction::OperationResult::Delete { count, .. })] => {
                shown(&Deleted { deleted: *count })
            }
            _ => Value::Null,
        },
        kv::Reply::LeaseGranted(_) | kv::Reply::LeasesRenewed(_) => Value::Null,
    }
}

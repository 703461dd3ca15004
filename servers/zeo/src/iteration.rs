//! Iterators over the transactions of a storage, which clients advance step by step.

use crate::bytes::{bytes, tid as tid_value};
use crate::exception::PythonException;
use crate::history::{extension, status};
use onward_node::Reader;
use onward_statemachine::Order;
use onward_statemachine::objects::{self, Oid, RecordData, Storage, Tid};
use onward_zodb::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub struct Iterators {
    all: BTreeMap<i64, Walk>,
    next: i64,
}

enum Walk {
    Transactions {
        /// The tid last returned, or the one before the first.
        after: Option<Tid>,
        stop: Tid,
    },
    Records {
        tid: Tid,
        oids: std::vec::IntoIter<Oid>,
    },
}

/// An object with its serial and data, and the transaction whose revision it repeats.
pub type WrittenRecord = (Oid, Tid, Option<RecordData>, Option<Tid>);

fn gone() -> PythonException {
    PythonException::key_error("the requested storage iterator does not exist or has already reached its end")
}

impl Iterators {
    fn add(&mut self, walk: Walk) -> Value {
        let id = self.next;
        self.next += 1;
        self.all.insert(id, walk);
        Value::Int(id)
    }

    /// Starts an iterator over the transactions from `start` to `stop`, inclusive.
    pub fn start(&mut self, start: Option<Tid>, stop: Tid) -> Value {
        let after = start.and_then(|start| start.0.checked_sub(1)).map(Tid);
        self.add(Walk::Transactions { after, stop })
    }

    pub fn next(
        &mut self,
        reader: &Arc<dyn Reader>,
        storage: Storage,
        id: Option<i64>,
    ) -> Result<Value, PythonException> {
        let id = id.ok_or_else(gone)?;
        let Some(Walk::Transactions { after, stop }) = self.all.get_mut(&id) else {
            return Err(gone());
        };
        let next = reader.read(|view| {
            let mut page = objects::transactions(view, storage, *after, Order::Ascending, 1)?;
            let Some((tid, transaction)) = page.items.pop() else {
                return Ok(None);
            };
            Ok(Some((tid, transaction, status(view, storage, tid)?)))
        });
        let Some((tid, transaction, status)) = next.filter(|(tid, ..)| *tid <= *stop) else {
            self.all.remove(&id);
            return Ok(Value::None);
        };
        *after = Some(tid);
        let metadata = transaction.metadata;
        Ok(Value::Tuple(vec![
            tid_value(tid),
            Value::Text(status.to_owned()),
            bytes(metadata.user),
            bytes(metadata.description),
            Value::Dict(extension(&metadata.extension)),
        ]))
    }

    /// Starts an iterator over the records of the transaction last returned.
    pub fn records(
        &mut self,
        reader: &Arc<dyn Reader>,
        storage: Storage,
        id: Option<i64>,
        tid: Tid,
    ) -> Result<Value, PythonException> {
        match id.and_then(|id| self.all.get(&id)) {
            Some(Walk::Transactions { after, .. }) if *after == Some(tid) => {}
            Some(_) => {
                return Err(PythonException::storage_error(format!(
                    "Out-of-order request for record iterator for transaction {tid}"
                )));
            }
            None => return Err(gone()),
        }
        let writes = reader.read(|view| objects::written(view, storage, tid));
        let oids = writes.unwrap_or_default().into_iter();
        Ok(self.add(Walk::Records { tid, oids }))
    }

    pub fn next_record(
        &mut self,
        reader: &Arc<dyn Reader>,
        storage: Storage,
        id: Option<i64>,
    ) -> Result<Option<WrittenRecord>, PythonException> {
        let id = id.ok_or_else(gone)?;
        let Some(Walk::Records { tid, oids }) = self.all.get_mut(&id) else {
            return Err(gone());
        };
        let Some(next) = oids.next() else {
            self.all.remove(&id);
            return Ok(None);
        };
        let tid = *tid;
        let (data, same) = reader.read(|view| {
            let same = objects::holds(view, storage, next, tid)?.and_then(|holds| holds.same());
            Ok((objects::load_serial(view, storage, next, tid)?, same))
        });
        Ok(Some((next, tid, data, same)))
    }

    pub fn forget(&mut self, ids: Value) {
        if let Value::List(ids) | Value::Tuple(ids) = ids {
            for id in ids {
                if let Value::Int(id) = id {
                    self.all.remove(&id);
                }
            }
        }
    }
}

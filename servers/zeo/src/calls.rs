//! The methods that clients call, by name (`ZEO.StorageServer`).

use crate::arguments::Arguments;
use crate::blobs::Incoming;
use crate::bytes::{oid as oid_value, tid as tid_value};
use crate::exception::PythonException;
use crate::session::{Answer, BlobOf, Call, Session};
use crate::storages::{OpenStorage, count};
use crate::transaction::Transaction;
use crate::{history, log, packing};
use onward_statemachine::files::Digest;
use onward_statemachine::objects::{self, Metadata, Oid, Op, Payload, Restored, Tid};
use onward_statemachine::recovery;
use onward_zodb::{Value, pickle, records};
use std::sync::Arc;

/// The most oids that a client gets at a time, as ZEO has it.
const OIDS_MAX: i64 = 100;
/// The most objects that a client is told to drop from its cache; it drops all of it where there are more.
const STALE_MAX: usize = 1_000_000;
const NOT_SHARED: &str = "shared blob directories are not supported: set `shared-blob-dir off` (`shared-blob = off` in a \
     buildout) and point `blob-dir` to an empty directory for the client's cache";
const NOT_COPIED: &str = "the ZEO client does not copy blob files, so they would be lost: copy the database to a FileStorage \
     with a `blob_dir`, then run `onward object import Data.fs --blobs DIR`";

impl Session {
    pub fn answer(&mut self, call: Call) -> Answer {
        let Call {
            id,
            method,
            mut arguments,
            ..
        } = call;
        let mut arguments = Arguments::new(&method, &mut arguments);
        let Some(storage) = self.storage.clone() else {
            // No other call gets here.
            let (name, read_only) = (arguments.text()?, arguments.flag());
            return self.register(id, name, read_only);
        };
        let done = match method.as_str() {
            "loadBefore" => {
                count(&storage.counts.loads);
                return self.load_before(id, &storage, (arguments.oid()?, arguments.tid()?), None);
            }
            "loadSerial" => return self.load_serial(id, &storage, arguments.oid()?, arguments.tid()?),
            "getTid" => self.serial_of(&storage, arguments.oid()?)?,
            "storea" => {
                let (oid, read) = (arguments.oid()?, arguments.optional_tid()?);
                let data = arguments.bytes()?;
                count(&storage.counts.stores);
                let open = self.open(&arguments.next())?;
                let data = open.take(&data);
                open.add(Op::Store {
                    oid,
                    read: read.unwrap_or(Tid::NONE),
                    data,
                });
                self.store_part(self.transactions_of(&storage));
                Value::None
            }
            "storeBlobStart" => {
                self.incoming = Some(Incoming::begin(Arc::clone(&self.server.files)));
                Value::None
            }
            "storeBlobChunk" => {
                let piece = arguments.bytes()?;
                self.take_piece(piece)?;
                Value::None
            }
            "storeBlobEnd" => {
                let (oid, read) = (arguments.oid()?, arguments.optional_tid()?.unwrap_or(Tid::NONE));
                let data = arguments.bytes()?;
                self.open(&arguments.next())?;
                self.end_blob(BlobOf { oid, read, data })?;
                Value::None
            }
            "storeBlobShared" => {
                // Oid, serial, data and the name of the file.
                (0..4).for_each(|_| drop(arguments.next()));
                self.open(&arguments.next())?
                    .fail(PythonException::storage_error(NOT_SHARED));
                Value::None
            }
            "sendBlob" => {
                let (oid, tid) = (arguments.oid()?, arguments.tid()?);
                let number = storage.feed.storage;
                match self.read_state(|view| objects::blob(view, number, oid, tid).map(Ok))? {
                    Some(blob) => self.send_blob(id, oid, tid, blob),
                    None => return Err(PythonException::no_object(oid)),
                }
                return Ok(None);
            }
            "deleteObject" => {
                let (oid, read) = (arguments.oid()?, arguments.tid()?);
                self.open(&arguments.next())?.add(Op::Delete { oid, read });
                Value::None
            }
            "checkCurrentSerialInTransaction" => {
                let (oid, read) = (arguments.oid()?, arguments.tid()?);
                self.open(&arguments.next())?.add(Op::Check { oid, read });
                Value::None
            }
            "restorea" => {
                let (oid, _serial) = (arguments.oid()?, arguments.tid()?);
                let (data, same) = (arguments.optional_bytes()?, arguments.optional_tid()?);
                let same = same.filter(|same| self.is_same(&storage, oid, *same, data.as_deref()));
                let open = self.open(&arguments.next())?;
                if data
                    .as_deref()
                    .is_some_and(|data| records::class_name(data).is_ok_and(|class| class == records::BLOB))
                {
                    open.fail(PythonException::storage_error(NOT_COPIED));
                }
                let content = match (same, data) {
                    (Some(same), _) => Restored::Same(same),
                    (None, Some(data)) => Restored::Data(open.take(&data)),
                    (None, None) => Restored::Deleted,
                };
                open.add(Op::Restore { oid, content });
                self.store_part(self.transactions_of(&storage));
                Value::None
            }
            "undoa" => {
                let tid = history::undo_id(&arguments.bytes()?)?;
                self.open(&arguments.next())?.add(Op::Undo { tid });
                Value::None
            }
            "tpc_begin" => {
                self.begin(&mut arguments)?;
                Value::None
            }
            "vote" => {
                self.open(&arguments.next())?;
                let transactions = self.transactions_of(&storage);
                return self.vote(id, transactions);
            }
            "tpc_finish" => {
                let began = match self.open(&arguments.next())? {
                    Transaction {
                        began: Some(began),
                        is_ready: true,
                        ..
                    } => *began,
                    _ => {
                        return Err(PythonException::transaction_error(
                            "cannot finish the transaction: `tpc_finish` was called before a successful \
                             `tpc_vote`",
                        ));
                    }
                };
                self.finish(id, self.transactions_of(&storage), began);
                return Ok(None);
            }
            "tpc_abort" => {
                let asked = arguments.next();
                if self.transaction.as_ref().is_some_and(|open| open.id == asked) {
                    count(&storage.counts.aborts);
                    self.give_up();
                }
                Value::None
            }
            "pack" => {
                let (time, waits) = (arguments.number()?, arguments.optional_flag().unwrap_or(true));
                let (context, actor) = (self.server.context.clone(), self.actor.clone());
                let packed = packing::pack(context, actor, storage.feed.storage, packing::until(time));
                if !waits {
                    tokio::spawn(packed);
                    return Ok(Some(Value::None));
                }
                self.later(id, async move {
                    let packed = packed.await;
                    packed.map_err(|error| PythonException::storage_error(error.to_string()))?;
                    Ok(Value::None)
                });
                return Ok(None);
            }
            "new_oids" => {
                if self.read_only {
                    return Err(PythonException::read_only());
                }
                let wanted = arguments.integer().unwrap_or(OIDS_MAX).clamp(1, OIDS_MAX) as usize;
                let (context, actor) = (self.server.context.clone(), self.actor.clone());
                self.next(id, async move {
                    let oids = storage.new_oids(&context, &actor, wanted).await;
                    let oids = oids.map_err(|error| PythonException::storage_error(error.to_string()))?;
                    Ok(Value::List(oids.into_iter().map(oid_value).collect()))
                });
                return Ok(None);
            }
            "lastTransaction" => tid_value(storage.last()),
            "ping" => {
                let server = Arc::clone(&self.server);
                self.next(id, async move {
                    // A commit that was acknowledged to others must be announced here before the answer.
                    let fresh = server.catch_up().await;
                    fresh.map_err(|error| PythonException::storage_error(error.to_string()))?;
                    Ok(Value::None)
                });
                return Ok(None);
            }
            "getInvalidations" => self.stale_after(&storage, arguments.tid()?),
            "get_info" => self.server.info(&storage),
            "server_status" => self.server.status(&storage),
            "set_client_label" => {
                let label = arguments.text()?;
                if let Some(number) = self.number {
                    self.server.connected.label(number, label);
                }
                Value::None
            }
            "history" => {
                let (oid, size) = (arguments.oid()?, arguments.integer().unwrap_or(1));
                self.read_state(|view| history::of_object(view, &storage, oid, size.max(0) as usize))?
            }
            "undoLog" | "undoInfo" => {
                let (first, last) = (
                    arguments.integer().unwrap_or(0),
                    arguments.integer().unwrap_or(-20),
                );
                let wanted = match arguments.next() {
                    Value::Dict(wanted) => wanted,
                    _ => Vec::new(),
                };
                self.read_state(|view| history::undo_log(view, &storage, (first, last), &wanted))?
            }
            "record_iternext" => {
                let from = arguments.optional_tid()?.map_or(Oid(0), |number| Oid(number.0));
                let (oid, tid, data, next) =
                    self.read_state(|view| history::next_record(view, &storage, from))?;
                let next = next.map_or(Value::None, oid_value);
                return self.with_data(id, data, move |data| {
                    Value::Tuple(vec![oid_value(oid), tid_value(tid), data, next])
                });
            }
            "iterator_start" => {
                let (start, stop) = (arguments.optional_tid()?, arguments.optional_tid()?);
                self.iterators
                    .start(start, stop.unwrap_or(Tid::MAX).min(storage.last()))
            }
            "iterator_next" => {
                let iterator = arguments.integer();
                let reader = self.server.context.reader.clone();
                self.iterators.next(&reader, storage.feed.storage, iterator)?
            }
            "iterator_record_start" => {
                let (iterator, tid) = (arguments.integer(), arguments.tid()?);
                let reader = self.server.context.reader.clone();
                self.iterators
                    .records(&reader, storage.feed.storage, iterator, tid)?
            }
            "iterator_record_next" => {
                let iterator = arguments.integer();
                let reader = self.server.context.reader.clone();
                let Some((oid, tid, data, same)) =
                    self.iterators
                        .next_record(&reader, storage.feed.storage, iterator)?
                else {
                    return Ok(Some(Value::None));
                };
                let same = same.map_or(Value::None, tid_value);
                return self.with_data(id, data, move |data| {
                    Value::Tuple(vec![oid_value(oid), tid_value(tid), data, same])
                });
            }
            "iterator_gc" => {
                self.iterators.forget(arguments.next());
                Value::None
            }
            "register" => return Err(PythonException::value_error("duplicate register() call")),
            _ => {
                return Err(PythonException::value_error(format!("unknown method `{method}`")));
            }
        };
        Ok(Some(done))
    }

    fn register(&mut self, id: Value, name: String, read_only: bool) -> Answer {
        if self.read_only && !read_only {
            return Err(PythonException::read_only());
        }
        self.read_only |= read_only;
        let (server, actor) = (Arc::clone(&self.server), self.actor.clone());
        self.open_storage(id, async move {
            // A client that was elsewhere before may know more than this node has applied.
            let fresh = server.catch_up().await;
            fresh.map_err(|error| PythonException::storage_error(error.to_string()))?;
            let create = server.config.get().create && !*server.is_observer.get();
            let storage = server.storages.open(&server.context, &actor, &name, create);
            match storage.await {
                Ok(Some(storage)) => Ok(storage),
                Ok(None) => Err(PythonException::value_error(format!("unknown storage: {name}"))),
                Err(log::CommitError::Refused(refusal)) => Err((&refusal).into()),
                Err(error) => Err(PythonException::storage_error(error.to_string())),
            }
        });
        Ok(None)
    }

    fn begin(&mut self, arguments: &mut Arguments<'_>) -> Result<(), PythonException> {
        if self.read_only {
            return Err(PythonException::read_only());
        }
        let id = arguments.next();
        match &self.transaction {
            Some(open) if open.id == id => return Ok(()),
            Some(_) => {
                return Err(PythonException::transaction_error(
                    "this client already has a transaction in progress",
                ));
            }
            None => {}
        }
        let (user, description) = (arguments.words()?, arguments.words()?);
        let extension = match arguments.next() {
            Value::Dict(pairs) if pairs.is_empty() => Vec::new(),
            Value::None => Vec::new(),
            extension => pickle::dumps(&extension),
        };
        let tid = arguments.optional_tid()?;
        let metadata = Metadata {
            user,
            description,
            extension,
        };
        self.transaction = Some(Transaction::new(id, metadata, tid));
        Ok(())
    }

    /// The transaction that the client means.
    fn open(&mut self, id: &Value) -> Result<&mut Transaction, PythonException> {
        if self.read_only {
            return Err(PythonException::read_only());
        }
        let open = self.transaction.as_mut().filter(|open| open.id == *id);
        open.ok_or_else(|| {
            PythonException::transaction_error("the transaction that the client specified is not in progress")
        })
    }

    fn read_state<T>(
        &self,
        read: impl FnOnce(
            &dyn onward_statemachine::View,
        ) -> Result<Result<T, PythonException>, onward_statemachine::Fault>,
    ) -> Result<T, PythonException> {
        self.server.context.reader.read(read)
    }

    fn serial_of(&self, storage: &OpenStorage, oid: Oid) -> Result<Value, PythonException> {
        let storage = storage.feed.storage;
        let current = self.read_state(|view| objects::current(view, storage, oid).map(Ok))?;
        // As in FileStorage, a deletion counts that was restored by undoing.
        let gone = Payload::Nothing { same: None };
        let exists = current.filter(|(serial, record)| record.holds(*serial) != gone);
        exists
            .map(|(serial, _)| tid_value(serial))
            .ok_or_else(|| PythonException::no_object(oid))
    }

    /// Whether transaction `tid` left the object with these data, so that they need not be stored again.
    fn is_same(&self, storage: &OpenStorage, oid: Oid, tid: Tid, data: Option<&[u8]>) -> bool {
        let storage = storage.feed.storage;
        self.server.context.reader.read(|view| {
            let Some(record) = objects::record(view, storage, oid, tid)? else {
                return Ok(false);
            };
            match (record.holds(tid), data) {
                (Payload::Nothing { .. }, None) => Ok(true),
                (Payload::Bytes { place, size, .. }, Some(data)) if size == data.len() as u64 => {
                    Ok(objects::data(view, storage, oid, place)?.digest() == Digest::of(data))
                }
                _ => Ok(false),
            }
        })
    }

    /// The cache invalidations for a client that saw everything up to `tid`; none can be given if that is too long ago.
    fn stale_after(&self, storage: &OpenStorage, tid: Tid) -> Value {
        // The cache may hold transactions that were lost in a restore or a forced activation of the standby site.
        let is_lost = self.server.context.reader.read(|view| {
            Ok(objects::transaction(view, storage.feed.storage, tid)?.is_none()
                && !recovery::skips(view)?.is_empty())
        });
        if is_lost {
            return Value::None;
        }
        let most = self
            .server
            .config
            .get()
            .invalidation_queue_size
            .unwrap_or(usize::MAX);
        let (mut seen, mut transactions) = (tid, 0);
        let mut oids = std::collections::BTreeSet::new();
        loop {
            let news = storage.after(seen, 1000);
            let Some((last, _)) = news.last() else {
                break;
            };
            seen = *last;
            transactions += news.len();
            oids.extend(news.iter().flat_map(|(_, oids)| oids.iter().copied()));
            if transactions >= most || oids.len() > STALE_MAX {
                return Value::None;
            }
        }
        let oids = oids.into_iter().map(oid_value).collect();
        Value::Tuple(vec![tid_value(seen), Value::List(oids)])
    }
}

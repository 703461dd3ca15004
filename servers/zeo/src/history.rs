//! Object history and the undo log, as `ZODB.FileStorage` reports them.

use crate::bytes::{bytes, tid as tid_value};
use crate::exception::PythonException;
use crate::storages::OpenStorage;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onward_statemachine::objects::{self, Metadata, Oid, Payload, RecordData, Storage, Tid};
use onward_statemachine::{Fault, Order, View, every};
use onward_zodb::{Value, pickle};

type Pairs = Vec<(Value, Value)>;

/// The overhead of a transaction and of a record in a `Data.fs`, in bytes.
const TRANSACTION_BYTES: u64 = 23;
const RECORD_BYTES: u64 = 42;
const POINTER_BYTES: u64 = 8;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

/// The extension dictionary of a transaction; empty if it is not one that can be read without running code.
pub fn extension(bytes: &[u8]) -> Pairs {
    match pickle::loads(bytes) {
        Ok(Value::Dict(pairs)) => pairs,
        _ => Vec::new(),
    }
}

/// Whether a transaction is packed, by the letter that `Data.fs` has for it.
pub fn status(view: &dyn View, storage: Storage, tid: Tid) -> Result<&'static str, Fault> {
    let about = objects::about(view, storage)?;
    Ok(match about.is_some_and(|about| tid <= about.packed) {
        true => "p",
        false => " ",
    })
}

/// Seconds since 1970, as Python counts them.
fn time(tid: Tid) -> Value {
    // ZODB counts from 1900, and rounds there.
    const FROM_1900: u64 = 2_208_988_800;
    let minute = Tid(tid.0 >> 32 << 32).time().0 / 1000;
    let second = (tid.0 as u32) as f64 * (60.0 / 4_294_967_296.0);
    Value::Float((minute + FROM_1900) as f64 + second - FROM_1900 as f64)
}

/// The description of a transaction; its extension overrides the other fields.
fn described(tid: Tid, metadata: Metadata, mut fields: Pairs) -> Value {
    fields.extend([
        (text("time"), time(tid)),
        (text("user_name"), bytes(metadata.user)),
        (text("description"), bytes(metadata.description)),
    ]);
    fields_over(&mut fields, extension(&metadata.extension));
    Value::Dict(fields)
}

fn fields_over(fields: &mut Pairs, others: Pairs) {
    for (name, value) in others {
        match fields.iter_mut().find(|(other, _)| *other == name) {
            Some(field) => field.1 = value,
            None => fields.push((name, value)),
        }
    }
}

/// The size of a record's data in a `Data.fs`: none where it points to another.
fn size(view: &dyn View, storage: Storage, oid: Oid, tid: Tid) -> Result<u64, Fault> {
    Ok(match objects::holds(view, storage, oid, tid)? {
        Some(Payload::Bytes { size, same: None, .. }) => size,
        _ => 0,
    })
}

/// The newest revisions of an object, at most `limit`.
pub fn of_object(
    view: &dyn View,
    storage: &OpenStorage,
    oid: Oid,
    limit: usize,
) -> Result<Result<Value, PythonException>, Fault> {
    let storage = storage.feed.storage;
    if objects::current(view, storage, oid)?.is_none() {
        return Ok(Err(PythonException::no_object(oid)));
    }
    let page = objects::history(view, storage, oid, None, limit.min(10_000))?;
    let entry = |row: objects::History| {
        let size = size(view, storage, oid, row.tid)?;
        let mut fields = extension(&row.transaction.metadata.extension);
        let own = [
            (text("time"), time(row.tid)),
            (text("user_name"), bytes(row.transaction.metadata.user)),
            (text("description"), bytes(row.transaction.metadata.description)),
            (text("tid"), tid_value(row.tid)),
            (text("size"), Value::Int(size as i64)),
        ];
        fields_over(&mut fields, own.into());
        Ok(Value::Dict(fields))
    };
    let entries: Result<_, Fault> = page.items.into_iter().map(entry).collect();
    Ok(Ok(Value::List(entries?)))
}

/// The id by which clients name a transaction to undo.
fn undo_name(tid: Tid) -> Value {
    bytes(STANDARD.encode(tid.0.to_be_bytes()).into_bytes())
}

pub fn undo_id(name: &[u8]) -> Result<Tid, PythonException> {
    let decoded = STANDARD.decode(name.trim_ascii()).ok();
    let tid = decoded.and_then(|bytes| <[u8; 8]>::try_from(bytes).ok());
    tid.map(|bytes| Tid(u64::from_be_bytes(bytes))).ok_or_else(|| {
        PythonException::value_error("invalid undo transaction ID: expected 8 bytes in base64")
    })
}

/// Transactions that can be undone, newest first: from the place `first` to `last`, or as many as `-last`. Only those count that
/// have all fields of `wanted`.
pub fn undo_log(
    view: &dyn View,
    storage: &OpenStorage,
    (first, last): (i64, i64),
    wanted: &Pairs,
) -> Result<Result<Value, PythonException>, Fault> {
    let storage = storage.feed.storage;
    let first = first.max(0);
    let last = if last < 0 { first - last } else { last };
    let packed = objects::about(view, storage)?.map_or(Tid::NONE, |about| about.packed);
    let page =
        |from: Option<&Tid>| objects::transactions(view, storage, from.copied(), Order::Descending, 100);
    let (mut found, mut place) = (Vec::new(), 0);
    for transaction in every(page) {
        let (tid, transaction) = transaction?;
        if place >= last || tid <= packed {
            break;
        }
        let metadata = &transaction.metadata;
        let own = [&metadata.user, &metadata.description, &metadata.extension];
        let mut length = TRANSACTION_BYTES + own.map(|part| part.len() as u64).iter().sum::<u64>();
        for oid in objects::written(view, storage, tid)?.unwrap_or_default() {
            // The record has a pointer instead of data.
            let data = Some(size(view, storage, oid, tid)?).filter(|size| *size > 0);
            length += RECORD_BYTES + data.unwrap_or(POINTER_BYTES);
        }
        let fields = vec![
            (text("id"), undo_name(tid)),
            (text("size"), Value::Int(length as i64)),
        ];
        let entry = described(tid, transaction.metadata, fields);
        let Value::Dict(fields) = &entry else {
            continue;
        };
        if wanted.iter().all(|field| fields.contains(field)) {
            if place >= first {
                found.push(entry);
            }
            place += 1;
        }
    }
    Ok(Ok(Value::List(found)))
}

/// An object with its serial and data, and the next oid.
pub type CurrentRecord = (Oid, Tid, Option<RecordData>, Option<Oid>);

/// The first object from `from` on.
pub fn next_record(
    view: &dyn View,
    storage: &OpenStorage,
    from: Oid,
) -> Result<Result<CurrentRecord, PythonException>, Fault> {
    let storage = storage.feed.storage;
    let after = from.0.checked_sub(1).map(Oid);
    let objects = every(|page: Option<&Oid>| objects::objects(view, storage, page.copied().or(after), 2));
    let mut objects = objects.take(2).collect::<Result<Vec<_>, Fault>>()?.into_iter();
    let Some((oid, tid, _)) = objects.next() else {
        return Ok(Err(PythonException::value_error(
            "there are no more objects in the ZODB storage",
        )));
    };
    let data = objects::load_serial(view, storage, oid, tid)?;
    Ok(Ok((oid, tid, data, objects.next().map(|(next, ..)| next))))
}

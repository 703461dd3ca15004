//! `/v1/objects`: object transactions and snapshot reads.

use super::convert::{self, wire_object};
use crate::convert::{Convert, ConvertFrom};
use crate::server::access::Kind;
use crate::server::answer::{Answer, Done, page, raw};
use crate::server::app::App;
use crate::server::cursor::{CursorKey, List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Page, Read, query};
use crate::server::problem::{NOT_FOUND, PATH_INVALID, Problem, QUERY_INVALID, REVISION_COMPACTED};
use crate::server::request::{Call, Fresh, Json, LargeJson, Params, Path, wants_bytes};
use crate::wire::objects::{
    Allocate, Allocated, Commit, Committed, Entry, Head, History, Object, Transaction, TransactionDetail,
};
use http::{HeaderMap, HeaderValue};
use onward_statemachine::objects::{
    self, DataLocation, Load, Oid, ParseIdError, Payload, RecordData, Storage, Tid,
};
use onward_statemachine::{Command as AnyCommand, Order, Reply};
use std::borrow::Cow;

const FIRST: Storage = Storage::FIRST;
const OBJECTS: Cursors = Cursors("objects");
const HISTORY: Cursors = Cursors("revisions of an object");
const TRANSACTIONS: Cursors = Cursors("object transactions");

endpoints! {
    tag "objects", and super::storages::routes;

    /// List objects
    OBJECT_LIST => list,
        Some(Read, Object), query<List>, list<Entry>;

    /// Get the head of the object database
    OBJECT_HEAD => head,
        Some(Read, Object), query<Read>, answer<Head>;

    /// Allocate unused object IDs
    OBJECT_ALLOCATE => allocate,
        Some(Write, Object), writes, body<Allocate>, answer<Allocated>;

    /// List transactions, newest first
    OBJECT_TRANSACTIONS => transactions,
        All(Read, Object), query<Transactions>, list<Transaction>;

    /// Commit a transaction (returns 409 if an object that it read has changed)
    OBJECT_COMMIT => commit,
        Some(Write, Object), writes, body<Commit>, answer<Committed>;

    /// Get a transaction and its writes
    OBJECT_TRANSACTION => transaction,
        All(Read, Object), query<Read>, answer<TransactionDetail>;

    /// Get an object from a snapshot (as raw bytes with `Accept: application/octet-stream`)
    OBJECT_GET => get,
        Named(Read, Object), query<At>, answer<Object>, answer_bytes;

    /// List the revisions of an object, newest first
    OBJECT_HISTORY => history,
        Named(Read, Object), query<List>, list<History>;
}

query! {
    /// Which revision of an object.
    At {
        /// Read the object as of this transaction ID. Defaults to the latest transaction.
        tid: Option<String>,
        /// Read the object as it was just before this transaction ID.
        before: Option<String>,
        /// Read the version written by this transaction.
        serial: Option<String>,
        fresh: Fresh,
    }
}
query! {
    Transactions {
        /// Sort oldest first.
        ascending: Option<bool>,
        fresh: Fresh,
        page: Page,
    }
}

fn oid(text: &str) -> Result<Oid, Problem> {
    text.parse()
        .map_err(|error: ParseIdError| PATH_INVALID.because(error.to_string()))
}

fn tid(name: &str, text: Option<&str>) -> Result<Option<Tid>, Problem> {
    let parsed = text.map(str::parse).transpose();
    parsed.map_err(|error: ParseIdError| QUERY_INVALID.because(format!("query parameter `{name}`: {error}")))
}

async fn head(app: App, Params(read): Params<Read>) -> Answer {
    app.read(read.fresh, |view| objects::head(view, FIRST))
        .await?
        .map(Head::convert_from)
        .answer()
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = OBJECTS.number(which.cursor.as_deref())?.map(Oid);
    let listing = app
        .read(fresh, |view| {
            let read = |after: Option<&Oid>| objects::objects(view, FIRST, after.copied(), which.limit);
            visible(view, Kind::Object, after, read, |(oid, ..)| *oid)
        })
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|oid| OBJECTS.cursor(&oid.0.to_be_bytes()));
            page(listing.items, next, Entry::convert_from)
        })
        .answer()
}

impl CursorKey for Oid {
    fn name(&self) -> Cow<'_, [u8]> {
        self.to_string().into_bytes().into()
    }
}

/// The result of a lookup, before it becomes an answer.
enum ObjectLookup {
    No(String),
    /// A past state may have only the location of the data.
    Yes(Tid, Option<Tid>, Result<RecordData, DataLocation>),
}

async fn get(app: App, Path(text): Path<String>, Params(which): Params<At>, headers: HeaderMap) -> Answer {
    let oid = oid(&text)?;
    let at = tid("tid", which.tid.as_deref())?;
    let before = tid("before", which.before.as_deref())?;
    let serial = tid("serial", which.serial.as_deref())?;
    if [at, before, serial].iter().flatten().count() > 1 {
        return Err(
            QUERY_INVALID.because("query parameters `tid`, `before` and `serial` are mutually exclusive")
        );
    }
    let seen = app
        .read(which.fresh, |view| {
            let data = |place| Ok(objects::find_data(view, FIRST, oid, place)?.ok_or(place));
            if let Some(serial) = serial {
                return Ok(match objects::holds(view, FIRST, oid, serial)? {
                    Some(Payload::Bytes { place, .. }) => ObjectLookup::Yes(serial, None, data(place)?),
                    _ => ObjectLookup::No(format!("object {oid} not found in transaction {serial}")),
                });
            }
            let last = before.map(|before| Tid(before.0.saturating_sub(1))).or(at);
            let load = objects::load_with(view, FIRST, oid, last.unwrap_or(Tid::MAX), data)?;
            Ok(match load {
                Load::Found { serial, next, data } => ObjectLookup::Yes(serial, next, data),
                Load::Unknown => ObjectLookup::No(format!("object {oid} has never existed")),
                Load::NotYet => ObjectLookup::No(format!(
                    "object {oid} did not exist yet at the requested point in the storage's history"
                )),
                Load::Deleted { serial, .. } => {
                    ObjectLookup::No(format!("object {oid} was deleted by transaction {serial}"))
                }
            })
        })
        .await?;
    let (revision, age_ms) = (seen.revision, seen.age_ms);
    let (serial, next, data) = match seen.value {
        ObjectLookup::Yes(serial, next, data) => (serial, next, data),
        ObjectLookup::No(why) => return Err(NOT_FOUND.because(why).at(revision)),
    };
    let in_present = |place| {
        app.dependencies
            .reader
            .read(|view| objects::find_data(view, FIRST, oid, place))
    };
    let bytes = match data.map_or_else(in_present, Some) {
        Some(RecordData::Inline(bytes)) => bytes,
        Some(RecordData::InSegment(range)) => crate::files::store(&app)?.read_record(range).await?,
        None => {
            return Err(REVISION_COMPACTED.because(format!(
                "the data of object {oid} in transaction {serial} was removed by a pack"
            )));
        }
    };
    if wants_bytes(&headers) {
        let mut response = raw(bytes, revision, age_ms);
        let serial = HeaderValue::from_str(&serial.to_string()).expect("a tid is hexadecimal digits");
        response.headers_mut().insert("onward-serial", serial);
        return Ok(response);
    }
    crate::server::answer::ReadResult {
        value: wire_object(oid, serial, next, &bytes),
        revision,
        age_ms,
    }
    .answer()
}

async fn history(
    app: App,
    Path(text): Path<String>,
    Params(List { fresh, page: which }): Params<List>,
) -> Answer {
    let oid = oid(&text)?;
    let before = HISTORY.number(which.cursor.as_deref())?.map(Tid);
    let listing = app
        .read(fresh, |view| {
            let listing = objects::history(view, FIRST, oid, before, which.limit)?;
            let exists = objects::current(view, FIRST, oid)?.is_some();
            Ok(exists.then_some(listing))
        })
        .await?;
    let listing = listing.or_else(|| NOT_FOUND.because(format!("object {oid} has never existed")))?;
    listing
        .map(|listing| {
            let next = listing.next.map(|tid| HISTORY.cursor(&tid.0.to_be_bytes()));
            page(listing.items, next, History::convert_from)
        })
        .answer()
}

async fn transactions(app: App, Params(which): Params<Transactions>) -> Answer {
    let from = TRANSACTIONS.number(which.page.cursor.as_deref())?.map(Tid);
    let order = match which.ascending {
        Some(true) => Order::Ascending,
        Some(false) | None => Order::Descending,
    };
    let limit = which.page.limit;
    let listing = app
        .read(which.fresh, |view| {
            objects::transactions(view, FIRST, from, order, limit)
        })
        .await?;
    listing
        .map(|listing| {
            let next = listing.next.map(|tid| TRANSACTIONS.cursor(&tid.0.to_be_bytes()));
            page(listing.items, next, Transaction::convert_from)
        })
        .answer()
}

async fn transaction(app: App, Path(text): Path<String>, Params(read): Params<Read>) -> Answer {
    let tid: Tid = text
        .parse()
        .map_err(|error: ParseIdError| PATH_INVALID.because(error.to_string()))?;
    let found = app
        .read(read.fresh, |view| {
            let transaction = objects::transaction(view, FIRST, tid)?;
            Ok(transaction.zip(objects::writes(view, FIRST, tid)?))
        })
        .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("object transaction {tid} not found")))?;
    found
        .map(|(row, writes)| TransactionDetail {
            transaction: (tid, row).convert(),
            objects: writes
                .into_iter()
                .map(|(oid, record)| (oid, tid, record).convert())
                .collect(),
        })
        .answer()
}

fn answer(done: &Done) -> Answer {
    match &done.reply {
        Reply::Objects(reply) => done.answer_with(&convert::reply(reply)),
        _ => done.answer(),
    }
}

async fn commit(app: App, call: Call, LargeJson(commit): LargeJson<Commit>) -> Answer {
    let done = app
        .propose(call, AnyCommand::Objects(commit.try_convert()?))
        .await?;
    answer(&done)
}

async fn allocate(app: App, call: Call, Json(allocate): Json<Allocate>) -> Answer {
    let done = app.propose(call, AnyCommand::Objects(allocate.convert())).await?;
    answer(&done)
}

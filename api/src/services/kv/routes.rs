//! `/v1/kv`: key-value pairs.
//!
//! A key is the rest of the path, percent-decoded to bytes of any kind. `watch` and `txn` are operations of the same
//! path: to read the key `watch`, encode a letter of it (`GET /v1/kv/%77atch`), as [`crate::client`] does.

use super::{convert, history, import, leases, watch};
use crate::convert::{Convert, ConvertFrom};
use crate::server::access::Kind;
use crate::server::answer::{Answer, page, raw};
use crate::server::app::{App, LIST_BYTES_MAX};
use crate::server::cursor::{CursorKey, List, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{Page, Read, query};
use crate::server::problem::{NOT_FOUND, QUERY_INVALID};
use crate::server::request::{
    BytesOr, Call, Conditional, Fresh, LargeJson, OptionalParams, Params, wants_bytes,
};
use crate::wire::kv as wire;
use http::{HeaderMap, Uri};
use onward_statemachine::services::kv::ranges::KeyRange;
use onward_statemachine::services::kv::retention::Logged;
use onward_statemachine::services::kv::transaction::{Operation, Transaction};
use onward_statemachine::services::kv::{self, Key, LeaseId, Selection};
use onward_statemachine::{Command, Reply, View};
use percent_encoding::percent_decode_str;
use std::borrow::Cow;

const ROOT: &str = "/v1/kv/";
const PAIRS: List = List("key-value pairs");

endpoints! {
    tag "kv", and leases::routes, and history::routes, and import::routes;

    /// Get a key (as raw bytes with `Accept: application/octet-stream`)
    KV_GET => get,
        Named(Read, Kv), query<Read>, answer<wire::Pair>, answer_bytes;

    /// Set a key
    KV_PUT => put,
        Named(Write, Kv), query<PutOptions>, writes_if_match, body<wire::Value>, body_bytes, done;

    /// Delete a key if it exists
    KV_DELETE => delete,
        Named(Write, Kv), writes_if_match, answer<wire::Deleted>;

    /// List entries by key prefix or range
    KV_LIST => list,
        Some(Read, Kv), query<Keys>, list<wire::Pair>;

    /// Delete keys by prefix or range
    KV_DELETE_PREFIX => delete_prefix,
        Some(Write, Kv), query<DeleteKeys>, writes, answer<wire::Deleted>;

    /// Run an atomic transaction: compare keys, then apply one of two branches
    KV_TXN => txn,
        Some(Read, Kv), writes, body<wire::Txn>, answer<wire::TxnResult>;

    /// Get a key (as raw bytes with `Accept: application/octet-stream`)
    KV_GET_TXN => get,
        Named(Read, Kv), query<Read>, answer<wire::Pair>, answer_bytes;

    /// Set a key
    KV_PUT_TXN => put,
        Named(Write, Kv), query<PutOptions>, writes_if_match, body<wire::Value>, body_bytes, done;

    /// Delete a key if it exists
    KV_DELETE_TXN => delete,
        Named(Write, Kv), writes_if_match, answer<wire::Deleted>;

    /// Watch keys by prefix
    KV_WATCH => watch::watch,
        Some(Read, Kv), query<watch::Watch>, stream<wire::Change>;

    /// Set a key
    KV_PUT_WATCH => put,
        Named(Write, Kv), query<PutOptions>, writes_if_match, body<wire::Value>, body_bytes, done;

    /// Delete a key if it exists
    KV_DELETE_WATCH => delete,
        Named(Write, Kv), writes_if_match, answer<wire::Deleted>;
}

query! {
    Keys {
        /// Only include keys that start with this prefix.
        prefix: Option<Vec<u8>>,
        /// Only include this key and the keys after it, in byte order.
        from: Option<Vec<u8>>,
        /// Only include the keys before this key, in byte order.
        to: Option<Vec<u8>>,
        /// Skip keys that have a lease or a short retention.
        permanent: Option<bool>,
        fresh: Fresh,
        page: Page,
    }
}
query! {
    DeleteKeys {
        /// Prefix of the keys to delete. An empty prefix deletes all keys.
        prefix: Option<Vec<u8>>,
        /// Only delete this key and the keys after it, in byte order.
        from: Option<Vec<u8>>,
        /// Only delete the keys before this key, in byte order.
        to: Option<Vec<u8>>,
    }
}
query! {
    PutOptions {
        /// ID of a lease. The key is deleted when the lease ends.
        lease: Option<LeaseId>,
    }
}

fn key(uri: &Uri) -> Key {
    let path = uri.path().strip_prefix(ROOT).unwrap_or_default();
    Key(percent_decode_str(path).collect())
}

async fn get(app: App, uri: Uri, Params(read): Params<Read>, headers: HeaderMap) -> Answer {
    let key = key(&uri);
    let keys = KeyRange::One(key.clone());
    let found = history::read(&app, read.fresh, &keys, |view, at| {
        Ok(kv::page(view, &keys, at, 1, 0)?.items.pop().map(|(_, pair)| pair))
    })
    .await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("key `{key}` not found")))?;
    if wants_bytes(&headers) {
        return Ok(raw(found.value.value, found.revision, found.age_ms));
    }
    found.map(|pair| wire::Pair::convert_from((key, pair))).answer()
}

async fn put(
    app: App,
    uri: Uri,
    OptionalParams(options): OptionalParams<PutOptions>,
    Conditional { call, expect }: Conditional,
    body: BytesOr<wire::Value>,
) -> Answer {
    let value = match body {
        BytesOr::Bytes(bytes) => bytes.into(),
        BytesOr::Json(value) => value.into_bytes()?,
    };
    let key = key(&uri);
    let command = match options.lease {
        None => kv::Command::Put { key, value, expect },
        Some(lease) => kv::Command::PutLeased {
            key,
            value,
            lease,
            expect,
        },
    };
    app.propose(call, Command::Kv(command)).await?.answer()
}

async fn delete(app: App, uri: Uri, Conditional { call, expect }: Conditional) -> Answer {
    let keys = Selection::Key(key(&uri));
    run(&app, call, kv::Command::Delete { keys, expect }).await
}

async fn delete_prefix(app: App, call: Call, Params(query): Params<DeleteKeys>) -> Answer {
    if query.from.is_some() || query.to.is_some() {
        let keys = range(query.prefix, query.from, query.to);
        let delete = Transaction::of(Operation::Delete {
            keys,
            returns_previous: false,
        });
        return run(&app, call, kv::Command::Transact(delete)).await;
    }
    let prefix = query.prefix.ok_or_else(|| {
        QUERY_INVALID
            .because("missing query parameter `prefix`; to delete all keys, pass an empty `?prefix=`")
    })?;
    let keys = Selection::Prefix(prefix);
    run(&app, call, kv::Command::Delete { keys, expect: None }).await
}

fn range(prefix: Option<Vec<u8>>, from: Option<Vec<u8>>, to: Option<Vec<u8>>) -> KeyRange {
    KeyRange::prefix(&prefix.unwrap_or_default()).within(from.map(Key), to.map(Key))
}

async fn txn(app: App, call: Call, LargeJson(txn): LargeJson<wire::Txn>) -> Answer {
    run(&app, call, txn.try_convert()?).await
}

/// Proposes a command that has a reply.
async fn run(app: &App, call: Call, command: kv::Command) -> Answer {
    let done = app.propose(call, Command::Kv(command)).await?;
    match &done.reply {
        Reply::Kv(reply) => done.answer_with(&convert::reply(reply.clone())),
        _ => done.answer(),
    }
}

async fn list(app: App, Params(query): Params<Keys>) -> Answer {
    let cursor = query.page.cursor.as_deref();
    let after = cursor.map(|cursor| PAIRS.position(cursor)).transpose()?.map(Key);
    let keys = range(query.prefix, query.from, query.to);
    let read_page = |view: &dyn View, at, after: Option<&Key>| {
        let rest = keys.clone().within(after.cloned().map(Key::next), None);
        kv::page(view, &rest, at, query.page.limit, LIST_BYTES_MAX)
    };
    let place = |(key, _): &(Key, kv::Pair)| key.clone();
    let listing = if query.permanent == Some(true) {
        app.read(query.fresh, |view| {
            let logged = Logged::of(view)?;
            let mut page = visible(
                view,
                Kind::Kv,
                after,
                |after| read_page(&logged, None, after),
                place,
            )?;
            page.items.retain(|(_, pair)| pair.lease.is_none());
            Ok(page)
        })
        .await?
    } else {
        history::read(&app, query.fresh, &keys, |view, at| {
            visible(
                view,
                Kind::Kv,
                after.clone(),
                |after| read_page(view, at, after),
                place,
            )
        })
        .await?
    };
    listing
        .map(|listing| {
            let next = listing.next.map(|key| PAIRS.cursor(&key.0));
            page(listing.items, next, wire::Pair::convert_from)
        })
        .answer()
}

impl CursorKey for Key {
    fn name(&self) -> Cow<'_, [u8]> {
        self.0.as_slice().into()
    }

    fn of(name: Vec<u8>) -> Option<Self> {
        Some(Key(name))
    }
}

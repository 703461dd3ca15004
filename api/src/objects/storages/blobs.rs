//! Blobs of a storage: uploaded and downloaded one by one, beside a `Data.fs`.

use super::{missing, named};
use crate::convert::ConvertFrom;
use crate::files::get::ContentRequest;
use crate::files::put::receive;
use crate::files::store;
use crate::objects::convert::{oid as oid_of, tid as tid_of};
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Params, Path, sent_as_it_is};
use crate::wire::storages::{Blob, Kept};
use axum::body::Body;
use http::HeaderMap;
use onward_node::UploadHeader;
use onward_statemachine::{Command as AnyCommand, files, objects};

const BLOBS: Cursors = Cursors("blobs of a storage");

endpoints! {
    tag "objects";

    /// List the object revisions in a storage that have blobs
    STORAGE_BLOBS => list,
        Named(Read, Storage), query<List>, list<Blob>;

    /// Download the blob of an object revision
    STORAGE_BLOB_GET => get,
        Named(Read, Storage), query<Read>, answer_bytes;

    /// Upload the blob of an imported revision
    STORAGE_BLOB_PUT => put,
        Named(Write, Storage), writes, body_bytes, answer<Kept>;
}

async fn list(
    app: App,
    Path(name): Path<String>,
    Params(List { fresh, page: which }): Params<List>,
) -> Answer {
    let after = BLOBS.text(which.cursor.as_deref())?;
    let after = after.and_then(|after| {
        let (oid, tid) = after.split_once('/')?;
        Some((oid.parse().ok()?, tid.parse().ok()?))
    });
    let listing = app
        .read(fresh, |view| match objects::storage(view, &name)? {
            Some(storage) => objects::blobs(view, storage, after, which.limit).map(Some),
            None => Ok(None),
        })
        .await?;
    listing
        .or_else(missing)?
        .map(|listing| {
            let next = listing
                .next
                .map(|(oid, tid)| BLOBS.cursor(format!("{oid}/{tid}").as_bytes()));
            page(listing.items, next, Blob::convert_from)
        })
        .answer()
}

async fn get(
    app: App,
    asked: ContentRequest,
    Path((name, oid, tid)): Path<(String, String, String)>,
    Params(read): Params<Read>,
) -> Answer {
    let (oid, tid) = (oid_of("oid", &oid)?, tid_of("tid", &tid)?);
    let found = app
        .read(read.fresh, |view| match objects::storage(view, &name)? {
            Some(storage) => objects::blob(view, storage, oid, tid),
            None => Ok(None),
        })
        .await?;
    let found =
        found.or_else(|| NOT_FOUND.because(format!("object {oid} has no blob in transaction {tid}")))?;
    let found = found.map(|blob| (blob.digest, blob.size));
    Ok(asked.answer(&app, &found).await?)
}

async fn put(
    app: App,
    Path((name, oid, tid)): Path<(String, String, String)>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    sent_as_it_is(&headers)?;
    let (oid, tid) = (oid_of("oid", &oid)?, tid_of("tid", &tid)?);
    let storage = named(&app, &name).await?;
    let upload = store(&app)?.receive(UploadHeader::default()).await?;
    let (digest, size) = receive(upload, body, |_| Ok(()))
        .await
        .map_err(|(problem, _)| problem)?;
    let hold = files::Command::Hold {
        holder: objects::blob_holder(storage, digest),
        digest,
        size,
        quota: None,
    };
    let attach = objects::Command::AttachBlob {
        storage,
        oid,
        tid,
        blob: objects::Blob { digest, size },
    };
    let both = vec![AnyCommand::Files(hold), AnyCommand::Objects(attach)];
    let digest = digest.to_string();
    app.propose(call, AnyCommand::Batch(both))
        .await?
        .answer_with(&Kept { digest, size })
}

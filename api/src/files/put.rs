//! Putting files: the content goes to the members first, and then its digest into the log.

use super::routes::name;
use super::{convert, store};
use crate::compat::uploads::wait_for_level;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::{BODY_INVALID, Coded, Problem, UPLOAD_SIZE};
use crate::server::request::{Conditional, Fresh, Json, Params, sent_as_it_is};
use crate::wire::files as wire;
use axum::body::Body;
use http::{HeaderMap, Uri, header};
use http_body_util::BodyExt;
use onward_node::{FileStore, Upload, UploadHeader};
use onward_statemachine::files::{self, Digest, bucket};
use onward_statemachine::teams::{Object, Owned, StorageLeft};
use onward_statemachine::{Command, Fault, Revision, Stop, View};
use std::time::Duration;

/// How long a client may send nothing before its upload is broken off; it can be resumed.
const SILENCE_MAX: Duration = Duration::from_secs(30);

query! {
    Put {
        /// SHA-256 of the entire file, in hexadecimal. Used to verify the upload and to resume it if interrupted.
        digest: Option<String>,
        /// Byte offset at which to resume the upload, as reported by `POST` to the same path.
        from: Option<u64>,
    }
}

/// The known facts of a file to upload.
struct PutRequest<'a> {
    name: &'a str,
    digest: Option<Digest>,
    size: Option<u64>,
    expect: Option<Revision>,
}

/// `None` also for content that the cluster has already, which takes no more space.
fn storage_left(app: &App, view: &dyn View, wanted: &PutRequest<'_>) -> Result<Option<StorageLeft>, Fault> {
    if let Some(digest) = &wanted.digest
        && files::content(view, digest)?.is_some_and(|it| Some(it.size) == wanted.size)
    {
        return Ok(None);
    }
    app.session
        .storage_left(view, &Object::new(Owned::File, wanted.name))
}

fn over_quota(left: &StorageLeft, size: u64) -> Problem {
    let refusal = left.refusal(size);
    refusal.code().because(refusal.to_string())
}

/// Refuses early what the log would refuse after the upload. Returns whether the servers store the file with this content already.
async fn check(
    app: &App,
    store: &dyn FileStore,
    wanted: &PutRequest<'_>,
) -> Result<ReadResult<bool>, Problem> {
    let decide = |view: &dyn View| -> Result<Result<bool, Problem>, Fault> {
        let file = files::get(view, wanted.name)?;
        let is_there = file.is_some_and(|file| Some(file.digest) == wanted.digest);
        // This may be a retry of the request that put it: then the log repeats its answer.
        let expect = wanted.expect.filter(|_| !is_there);
        let content = (wanted.digest, wanted.size.unwrap_or_default());
        match files::check_put(view, wanted.name, content, expect, store.quota()) {
            Ok(()) => {}
            Err(Stop::Refuse(refusal)) => return Ok(Err(refusal.code().because(refusal.to_string()))),
            Err(Stop::Fault(fault)) => return Err(fault),
        }
        if let Some(left) = storage_left(app, view, wanted)?.filter(|left| content.1 > left.bytes) {
            return Ok(Err(over_quota(&left, content.1)));
        }
        // Offloaded content is sent again, which also repairs a damaged object.
        let is_offloaded = file
            .map(|file| bucket::is_offloaded(view, &file.digest))
            .transpose()?;
        Ok(Ok(is_there && is_offloaded != Some(true)))
    };
    if app.dependencies.cluster.is_observer() {
        return Err(crate::server::problem::not_proposed(
            &onward_node::ProposeError::Observer,
        ));
    }
    wait_for_level(app).await?;
    let seen = app.read(Fresh::default(), |view| decide(view)).await?;
    Ok(ReadResult {
        value: seen.value?,
        revision: seen.revision,
        age_ms: seen.age_ms,
    })
}

pub(super) async fn begin(app: App, uri: Uri, Json(upload): Json<wire::Upload>) -> Answer {
    let (name, store) = (name(&uri)?, store(&app)?);
    let digest = convert::digest(&upload.digest)?;
    let wanted = PutRequest {
        name: &name,
        digest: Some(digest),
        size: Some(upload.size),
        expect: None,
    };
    let seen = check(&app, &*store, &wanted).await?;
    let received = match seen.value {
        true => upload.size,
        false => store.received(digest).await.min(upload.size),
    };
    seen.map(|_| wire::Received { received }).answer()
}

pub(super) async fn put(
    app: App,
    uri: Uri,
    Params(query): Params<Put>,
    Conditional { call, expect }: Conditional,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    let (name, store) = (name(&uri)?, store(&app)?);
    let digest = query.digest.as_deref().map(convert::digest).transpose()?;
    let from = query.from.unwrap_or_default();
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    let size = length.map(|length| {
        from.checked_add(length).ok_or_else(|| {
            UPLOAD_SIZE.because(
                "the upload offset (query parameter `from`) plus the body length exceeds the maximum file \
                 size",
            )
        })
    });
    let size = size.transpose()?;
    let wanted = PutRequest {
        name: &name,
        digest,
        size,
        expect,
    };
    let begun = begin_at(&app, &*store, &wanted, &headers, from).await;
    let left = app
        .dependencies
        .reader
        .read(|view| storage_left(&app, view, &wanted));
    let mut received = from;
    // A client need not announce the size.
    let admit = |bytes: u64| {
        received += bytes;
        match &left {
            Some(left) if received > left.bytes => Err(over_quota(left, received)),
            Some(left) => app.recent_uploads.add(left, bytes),
            None => Ok(()),
        }
    };
    let kept = match begun {
        Ok(UploadStart::There(digest, size)) => Ok((digest, size)),
        Ok(UploadStart::Coming(upload)) => after_rest(receive(upload, body, admit).await, &headers),
        Err(problem) => after_rest(Err((problem, Some(body))), &headers),
    };
    let (digest, size) = kept?;
    let quota = store.quota();
    let command = files::Command::Put {
        name,
        digest,
        size,
        expect,
        quota,
    };
    let digest = digest.to_string();
    let done = app.propose(call, Command::Files(command)).await?;
    done.answer_with(&wire::Content { digest, size })
}

enum UploadStart {
    /// No upload is needed: the same content was put before.
    There(Digest, u64),
    Coming(Box<dyn Upload>),
}

async fn begin_at(
    app: &App,
    store: &dyn FileStore,
    wanted: &PutRequest<'_>,
    headers: &HeaderMap,
    from: u64,
) -> Result<UploadStart, Problem> {
    sent_as_it_is(headers)?;
    let is_there = check(app, store, wanted).await?.value;
    let PutRequest { digest, size, .. } = *wanted;
    if let Some((digest, size)) = digest.zip(size).filter(|(_, size)| is_there && *size == from) {
        store.keep(digest, size).await?;
        return Ok(UploadStart::There(digest, size));
    }
    let upload = store.receive(UploadHeader { digest, size, from }).await?;
    Ok(UploadStart::Coming(upload))
}

/// Why an upload ended early, and the rest of its body, if anything may still come.
pub(crate) type Failed = (Problem, Option<Body>);

/// `admit` is given the size of each piece before that is written.
pub(crate) async fn receive(
    mut upload: Box<dyn Upload>,
    mut body: Body,
    mut admit: impl FnMut(u64) -> Result<(), Problem>,
) -> Result<(Digest, u64), Failed> {
    let broken = |why: &str| {
        (
            BODY_INVALID.because(format!("the upload was interrupted: {why}")),
            None,
        )
    };
    loop {
        let frame = tokio::time::timeout(SILENCE_MAX, body.frame()).await;
        let frame = frame.map_err(|_| broken(&format!("no data received for {SILENCE_MAX:?}")))?;
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| broken(&error.to_string()))?;
        let Ok(bytes) = frame.into_data() else { continue };
        if let Err(problem) = admit(bytes.len() as u64) {
            return Err((problem, Some(body)));
        }
        if let Err(error) = upload.write(bytes).await {
            return Err((error.into(), Some(body)));
        }
    }
    upload.finish().await.map_err(|error| (error.into(), None))
}

/// Drains the body after a refusal: a client that is cut off would not see the answer, at which most clients stop.
fn after_rest(kept: Result<(Digest, u64), Failed>, headers: &HeaderMap) -> Result<(Digest, u64), Problem> {
    match kept {
        Ok(kept) => Ok(kept),
        Err((problem, rest)) => {
            // A client that waits for `100 Continue` has sent nothing yet.
            if let Some(rest) = rest.filter(|_| !headers.contains_key(header::EXPECT)) {
                tokio::spawn(tokio::time::timeout(SILENCE_MAX, drain(rest)));
            }
            Err(problem)
        }
    }
}

async fn drain(mut body: Body) {
    while let Some(Ok(_)) = body.frame().await {}
}

//! git's smart protocol over HTTP (gitprotocol-http(5)), at `/git/APP` with or without `.git`.

use super::detect;
use super::packets::{self, FLUSH, packet};
use super::push::Push;
use super::{GIT_RECEIVE, GIT_REFS, GIT_UPLOAD};
use crate::client::{Client, Error};
use crate::deployments::missing;
use crate::server::access::own_token;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::{
    BODY_INVALID, MEDIA_TYPE_UNSUPPORTED, NOT_FOUND, Problem, QUERY_INVALID, REPOSITORY_FAILED,
};
use crate::server::receiving::{Sender, read_body};
use crate::server::request::{Call, Fresh, Params, Path, content_type};
use crate::server::turns::Turn;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::StreamExt;
use http::{HeaderMap, HeaderName, StatusCode, header};
use onward_node::{Bytestream, IncomingPush, Repositories};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes;
use onward_statemachine::{Command, check_label, files};
use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::io::{ReaderStream, StreamReader};

const RECEIVE: &str = "git-receive-pack";
const UPLOAD: &str = "git-upload-pack";
const PROTOCOL: HeaderName = HeaderName::from_static("git-protocol");
/// How long a client may send nothing; git packs while it sends.
const SILENCE_MAX: Duration = Duration::from_secs(300);
/// How long the upload of a push or the download of a fetch may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How long a push or a fetch waits for its turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

query! {
    Service {
        /// `git-receive-pack` before a push, `git-upload-pack` before a fetch
        service: Option<String>,
    }
}

fn named(name: &str) -> Name {
    Name(name.strip_suffix(".git").unwrap_or(name).to_owned())
}

fn repositories(app: &App) -> Result<Arc<dyn Repositories>, Problem> {
    app.dependencies
        .repositories
        .clone()
        .ok_or_else(|| NOT_FOUND.because("this node keeps no repositories"))
}

fn answer(service: &str, part: &str, body: Body) -> Response {
    let kind = format!("application/x-{service}-{part}");
    (
        [
            (header::CONTENT_TYPE, kind.as_str()),
            (header::CACHE_CONTROL, "no-store"),
        ],
        body,
    )
        .into_response()
}

/// Whom a transfer counts against: its token, or without one its app.
fn client_of(app: &App, name: &Name) -> String {
    own_token(&app.session).map_or_else(|| format!("app/{name}"), str::to_owned)
}

/// Waits for the turn of a fetch. Waiting requests count as streams.
async fn fetch_turn(app: &App, name: &Name) -> Result<(OwnedSemaphorePermit, Turn), Problem> {
    let permit = app.stream_permit()?;
    Ok((
        permit,
        app.fetches.take(&client_of(app, name), QUEUE_TIMEOUT).await?,
    ))
}

/// Streams git's output to the client. A task of its own does that, so that a client that stops reading loses its turn.
fn relay(output: Bytestream, turn: (OwnedSemaphorePermit, Turn)) -> Body {
    let (sender, mut receiver) = mpsc::channel(4);
    tokio::spawn(timeout(TRANSFER_TIMEOUT, async move {
        let mut chunks = ReaderStream::new(output);
        while let Some(chunk) = chunks.next().await {
            if sender.send_timeout(chunk, SILENCE_MAX).await.is_err() {
                break;
            }
        }
        drop(turn);
    }));
    Body::from_stream(futures::stream::poll_fn(move |context| {
        receiver.poll_recv(context)
    }))
}

fn is_version_2(headers: &HeaderMap) -> bool {
    let said = headers.get(PROTOCOL).and_then(|value| value.to_str().ok());
    said.is_some_and(|said| said.split(':').any(|part| part == "version=2"))
}

/// Refuses the types that a page can have a browser send.
fn check_type(headers: &HeaderMap, service: &str) -> Result<(), Problem> {
    let (kind, own) = (content_type(headers), format!("application/x-{service}-request"));
    match kind == own || kind == "application/octet-stream" {
        true => Ok(()),
        false => Err(MEDIA_TYPE_UNSUPPORTED.because(format!("this route is for git, which sends `{own}`"))),
    }
}

/// Waits until this node has all that was pushed, and refuses an app that is not there.
async fn check_app(app: &App, name: &Name) -> Result<(), Problem> {
    app.read(Fresh::default(), |view| apps::get(view, name))
        .await?
        .or_else(|| missing(name))
        .map(drop)
}

/// The refs that a push begins with, or why there can be none.
async fn before_push(app: &App, name: &Name) -> Result<pushes::Refs, String> {
    check_label("name of the app", &name.0).map_err(|error| error.to_string())?;
    let some = pushes::Command::Move {
        app: name.clone(),
        reference: String::new(),
        from: None,
        to: None,
    };
    app.session
        .permit(&Command::Pushes(some))
        .map_err(|refusal| refusal.to_string())?;
    let read = app.read(Fresh::default(), |view| {
        Ok((apps::get(view, name)?, pushes::repository(view, name)?.refs))
    });
    match read.await.map_err(|problem| problem.0.detail)?.value {
        (Some(row), _) if row.spec.source.pushed_to().as_ref() != Some(name) => {
            Err(match row.spec.source.pushed_to() {
                Some(other) => format!("app `{name}` has the repository of `{other}`: push to /git/{other}"),
                None => format!(
                    "app `{name}` has another source: `onward app set {name} --repository onward:{name}` makes it take pushes"
                ),
            })
        }
        (_, refs) => Ok(refs),
    }
}

pub(super) async fn refs(
    app: App,
    Path(name): Path<String>,
    Params(Service { service }): Params<Service>,
    headers: HeaderMap,
) -> Answer {
    let (name, service) = (named(&name), service.unwrap_or_default());
    let head = [&packet(format!("# service={service}\n")), FLUSH].concat();
    // git shows these words, and no problem document.
    let refused = |why: String| packet(format!("ERR {why}\n"));
    let body = match &*service {
        RECEIVE => {
            let refs = before_push(&app, &name).await;
            Body::from(refs.map_or_else(refused, |refs| [head, packets::advertisement(&refs)].concat()))
        }
        UPLOAD => match check_app(&app, &name).await {
            Ok(()) => {
                let turn = fetch_turn(&app, &name).await?;
                let said = repositories(&app)?
                    .upload(&name, is_version_2(&headers), None)
                    .await;
                let said = said.map_err(|why| REPOSITORY_FAILED.because(why))?;
                relay(Box::pin(Cursor::new(head).chain(said)), turn)
            }
            Err(problem) => Body::from(refused(problem.0.detail)),
        },
        _ => {
            return Err(QUERY_INVALID.because(format!(
                "query parameter `service` takes `{RECEIVE}` or `{UPLOAD}`"
            )));
        }
    };
    Ok(answer(&service, "advertisement", body))
}

pub(super) async fn upload(app: App, Path(name): Path<String>, mut headers: HeaderMap, body: Body) -> Answer {
    check_type(&headers, UPLOAD)?;
    // A compressed request is known by its first bytes.
    headers.remove(header::CONTENT_ENCODING);
    let name = named(&name);
    check_app(&app, &name).await?;
    let turn = fetch_turn(&app, &name).await?;
    let sender = own_token(&app.session).map_or(Sender::Trusted, |token| Sender::Token(token.to_owned()));
    let request = read_body(
        &headers,
        body,
        &app,
        &sender,
        app.dependencies.limits.large_body_bytes,
    )
    .await?;
    let said = repositories(&app)?
        .upload(&name, is_version_2(&headers), Some(request.into()))
        .await;
    let said = said.map_err(|why| REPOSITORY_FAILED.because(why))?;
    Ok(answer(UPLOAD, "result", relay(said, turn)))
}

/// git-lfs shows the field `message`, and not a problem document (docs/api/batch.md of git-lfs).
pub(super) async fn lfs() -> Response {
    let message = "Git LFS is not supported by this cluster's repositories: commit the files themselves (`git lfs migrate \
                   export --include='*'`), or set `lfs.url` in .lfsconfig to an LFS server";
    (
        StatusCode::UNPROCESSABLE_ENTITY,
        [(header::CONTENT_TYPE, "application/vnd.git-lfs+json")],
        serde_json::json!({ "message": message }).to_string(),
    )
        .into_response()
}

/// The body of a push, which fails if it stalls or takes too long.
fn with_timeouts(body: Body) -> Bytestream {
    let end = Instant::now() + TRANSFER_TIMEOUT;
    let chunks = futures::stream::unfold(body.into_data_stream(), move |mut body| async move {
        match timeout_at(end.min(Instant::now() + SILENCE_MAX), body.next()).await {
            Ok(chunk) => Some((chunk?.map_err(io::Error::other), body)),
            Err(_) => {
                let error =
                    io::Error::other("the upload timed out (maximum 30 minutes, or 5 minutes without data)");
                Some((Err(error), body))
            }
        }
    });
    Box::pin(StreamReader::new(chunks.fuse()))
}

/// The bytes that the quota for files still allows.
fn quota_left(app: &App) -> Option<u64> {
    let quota = app.dependencies.files.as_ref()?.quota()?;
    Some(quota.saturating_sub(app.dependencies.reader.read(files::total).bytes))
}

pub(super) async fn receive(
    app: App,
    Path(name): Path<String>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    check_type(&headers, RECEIVE)?;
    let name = named(&name);
    let permit = app.stream_permit()?;
    // Held while the pack is received and checked, but not during the deploys.
    let _turn = app.pushes.take(&client_of(&app, &name), QUEUE_TIMEOUT).await?;
    let mut body = with_timeouts(body);
    let packets::Request {
        mut updates,
        takes_bands,
        is_shallow,
    } = packets::request(&mut body)
        .await
        .map_err(|error| BODY_INVALID.because(format!("the body is refused: {error}")))?;
    // git asks so before a large push, to learn whether it is admitted.
    if updates.is_empty() {
        return Ok(answer(RECEIVE, "result", Body::empty()));
    }
    // The first decides what a new app runs.
    updates.sort_by_key(|it| {
        (
            !matches!(&*it.reference, "refs/heads/main" | "refs/heads/master"),
            !it.reference.starts_with(pushes::BRANCHES),
        )
    });
    let push = Push::begin(app.clone(), name.clone(), call.actor, takes_bands);
    let received = match before_push(&app, &name).await {
        Ok(_) => {
            let incoming = IncomingPush {
                pack: body,
                tips: updates.iter().filter_map(|update| update.to.clone()).collect(),
                deployed: push.deployed(&updates),
                names: detect::NAMES,
                quota_left: quota_left(&app),
                is_shallow,
            };
            repositories(&app)?.receive(&name, incoming).await
        }
        Err(why) => Err(why),
    };
    let said = push.carry_out(updates, received, permit);
    Ok(answer(
        RECEIVE,
        "result",
        Body::from_stream(said.map(io::Result::Ok)),
    ))
}

/// What a node says to git, piece by piece.
#[derive(Debug)]
pub struct GitAnswer {
    server: String,
    response: reqwest::Response,
}

impl GitAnswer {
    /// The next bytes; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let broken = |error: reqwest::Error| Error::Unreadable {
            server: self.server.clone(),
            reason: crate::client::innermost(&error),
        };
        self.response.chunk().await.map_err(broken)
    }
}

/// git's protocol, for programs that carry it over something else. Fetches go by its version 2.
impl Client {
    /// Sends one request of a push or a fetch; without one, asks for the advertisement.
    pub async fn git(&self, app: &str, is_push: bool, request: Option<Vec<u8>>) -> Result<GitAnswer, Error> {
        let (service, endpoint) = if is_push {
            (RECEIVE, GIT_RECEIVE)
        } else {
            (UPLOAD, GIT_UPLOAD)
        };
        let call = match request {
            Some(request) => endpoint.with(&[&app])?.bytes(request).long().one_at_a_time(),
            None => GIT_REFS.with(&[&app])?.query("service", service),
        };
        let (index, response) = self.open(&call.header(PROTOCOL, "version=2")).await?;
        Ok(GitAnswer {
            server: self.server(index),
            response,
        })
    }
}

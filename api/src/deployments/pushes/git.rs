//! git's smart protocol over HTTP (gitprotocol-http(5)), at `/git/APP` with or without `.git`.

use super::packets::{self, FLUSH, packet};
use super::push::Push;
use super::{GIT_RECEIVE, GIT_REFS, GIT_UPLOAD};
use crate::client::{Client, Error};
use crate::deployments::missing;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::{
    BODY_INVALID, MEDIA_TYPE_UNSUPPORTED, NOT_FOUND, Problem, QUERY_INVALID, REPOSITORY_FAILED,
};
use crate::server::request::{Call, Fresh, Params, Path, content_type, read_body};
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::StreamExt;
use http::{HeaderMap, HeaderName, header};
use onward_node::Repositories;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes;
use onward_statemachine::{Command, check_label};
use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio_util::io::{ReaderStream, StreamReader};

const RECEIVE: &str = "git-receive-pack";
const UPLOAD: &str = "git-upload-pack";
const PROTOCOL: HeaderName = HeaderName::from_static("git-protocol");
/// How long a client may send nothing; git packs while it sends.
const SILENCE_MAX: Duration = Duration::from_secs(300);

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
                let said = repositories(&app)?
                    .upload(&name, is_version_2(&headers), None)
                    .await;
                Body::from_stream(ReaderStream::new(
                    Cursor::new(head).chain(said.map_err(|why| REPOSITORY_FAILED.because(why))?),
                ))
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
    let (name, request) = (
        named(&name),
        read_body(&headers, body, &app, app.dependencies.limits.large_body_bytes).await?,
    );
    check_app(&app, &name).await?;
    let permit = app.stream_permit()?;
    let said = repositories(&app)?
        .upload(&name, is_version_2(&headers), Some(request.into()))
        .await;
    let said = ReaderStream::new(said.map_err(|why| REPOSITORY_FAILED.because(why))?);
    Ok(answer(
        UPLOAD,
        "result",
        Body::from_stream(said.inspect(move |_| _ = &permit)),
    ))
}

pub(super) async fn receive(
    app: App,
    Path(name): Path<String>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    check_type(&headers, RECEIVE)?;
    let pieces = futures::stream::unfold(
        body.into_data_stream(),
        async |mut body| match tokio::time::timeout(SILENCE_MAX, body.next()).await {
            Ok(piece) => Some((piece?.map_err(io::Error::other), body)),
            Err(silence) => Some((Err(silence.into()), body)),
        },
    );
    let mut body = Box::pin(StreamReader::new(pieces.fuse()));
    let (mut updates, takes_bands) = packets::updates(&mut body)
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
    let (name, commits) = (
        named(&name),
        Vec::from_iter(updates.iter().filter_map(|update| update.to.clone())),
    );
    let received = match before_push(&app, &name).await {
        Ok(_) => repositories(&app)?.receive(&name, body, &commits).await,
        Err(why) => Err(why),
    };
    let said = Push::begin(app, name, call.actor, takes_bands).carry_out(updates, received);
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

//! Pushes and fetches over HTTP, with their queues and timeouts.

use crate::packets;
use crate::push::Push;
use crate::repositories::{IncomingPush, Repositories};
use crate::turns::{Turn, Turns};
use crate::{ByteStream, Context, Error, Service, detect};
use axum::body::Body;
use axum::response::Response;
use futures::StreamExt;
use http::{HeaderMap, HeaderName};
use onward_access::{Caller, Party, Session};
use onward_node::Freshness;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes;
use onward_statemachine::{Actor, Command, check_label};
use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::io::{ReaderStream, StreamReader};

const PROTOCOL: HeaderName = HeaderName::from_static("git-protocol");
/// How long a client may send nothing; git packs while it sends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the upload of a push or the download of a fetch may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How long a push or a fetch waits for its turn.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of concurrent pushes, and of concurrent fetches: on the node, and for one client.
const TRANSFERS_MAX: usize = 8;
const CLIENT_TRANSFERS_MAX: usize = 2;

/// Serves the pushes and fetches of one node. They are queued, because each runs git.
pub struct Server {
    repositories: Option<Arc<Repositories>>,
    pushes: Turns,
    fetches: Turns,
}

impl Server {
    /// Without `repositories`, every transfer fails with [`Error::NoRepositories`].
    pub fn new(repositories: Option<Arc<Repositories>>) -> Self {
        Server {
            repositories,
            pushes: Turns::new("pushes", TRANSFERS_MAX, CLIENT_TRANSFERS_MAX),
            fetches: Turns::new("fetches", TRANSFERS_MAX, CLIENT_TRANSFERS_MAX),
        }
    }

    fn repositories(&self) -> Result<&Repositories, Error> {
        self.repositories.as_deref().ok_or(Error::NoRepositories)
    }

    /// Writes the files of a pushed commit to `tree` in a temporary directory.
    pub async fn check_out(&self, app: &Name, commit: &apps::SourceId) -> Result<tempfile::TempDir, Error> {
        Ok(self.repositories()?.check_out(app, commit).await?)
    }

    /// Waits for a fetch's turn. The caller has checked that the client may read the app. `permit` is held until the
    /// response has been sent.
    pub async fn fetch(
        &self,
        session: &Session,
        name: Name,
        permit: Vec<OwnedSemaphorePermit>,
    ) -> Result<Fetch<'_>, Error> {
        let turn = self
            .fetches
            .take(&client_of(session, &name), QUEUE_TIMEOUT)
            .await?;
        Ok(Fetch {
            server: self,
            name,
            turn: (permit, turn),
        })
    }

    /// Receives a push, and streams its deploys in the response. `permit` is held until they have finished.
    pub async fn push(
        &self,
        context: Context,
        name: Name,
        actor: Actor,
        body: Body,
        permit: Vec<OwnedSemaphorePermit>,
    ) -> Result<Response, Error> {
        // Held while the pack is received and checked, but not during the deploys.
        let _turn = self
            .pushes
            .take(&client_of(&context.session, &name), QUEUE_TIMEOUT)
            .await?;
        let mut body = with_timeouts(body);
        let packets::Request {
            mut updates,
            has_sideband,
            is_shallow,
        } = packets::request(&mut body).await.map_err(Error::Body)?;
        // Before a large push, git sends an empty one to check its credentials.
        if updates.is_empty() {
            return Ok(Service::ReceivePack.result(Body::empty()));
        }
        // The first update decides what a new app runs.
        updates.sort_by_key(|it| {
            (
                !matches!(&*it.reference, "refs/heads/main" | "refs/heads/master"),
                !it.reference.starts_with(pushes::BRANCHES),
            )
        });

        let admitted = before_push(&context, &name).await;
        let quota_left = context.quota_left(&name);
        let push = Push::new(
            context,
            self.repositories.clone().ok_or(Error::NoRepositories)?,
            name.clone(),
            actor,
            has_sideband,
        );
        let received = match admitted {
            Ok(_) => {
                let incoming = IncomingPush {
                    pack: body,
                    tips: updates.iter().filter_map(|update| update.to.clone()).collect(),
                    deployed: push.deployed(&updates),
                    names: detect::NAMES,
                    directory: push.directory(),
                    quota_left,
                    is_shallow,
                };
                let received = self.repositories()?.receive(&name, incoming).await;
                received.map_err(|error| error.to_string())
            }
            Err(why) => Err(why),
        };
        let output = push.spawn(updates, received, permit);
        Ok(Service::ReceivePack.result(Body::from_stream(output.map(io::Result::Ok))))
    }
}

/// One request of a fetch whose turn has come.
pub struct Fetch<'a> {
    server: &'a Server,
    name: Name,
    turn: (Vec<OwnedSemaphorePermit>, Turn),
}

impl Fetch<'_> {
    /// Lists the repository's refs and capabilities.
    pub async fn advertise(self, headers: &HeaderMap) -> Result<Response, Error> {
        let repositories = self.server.repositories()?;
        let output = repositories
            .upload(&self.name, is_version_2(headers), None)
            .await?;
        let output = Cursor::new(Service::UploadPack.preamble()).chain(output);
        Ok(Service::UploadPack.advertisement(relay(Box::pin(output), self.turn)))
    }

    /// Responds to a request, which may be compressed with gzip.
    pub async fn upload(self, headers: &HeaderMap, request: Vec<u8>) -> Result<Response, Error> {
        let repositories = self.server.repositories()?;
        let output = repositories
            .upload(&self.name, is_version_2(headers), Some(request))
            .await?;
        Ok(Service::UploadPack.result(relay(output, self.turn)))
    }
}

/// Lists the refs for a client that is about to push. They come from the log, so this needs neither git nor a turn.
pub async fn advertise_push(context: &Context, name: &Name) -> Response {
    let service = Service::ReceivePack;
    match before_push(context, name).await {
        Ok(refs) => service.advertisement(Body::from(
            [service.preamble(), packets::advertisement(&refs)].concat(),
        )),
        Err(why) => service.refusal(&why),
    }
}

/// The refs that a push begins with, or why there can be none.
async fn before_push(context: &Context, name: &Name) -> Result<pushes::Refs, String> {
    check_label("app name", &name.0).map_err(|error| error.to_string())?;
    let any_update = pushes::Command::Move {
        app: name.clone(),
        reference: String::new(),
        from: None,
        to: None,
    };
    context
        .session
        .permit(&Command::Pushes(any_update))
        .map_err(|refusal| refusal.to_string())?;
    let read = context.session.read(Freshness::Linearizable, None, |view| {
        Ok((apps::get(view, name)?, pushes::repository(view, name)?.refs))
    });
    match read.await.map_err(|denied| context.api.explain(denied))?.value {
        // Git would report that the refs are up to date, shortly before they are deleted.
        (Some(row), _) if row.deleting => Err(format!(
            "app `{name}` is being deleted; push again once `onward app list` no longer shows it"
        )),
        (Some(row), _) if row.spec.source.pushed_to().as_ref() != Some(name) => {
            Err(match row.spec.source.pushed_to() {
                Some(other) => {
                    format!("app `{name}` uses the repository of app `{other}`; push to /git/{other} instead")
                }
                None => format!(
                    "app `{name}` is deployed from another source; to accept pushes, run `onward app set \
                     {name} --repository onward:{name}`"
                ),
            })
        }
        (_, refs) => Ok(refs),
    }
}

/// Whom a transfer counts against: its team or its token, or its app if there is no token.
fn client_of(session: &Session, name: &Name) -> String {
    match (session.party(), session.caller()) {
        (Party::Team(team), _) => format!("team/{team}"),
        (_, Caller::Token(token)) => token.clone(),
        (_, Caller::Trusted | Caller::Anybody) => format!("app/{name}"),
    }
}

/// Streams git's output to the client. A task of its own does that, so that a client that stops reading loses its turn.
fn relay(output: ByteStream, turn: (Vec<OwnedSemaphorePermit>, Turn)) -> Body {
    let (sender, mut receiver) = mpsc::channel(4);
    tokio::spawn(timeout(TRANSFER_TIMEOUT, async move {
        let mut chunks = ReaderStream::new(output);
        while let Some(chunk) = chunks.next().await {
            if sender.send_timeout(chunk, IDLE_TIMEOUT).await.is_err() {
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
    let protocol = headers.get(PROTOCOL).and_then(|value| value.to_str().ok());
    protocol.is_some_and(|protocol| protocol.split(':').any(|part| part == "version=2"))
}

/// The body of a push, which fails if it stalls or takes too long.
fn with_timeouts(body: Body) -> ByteStream {
    let end = Instant::now() + TRANSFER_TIMEOUT;
    let chunks = futures::stream::unfold(body.into_data_stream(), move |mut body| async move {
        match timeout_at(end.min(Instant::now() + IDLE_TIMEOUT), body.next()).await {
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

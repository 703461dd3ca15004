//! Proxying of one request: find its instance, send it there, return the answer, and count it until its last byte.

use crate::headers::{self, Sender};
use crate::reach::Reach;
use crate::respond::{allowed, problem};
use crate::table::{RouteMatch, Table};
use crate::traffic::Visit;
use crate::upload::{Progress, Upload};
use crate::upstream::{Body, InFlight, Link, Upstream};
use crate::{Ingress, REQUESTS_MAX};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body_util::{BodyExt, Empty};
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use onward_statemachine::deployments::apps::Name;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;

/// How long an unreachable instance is retried, with a new table lookup each time.
const CONNECT_RETRY: Duration = Duration::from_secs(5);
/// How long a request waits for the next instance of an app that never runs twice.
const HOLD: Duration = Duration::from_secs(30);
/// The time between two such tries, unless the table changes earlier.
const CONNECT_PAUSE: Duration = Duration::from_millis(50);

/// Why the ingress answers by itself.
type Refusal = (StatusCode, String);

/// How an attempt to send a request ended.
enum AttemptResult {
    Answered(Response<Incoming>, AbortHandle),
    /// No byte was sent; the request is handed back.
    Unsent(Request<Body>),
    Broken(hyper::Error),
    TimedOut,
}

impl Ingress {
    /// Answers one request.
    pub(crate) async fn handle(&self, peer: SocketAddr, mut request: Request<Incoming>) -> Response<Body> {
        let accepts = request.headers().clone();
        let client_upgrade = headers::wants_upgrade(&request).then(|| hyper::upgrade::on(&mut request));
        let asks_first = accepts.contains_key(header::EXPECT);
        // An upload reads its body to the end, whether an instance or the ingress answers.
        let request = request.map(|body| Upload::new(body, asks_first));
        let (version, method, target) = (request.version(), request.method().clone(), request.uri().clone());
        let (began, mut app) = (Instant::now(), None);
        let mut response = match self.pass_on(peer, request, client_upgrade, &mut app).await {
            Ok(response) => response,
            Err((status, detail)) => problem(status, &accepts, &detail),
        };
        if let Some(app) = app {
            let host = accepts.get(header::HOST).and_then(|host| host.to_str().ok());
            let served = Visit {
                client: peer.ip().to_canonical(),
                method: &method,
                host: target.host().or(host).unwrap_or_default(),
                target: &target,
                status: response.status(),
                took: began.elapsed(),
            };
            self.shared.traffic.count(app, &served);
        }
        // HTTP/2 announces the end of a connection by a frame of its own.
        let switches = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        if self.shared.draining.is_cancelled() && version <= Version::HTTP_11 && !switches {
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(header::CONNECTION, close);
        }
        response
    }

    /// Sends a request on, and brings back the answer. `app` becomes the one that it was for.
    async fn pass_on(
        &self,
        peer: SocketAddr,
        request: Request<Upload>,
        client_upgrade: Option<OnUpgrade>,
        app: &mut Option<Name>,
    ) -> Result<Response<Body>, Refusal> {
        let slot = Arc::clone(&self.shared.slots).try_acquire_owned().map_err(|_| {
            let detail = format!("{REQUESTS_MAX} requests are under way, which is the limit of this ingress");
            (StatusCode::SERVICE_UNAVAILABLE, detail)
        })?;
        let authority =
            headers::authority(&request).map_err(|why| (StatusCode::BAD_REQUEST, why.to_owned()))?;
        if headers::is_coded(request.headers()) {
            let detail = "the ingress takes bodies in no transfer coding but `chunked`";
            return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
        }
        let last = headers::forwards_left(request.method(), request.headers()) == Some(0);
        match *request.method() {
            Method::OPTIONS if last => return Ok(allowed()),
            Method::TRACE if last => {
                let detail = "the ingress answers no TRACE, and `Max-Forwards` ends here";
                return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
            }
            Method::CONNECT => {
                let detail = "the ingress is no proxy for its clients: ask for the app itself";
                return Err((StatusCode::NOT_IMPLEMENTED, detail.to_owned()));
            }
            _ => {}
        }
        let host = headers::host(&authority);
        let passes = headers::passes(request.headers());
        if passes >= headers::PASSES_MAX {
            let detail = format!(
                "the request came through an ingress {passes} times: what serves `{host}` leads back to where it came from"
            );
            return Err((StatusCode::LOOP_DETECTED, detail));
        }
        let sender = self.sender(peer);
        let (mut parts, body) = request.into_parts();
        headers::prepare(&mut parts, sender, &authority, client_upgrade.is_some());
        if !body.is_end_stream() && body.size_hint().exact().is_none() {
            // Without this header hyper sends no body with a GET.
            let chunked = HeaderValue::from_static("chunked");
            parts.headers.insert(header::TRANSFER_ENCODING, chunked);
        }
        let progress = body.progress();
        let request = Request::from_parts(parts, body.boxed());
        let (response, connection, counted) = self.send(&host, request, &progress, app).await?;
        answer(
            response,
            client_upgrade,
            Exchange {
                progress,
                connection,
                counted,
                _slot: slot,
            },
        )
    }

    /// The client, or the proxy in front of it.
    fn sender(&self, peer: SocketAddr) -> Sender {
        // A dual-stack socket shows IPv4 clients as `::ffff:192.0.2.1`.
        let address = peer.ip().to_canonical();
        Sender {
            address,
            trusted: self.shared.settings.get().trusted_proxies.contain(address),
        }
    }

    /// The route of a request from the table; if that has no instance, from the replica, which may be a moment ahead.
    fn find(&self, table: &mut watch::Receiver<Arc<Table>>, host: &str, path: &str) -> RouteMatch {
        let found = table.borrow_and_update().find(host, path);
        if let RouteMatch::Upstream(_) = found {
            return found;
        }
        self.refresh();
        table.borrow_and_update().find(host, path)
    }

    /// Sends a request to the instance that the table has for it.
    async fn send(
        &self,
        host: &str,
        mut request: Request<Body>,
        upload: &Progress,
        app: &mut Option<Name>,
    ) -> Result<(Response<Incoming>, AbortHandle, InFlight), Refusal> {
        // `OPTIONS *` is about the server as a whole: that of the host's root.
        let path = match request.uri().path() {
            "*" => "/".to_owned(),
            path => path.to_owned(),
        };
        let mut table = self.shared.table.subscribe();
        let (give_up, give_up_waiting) = (Instant::now() + CONNECT_RETRY, Instant::now() + HOLD);
        loop {
            let found = self.find(&mut table, host, &path);
            *app = found.app().cloned();
            let upstream = match found {
                RouteMatch::Upstream(upstream) => upstream,
                RouteMatch::Awaited(_) if Instant::now() < give_up_waiting => {
                    let _ = tokio::time::timeout_at(give_up_waiting, table.changed()).await;
                    continue;
                }
                RouteMatch::Awaited(app) => {
                    let detail =
                        format!("app `{app}`: its next instance takes longer than this request can wait");
                    return Err((StatusCode::SERVICE_UNAVAILABLE, detail));
                }
                RouteMatch::Unavailable { app, why } => {
                    return Err((StatusCode::SERVICE_UNAVAILABLE, format!("app `{app}`: {why}")));
                }
                RouteMatch::Nothing => {
                    let detail = format!("no app has a route for host `{host}` and path `{path}`");
                    return Err((StatusCode::NOT_FOUND, detail));
                }
            };
            let counted = upstream.enter();
            let attempt = Attempt {
                upstream: &upstream,
                reach: &self.shared.reach,
                upload,
                timeout: self.shared.settings.get().timeout,
            };
            match attempt.run(request).await {
                Ok((response, connection)) => return Ok((response, connection, counted)),
                Err(Failed::Answered(refusal)) => return Err(refusal),
                Err(Failed::NotConnected(unsent, error)) => {
                    if Instant::now() >= give_up && !upstream.is_retired() {
                        let detail = format!(
                            "app `{}`: its instance cannot be reached: {error}",
                            upstream.app()
                        );
                        return Err((StatusCode::BAD_GATEWAY, detail));
                    }
                    request = *unsent;
                }
            }
            drop(counted);
            let _ = tokio::time::timeout(CONNECT_PAUSE, table.changed()).await;
        }
    }
}

/// Why there is no answer of an instance.
enum Failed {
    NotConnected(Box<Request<Body>>, std::io::Error),
    Answered(Refusal),
}

/// One try to get an answer from one instance.
struct Attempt<'a> {
    upstream: &'a Arc<Upstream>,
    reach: &'a Reach,
    upload: &'a Progress,
    /// How long the connection may carry no byte before the answer begins.
    timeout: Duration,
}

impl Attempt<'_> {
    /// Tries idle connections for as long as they turn out closed, and then a new one.
    async fn run(&self, mut request: Request<Body>) -> Result<(Response<Incoming>, AbortHandle), Failed> {
        while let Some(link) = self.upstream.reuse() {
            let spare = repeatable(&request);
            match self.over(link, request).await {
                AttemptResult::Answered(response, connection) => return Ok((response, connection)),
                AttemptResult::Unsent(unsent) => request = unsent,
                // The instance closed the connection just as the request went out.
                AttemptResult::Broken(error) if spare.is_some() && lost_race(&error) => {
                    request = spare.expect("it was just found to be there");
                }
                AttemptResult::Broken(error) => return Err(self.broken(&error)),
                AttemptResult::TimedOut => return Err(self.timed_out()),
            }
        }
        let link = match self.upstream.connect(self.reach).await {
            Ok(link) => link,
            Err(error) => return Err(Failed::NotConnected(Box::new(request), error)),
        };
        let spare = repeatable(&request);
        let unsent = match self.over(link, request).await {
            AttemptResult::Answered(response, connection) => return Ok((response, connection)),
            AttemptResult::Unsent(unsent) => unsent,
            // An instance that hung is ended with the requests that it had.
            AttemptResult::Broken(error) => spare
                .filter(|_| self.upstream.is_retired())
                .ok_or_else(|| self.broken(&error))?,
            AttemptResult::TimedOut => return Err(self.timed_out()),
        };
        Err(Failed::NotConnected(
            Box::new(unsent),
            std::io::ErrorKind::ConnectionReset.into(),
        ))
    }

    async fn over(&self, mut link: Link, request: Request<Body>) -> AttemptResult {
        let last_byte = Arc::clone(&link.last_byte);
        let sending = link.sender.try_send_request(request);
        match last_byte.within(self.timeout, sending).await {
            None => {
                link.connection.abort();
                AttemptResult::TimedOut
            }
            Some(Ok(response)) => {
                let connection = link.connection.clone();
                self.upstream.keep(link);
                AttemptResult::Answered(response, connection)
            }
            Some(Err(mut error)) => match error.take_message() {
                Some(request) => AttemptResult::Unsent(request),
                None => AttemptResult::Broken(error.into_error()),
            },
        }
    }

    fn app(&self) -> &Name {
        self.upstream.app()
    }

    fn broken(&self, error: &hyper::Error) -> Failed {
        let detail = format!("app `{}`: its instance broke off: {error}", self.app());
        Failed::Answered((StatusCode::BAD_GATEWAY, detail))
    }

    /// The status says whether the client or the instance timed out (RFC 9110 sections 15.5.9, 15.6.5).
    fn timed_out(&self) -> Failed {
        let seconds = self.timeout.as_secs_f64();
        Failed::Answered(if self.upload.waits_for_client() {
            let detail = format!("no more of the request's body came for {seconds} s");
            (StatusCode::REQUEST_TIMEOUT, detail)
        } else {
            let detail = format!(
                "app `{}`: its instance neither took nor sent anything for {seconds} s; `ingress.timeout_s` sets how long \
                 that may be",
                self.app()
            );
            (StatusCode::GATEWAY_TIMEOUT, detail)
        })
    }
}

/// A copy of a request that may be sent twice: one without effect and without a body.
fn repeatable(request: &Request<Body>) -> Option<Request<Body>> {
    let safe = matches!(*request.method(), Method::GET | Method::HEAD | Method::OPTIONS);
    let bare = request.body().is_end_stream() && !request.headers().contains_key(header::UPGRADE);
    if !safe || !bare {
        return None;
    }
    let mut copy = Request::new(Empty::<Bytes>::new().map_err(|never| match never {}).boxed());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    Some(copy)
}

/// Whether the instance closed the connection before it answered.
fn lost_race(error: &hyper::Error) -> bool {
    use std::error::Error;
    let reset = |cause: &(dyn Error + 'static)| {
        cause.downcast_ref::<std::io::Error>().is_some_and(|error| {
            matches!(
                error.kind(),
                std::io::ErrorKind::ConnectionReset | std::io::ErrorKind::BrokenPipe
            )
        })
    };
    error.is_incomplete_message()
        || error.is_canceled()
        || error.is_closed()
        || error.source().is_some_and(reset)
}

/// The resources that a request holds until the last byte of its answer.
struct Exchange {
    progress: Arc<Progress>,
    /// The connection to the instance.
    connection: AbortHandle,
    counted: InFlight,
    _slot: OwnedSemaphorePermit,
}

impl Drop for Exchange {
    fn drop(&mut self) {
        // The instance has answered without reading the whole request. It may never do so, and the client would wait.
        if !self.progress.ended() {
            self.connection.abort();
        }
    }
}

/// Returns the instance's answer to the client.
fn answer(
    mut response: Response<Incoming>,
    client_upgrade: Option<OnUpgrade>,
    exchange: Exchange,
) -> Result<Response<Body>, Refusal> {
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let Some(client) = client_upgrade else {
            let detail = "the instance changes to another protocol, which the request did not ask for";
            return Err((StatusCode::BAD_GATEWAY, detail.to_owned()));
        };
        let instance = hyper::upgrade::on(&mut response);
        headers::strip_hop_by_hop(response.headers_mut(), true);
        tokio::spawn(tunnel(client, instance, exchange));
        return Ok(response.map(|body| body.boxed()));
    }
    headers::strip_hop_by_hop(response.headers_mut(), false);
    *response.version_mut() = Version::HTTP_11;
    Ok(response.map(|body| {
        let exchange = Some(exchange);
        BodyExt::boxed(InFlightBody { body, exchange })
    }))
}

/// Copies both ways until one side ends.
async fn tunnel(client: OnUpgrade, instance: OnUpgrade, exchange: Exchange) {
    match tokio::try_join!(client, instance) {
        Ok((client, instance)) => {
            let (mut client, mut instance) = (TokioIo::new(client), TokioIo::new(instance));
            let both = tokio::io::copy_bidirectional(&mut client, &mut instance);
            if let Some(Err(error)) = exchange.counted.0.tunnels.run_until_cancelled(both).await {
                tracing::debug!(%error, "tunnel ended");
            }
        }
        Err(error) => tracing::debug!(%error, "upgrade failed"),
    }
    drop(exchange);
}

/// A body that counts as a request under way until its end.
struct InFlightBody {
    body: Incoming,
    exchange: Option<Exchange>,
}

impl hyper::body::Body for InFlightBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(None | Some(Err(_))) = polled {
            self.exchange = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

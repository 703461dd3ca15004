//! The HTTP listener: TLS, a limit on connections, time limits for clients, and a graceful end.
//!
//! It is a crate of its own so that release builds optimize it for speed, and the rest of the binary for size.

mod connection;
pub mod local;
mod slots;
#[cfg(test)]
mod tests;

use axum::Router;
use axum::response::IntoResponse;
use futures::TryFutureExt;
use futures::future::{Either, ready};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use nix::sys::socket::{setsockopt, sockopt};
use onward_access::{ApiTls, Required};
use onward_api::{Hosts, Peer};
use onward_node::{BoxFuture, Listener, Task};
use onward_servers_agents::Acceptor;
pub use slots::Limits;
use slots::{Slot, Slots};
use std::error::Error;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::LazyConfigAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{LocalPoolHandle, TaskTracker};
use tower::Layer;

/// The most requests at once on one HTTP/2 connection; further ones wait on it.
const REQUESTS_MAX: u32 = 1024;
/// The largest head of an HTTP/1 request. Each connection may buffer this much before its client has authenticated.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// The interval between pings to an HTTP/2 client, and the timeout for its reply.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// The idle time before the kernel sends keepalive probes to a client of another protocol, and their interval, in
/// seconds.
const PROBE_AFTER_S: u32 = 60;
const PROBE_EVERY_S: u32 = 15;
/// How long an idle connection that timed out may take to close gracefully.
const END_TIMEOUT: Duration = Duration::from_millis(500);
/// How long requests under way may take to end once the node is asked to stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client that connected just as the node stops may take to send its request.
const FIRST_TIMEOUT: Duration = Duration::from_millis(500);
/// The first byte of a TLS connection; no request without TLS begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// The options of the listener.
pub struct ServerOptions {
    pub router: Router,
    /// `None` on a node without keys, which speaks no TLS.
    pub https: Option<Https>,
    /// The host names that requests may use.
    pub hosts: Hosts,
    pub limits: Limits,
}

/// The TLS setup of a listener. Until access is required, it serves requests without TLS alike.
pub struct Https {
    pub tls: ApiTls,
    /// Takes the connections that agents open to the same port.
    pub agents: Option<Arc<Acceptor>>,
    pub required: Required,
    /// The router for requests without TLS once access is required.
    pub open: Router,
}

type Ended = Result<(), Box<dyn Error + Send + Sync>>;

/// How one connection is served, of whichever version of HTTP it speaks.
fn server(requests: connection::Started) -> auto::Builder<connection::Started> {
    let mut server = auto::Builder::new(requests);
    server
        .http1()
        .timer(TokioTimer::new())
        // The slot's timeout covers this.
        .header_read_timeout(None)
        .max_buf_size(HEAD_BYTES_MAX)
        .pipeline_flush(true);
    server
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .max_concurrent_streams(REQUESTS_MAX);
    server
}

/// Waits for a client's first step, with a short timeout that is shorter still once the node stops.
async fn in_time<T>(
    slot: &Slot,
    stop: &CancellationToken,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let stopping = async {
        stop.cancelled().await;
        tokio::time::sleep(FIRST_TIMEOUT).await;
    };
    tokio::select! {
        done = step => done,
        () = slot.silence() => Err(io::ErrorKind::TimedOut.into()),
        () = stopping => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Whether the client begins with a TLS handshake.
async fn speaks_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    let count = stream.peek(&mut first).await?;
    Ok(count == 1 && first == [TLS_HANDSHAKE])
}

/// Serves one connection, on the thread that this is called on.
async fn serve_connection(
    stream: io::Result<std::net::TcpStream>,
    slot: Arc<Slot>,
    served: Arc<ServerOptions>,
    stop: CancellationToken,
) -> Ended {
    let stream = TcpStream::from_std(stream?)?;
    let (peer, plain) = (slot.peer().clone(), Routes::of(&served, false));
    let Some(Https {
        tls,
        agents,
        required,
        open,
    }) = &served.https
    else {
        return serve_requests(stream, slot, peer, plain, stop).await;
    };
    if !in_time(&slot, &stop, speaks_tls(&stream)).await? {
        let was_required = required.get();
        let plain = Routes {
            restricted: Some((required.clone(), open.clone())),
            ..plain
        };
        let cut_off = async {
            required.wait().await;
            tokio::time::sleep(DRAIN_TIMEOUT).await;
        };
        return tokio::select! {
            ended = serve_requests(stream, slot, peer, plain, stop) => ended,
            () = cut_off, if !was_required => Ok(()),
        };
    }
    let hello = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream);
    let begun = in_time(&slot, &stop, Box::pin(hello)).await?;
    if let Some(agents) = agents
        && let Some(config) = agents.tls_for(begun.client_hello().alpn().into_iter().flatten())
    {
        let stream = in_time(&slot, &stop, Box::pin(begun.into_stream(config))).await?;
        return Ok(Box::pin(agents.accept(stream)).await?);
    }
    let stream = in_time(&slot, &stop, begun.into_stream(tls.server.clone())).await?;
    let encrypted = Routes::of(&served, true);
    let Some(chain) = stream.get_ref().1.peer_certificates() else {
        return serve_requests(stream, slot, peer, encrypted, stop).await;
    };
    let mut former_keys = tls.ended.clone();
    former_keys.mark_unchanged();
    let peer = peer.with_certificate(tls.client_of(chain));
    tokio::select! {
        ended = serve_requests(stream, slot, peer, encrypted, stop) => ended,
        // The certificate was issued by keys that have been retired.
        Ok(()) = former_keys.changed() => Ok(()),
    }
}

/// The routers for the requests of a connection.
struct Routes {
    router: Router,
    /// The router that replaces `router` once access is required.
    restricted: Option<(Required, Router)>,
    /// For connections from the network: the options to check before routing, and whether the request came with TLS.
    guard: Option<(Arc<ServerOptions>, bool)>,
}

impl Routes {
    fn of(served: &Arc<ServerOptions>, is_encrypted: bool) -> Self {
        Routes {
            router: served.router.clone(),
            restricted: None,
            guard: Some((Arc::clone(served), is_encrypted)),
        }
    }
}

/// Serves the requests of one connection: to its end, or until it is silent for too long, or, after `stop`, until its request is
/// answered.
async fn serve_requests(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    slot: Arc<Slot>,
    peer: Peer,
    routes: Routes,
    stop: CancellationToken,
) -> Ended {
    let peer = axum::Extension(peer);
    let (router, guard) = (TowerToHyperService::new(peer.layer(routes.router)), routes.guard);
    let restricted = routes.restricted;
    let restricted =
        restricted.map(|(required, router)| (required, TowerToHyperService::new(peer.layer(router))));
    let asked = Arc::clone(&slot);
    let service = service_fn(move |request| {
        let under_way = asked.request();
        let refused = guard
            .as_ref()
            .and_then(|(served, is_encrypted)| served.hosts.check(&request, *is_encrypted).err());
        let answer = match (refused, &restricted) {
            (Some(problem), _) => Either::Left(ready(Ok(problem.into_response()))),
            (None, Some((required, open))) if required.get() => Either::Right(open.call(request)),
            (None, _) => Either::Right(router.call(request)),
        };
        answer.map_ok(|answer| answer.map(|body| under_way.answer(body)))
    });
    let requests = connection::Started::default();
    let server = server(requests.clone());
    let connection = async {
        let mut connection = pin!(server.serve_connection_with_upgrades(TokioIo::new(stream), service));
        // hyper would close a new connection without reading the request that is on its way.
        let stopping = async {
            stop.cancelled().await;
            let first = async {
                while !slot.has_asked() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            drop(tokio::time::timeout(FIRST_TIMEOUT, first).await);
        };
        let is_silent = tokio::select! {
            biased;
            ended = connection.as_mut() => return ended,
            () = slot.silence() => true,
            () = stopping => false,
        };
        if is_silent && !slot.has_asked() {
            return Ok(());
        }
        connection.as_mut().graceful_shutdown();
        match is_silent {
            // The bytes received so far may never become a request.
            true => tokio::time::timeout(END_TIMEOUT, connection)
                .await
                .unwrap_or(Ok(())),
            false => connection.await,
        }
    };
    connection::run(connection, requests).await
}

/// Sends answers without delay, and lets the kernel detect peers that vanished.
fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &PROBE_AFTER_S)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &PROBE_EVERY_S)?;
    Ok(())
}

/// Serves on `listener` until `stop`, then lets requests under way finish.
///
/// Each connection stays on one of as many threads as there are processors. In tokio's pool, one thread waits for what comes in
/// and wakes another to look for more; with few clients that is a tenth of what a write costs.
pub fn serve(
    listener: Listener<TcpListener>,
    served: ServerOptions,
    task: Task,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        task.set("serves");
        let slots = Slots::new(served.limits);
        let served = Arc::new(served);
        let connections = TaskTracker::new();
        let threads = LocalPoolHandle::new(std::thread::available_parallelism().map_or(1, usize::from));
        loop {
            let (stream, from) = tokio::select! {
                () = stop.cancelled() => break,
                accepted = listener.accept() => match accepted {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        // Most likely the process has no file descriptor left, and the next accept would fail at once.
                        tracing::warn!(%error, "cannot accept an HTTP connection");
                        task.failed(format_args!("cannot accept a connection: {error}"));
                        tokio::time::sleep(Duration::from_millis(100)).await;
                        continue;
                    }
                },
            };
            if let Err(error) = prepare(&stream) {
                tracing::debug!(%error, %from, "cannot set socket options; using the kernel defaults");
            }
            let taken = tokio::select! {
                // A connection that was accepted is served, also where the node has begun to stop.
                biased;
                taken = slots.take(Peer::at(from.ip())) => taken,
                () = stop.cancelled() => break,
            };
            let (served, stop, counted) = (served.clone(), stop.clone(), connections.token());
            let stream = stream.into_std();
            threads.spawn_pinned(move || async move {
                let slot = Arc::clone(&taken.slot);
                let ended = tokio::select! {
                    ended = serve_connection(stream, Arc::clone(&slot), served, stop) => ended,
                    () = slot.wanted() => Ok(()),
                };
                if let Err(error) = ended {
                    tracing::debug!(%error, %from, "HTTP connection closed with an error");
                }
                drop((taken, counted));
            });
        }
        listener.close();
        task.set("draining requests");
        connections.close();
        if tokio::time::timeout(DRAIN_TIMEOUT, connections.wait())
            .await
            .is_err()
        {
            tracing::info!("shutdown timeout reached; aborted in-flight HTTP requests");
        }
    })
}

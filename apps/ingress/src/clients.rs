//! The connections of clients: accepted, served, and drained before the node stops.
//!
//! HTTP/1 has no way to tell a client that its idle connection is about to be closed, so a request that the client sends just
//! then is lost. Therefore a draining ingress first answers with `Connection: close` for a while, and then closes only the
//! connections that are still idle. New clients are served meanwhile.
//!
//! Each connection stays on one of as many threads as there are processors, so that no thread has to wake another for it.

use crate::hints::{Hinting, Hints};
use crate::shares::Shares;
use crate::{HEADER_BYTES_MAX, HEADERS_MAX, Ingress};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use nix::sys::socket::{setsockopt, sockopt};
use onward_node::{BoxFuture, Listener, Task};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::LocalPoolHandle;

/// How long a client may take to send a request's head, and how long its connection may be idle. Proxies keep idle
/// connections for a shorter time, so none of them sends a request into a connection that the ingress is closing.
const IDLE: Duration = Duration::from_secs(180);
/// How long a handshake of TLS may take.
const HANDSHAKE: Duration = Duration::from_secs(20);
/// How long idle connections stay open when the node goes down.
const LAST_CALL: Duration = Duration::from_secs(1);
/// How long requests under way may take when the node goes down.
const SHUTDOWN: Duration = Duration::from_secs(10);
/// How long requests may take that arrived while the ingress was draining.
const SHUTDOWN_LAST: Duration = Duration::from_secs(3);
/// How long a peer may be silent before the first keepalive probe, in seconds.
const PROBE_AFTER_S: u32 = 60;
/// The time between two keepalive probes, in seconds.
const PROBE_EVERY_S: u32 = 15;

/// Drains an ingress before its node stops: requests under way are finished, and new clients are served meanwhile.
#[derive(Debug, Clone, Default)]
pub struct Drain {
    requested: CancellationToken,
    finished: CancellationToken,
}

impl Drain {
    /// Begins to drain, and waits until that is done.
    pub async fn finished(&self) {
        self.requested.cancel();
        self.finished.cancelled().await;
    }
}

/// The other end of a connection.
pub(crate) struct Client {
    pub(crate) address: IpAddr,
    pub(crate) is_encrypted: bool,
    pub(crate) hints: Hints,
    /// The local and the remote address, if the client has the address of a trusted proxy.
    pub(crate) ends: Option<(SocketAddr, SocketAddr)>,
    /// Whether such a client is an app, once that was needed.
    pub(crate) is_app: OnceLock<bool>,
}

/// What connections share: how many there may be, and the threads that serve them.
struct Capacity {
    places: Arc<Semaphore>,
    shares: Shares<IpAddr>,
    threads: LocalPoolHandle,
}

/// Connections that end together.
#[derive(Default)]
struct Group {
    graceful: GracefulShutdown,
    /// Cancelled to close the connections that have not sent anything yet.
    closing: CancellationToken,
}

impl Group {
    /// Ends all connections, each after its current request.
    async fn end(self) {
        let last_call = Instant::now() + LAST_CALL;
        while self.graceful.count() > 0 && Instant::now() < last_call {
            sleep(Duration::from_millis(10)).await;
        }
        self.closing.cancel();
        self.graceful.shutdown().await;
    }

    /// As [`Group::end`], before the node stops: requests that take longer than `limit` are cut off then.
    async fn end_within(self, limit: Duration) {
        if timeout(limit, self.end()).await.is_err() {
            tracing::info!("ingress requests are still in flight and will be aborted when the node stops");
        }
    }
}

impl Ingress {
    /// Serves clients of `listener` until `token` is cancelled, and then the requests under way. The table follows the
    /// replica for as long.
    pub fn serve(
        self,
        listener: Listener<TcpListener>,
        drain: Drain,
        task: Task,
        token: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let served = CancellationToken::new();
            tokio::spawn(self.clone().follow(served.clone()));
            let _ends = (served.drop_guard(), drain.finished.clone().drop_guard());
            let (mut earlier, mut later) = (Group::default(), Group::default());
            let capacity = Capacity {
                places: Arc::new(Semaphore::new(self.connections_max())),
                shares: Shares::of(self.connections_max()),
                threads: LocalPoolHandle::new(std::thread::available_parallelism().map_or(1, usize::from)),
            };
            let asked = async {
                tokio::select! {
                    () = drain.requested.cancelled() => {}
                    () = token.cancelled() => {}
                }
            };
            self.accept(&listener, &capacity, &mut earlier, &task, asked)
                .await;
            self.shared.draining.cancel();
            let left = async {
                earlier.end_within(SHUTDOWN).await;
                drain.finished.cancel();
                token.cancelled().await;
            };
            self.accept(&listener, &capacity, &mut later, &task, left).await;
            listener.close();
            self.shared.https.get().inspect(|https| https.listener.close());
            later.end_within(SHUTDOWN_LAST).await;
        })
    }

    /// Accepts connections until `end`.
    async fn accept(
        &self,
        listener: &Listener<TcpListener>,
        Capacity {
            places,
            shares,
            threads,
        }: &Capacity,
        group: &mut Group,
        task: &Task,
        end: impl Future<Output = ()>,
    ) {
        let mut builder = auto::Builder::new(TokioExecutor::new());
        builder
            .http1()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE)
            .max_headers(HEADERS_MAX)
            .max_buf_size(HEADER_BYTES_MAX);
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_header_list_size(HEADER_BYTES_MAX as u32);
        let builder = Arc::new(builder);
        let mut end = pin!(end);
        loop {
            if places.available_permits() == 0 {
                task.set("connection limit reached; new connections must wait");
                // Closing the idle connections makes room.
                tokio::spawn(std::mem::take(group).end());
            }
            let place = tokio::select! {
                () = &mut end => return,
                place = Arc::clone(places).acquire_owned() => place.expect("the semaphore is never closed"),
            };
            task.set("serves");
            let ((stream, peer), is_encrypted) = tokio::select! {
                () = &mut end => return,
                accepted = self.next_client(listener) => match accepted {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        // Most likely the process has no file descriptor left, and will get some back.
                        tracing::warn!(%error, "the ingress cannot accept a connection");
                        task.failed(format_args!("cannot accept a connection: {error}"));
                        sleep(Duration::from_millis(50)).await;
                        continue;
                    }
                },
            };
            // A dual-stack socket shows IPv4 clients as `::ffff:192.0.2.1`.
            let address = peer.ip().to_canonical();
            let share = shares.take(address);
            let is_trusted = self.shared.settings.get().trusted_proxies.contain(address);
            if share.is_none() && !is_trusted {
                continue;
            }
            let local = is_trusted.then(|| stream.local_addr().ok()).flatten();
            if let Err(error) = prepare(&stream, self.shared.settings.get().timeout) {
                tracing::debug!(%peer, %error, "cannot set socket options on a client connection; using kernel defaults");
            }
            let (watcher, closing) = (group.graceful.watcher(), group.closing.clone());
            let (ingress, builder, stream) = (self.clone(), Arc::clone(&builder), stream.into_std());
            let client = Client {
                address,
                is_encrypted,
                hints: Hints::default(),
                ends: local.map(|local| (local, peer)),
                is_app: OnceLock::new(),
            };
            threads.spawn_pinned(move || async move {
                if let Ok(stream) = stream.and_then(TcpStream::from_std) {
                    ingress
                        .connection(&builder, stream, client, watcher, closing)
                        .await;
                }
                drop((place, share));
            });
        }
    }

    /// The next connection at either port, and whether it is that for TLS.
    async fn next_client(
        &self,
        plain: &Listener<TcpListener>,
    ) -> io::Result<((TcpStream, SocketAddr), bool)> {
        let Some(https) = self.shared.https.get() else {
            return Ok((plain.accept().await?, false));
        };
        tokio::select! {
            accepted = plain.accept() => Ok((accepted?, false)),
            accepted = https.listener.accept() => Ok((accepted?, true)),
        }
    }

    /// Serves one connection.
    async fn connection(
        self,
        builder: &auto::Builder<TokioExecutor>,
        stream: TcpStream,
        client: Client,
        watcher: Watcher,
        closing: CancellationToken,
    ) {
        // hyper has no time limit for the first byte of a connection.
        let Some(Ok(Ok(()))) = closing
            .run_until_cancelled(timeout(IDLE, stream.readable()))
            .await
        else {
            return;
        };
        let Some(https) = self.shared.https.get().filter(|_| client.is_encrypted) else {
            return Box::pin(self.requests(builder, stream, client, watcher)).await;
        };
        let opened = async {
            let Some(mut stream) = timeout(HANDSHAKE, self.accept_tls(https, stream)).await?? else {
                return Ok(None);
            };
            timeout(IDLE, stream.fill_buf()).await??;
            io::Result::Ok(Some(stream))
        };
        match closing.run_until_cancelled(Box::pin(opened)).await {
            Some(Ok(Some(stream))) => Box::pin(self.requests(builder, stream, client, watcher)).await,
            Some(Err(error)) => tracing::debug!(client = %client.address, %error, "TLS handshake failed"),
            Some(Ok(None)) | None => {}
        }
    }

    /// Serves the requests of one connection.
    async fn requests(
        self,
        builder: &auto::Builder<TokioExecutor>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        client: Client,
        watcher: Watcher,
    ) {
        let (address, stream, client) = (
            client.address,
            Hinting(stream, client.hints.clone()),
            Arc::new(client),
        );
        let service = service_fn(move |request| {
            let (ingress, client) = (self.clone(), Arc::clone(&client));
            async move { Ok::<_, std::convert::Infallible>(ingress.handle(&client, request).await) }
        });
        let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        if let Err(error) = watcher.watch(connection.into_owned()).await {
            tracing::debug!(client = %address, %error, "client connection closed with an error");
        }
    }
}

/// Has the kernel probe a silent connection. Event streams and WebSockets may be silent for hours, and a peer that lost its
/// power closes nothing.
pub fn notice_loss(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    setsockopt(stream, sockopt::TcpKeepIdle, &PROBE_AFTER_S)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &PROBE_EVERY_S)?;
    Ok(())
}

fn prepare(stream: &TcpStream, timeout: Duration) -> std::io::Result<()> {
    notice_loss(stream)?;
    // This ends connections whose client does not accept the data sent to it.
    let timeout = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    setsockopt(stream, sockopt::TcpUserTimeout, &timeout)?;
    Ok(())
}

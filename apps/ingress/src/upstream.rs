//! One instance as the ingress sees it: its idle connections, and the number of requests under way, which a drain waits for.

use crate::link::Link;
use crate::reach::Reach;
use crate::table::{Key, key};
use crate::upload::Upload;
use crate::wire::{LastByte, Wire};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use onward_node::Stream;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Active;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// How long a connection may be idle. Servers close idle connections themselves, gunicorn after two seconds, and a request
/// that is sent into a connection that is being closed may be lost.
const IDLE: Duration = Duration::from_secs(1);
/// A replica is avoided once a connection takes this long, because clients may give up before the attempt times out.
const CONNECT_SLOW: Duration = Duration::from_millis(250);
/// The pause between attempts to connect to an avoided replica.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The most idle connections of one instance.
const IDLE_MAX: usize = 256;
/// Up to this many requests in flight, a thread borrows the connections of others, because the instance may accept only a few.
/// Beyond that it opens its own: each response on a borrowed connection wakes two threads.
const SHARING_MAX: usize = 16;

/// An instance to send requests to.
pub(crate) struct Upstream {
    key: Key,
    pub(crate) active: Active,
    /// Whether it runs on this node.
    pub(crate) is_local: bool,
    /// Whether it stands for the instance's node, which serves the instance's directories.
    serves_files: bool,
    files: OnceLock<Arc<Upstream>>,
    in_flight: AtomicUsize,
    /// Whether requests go to another instance now, so that no connection is kept.
    retired: AtomicBool,
    idle: Mutex<Vec<(Instant, Link)>>,
    shared: Mutex<Option<SharedLink>>,
    /// Whether a task is running that closes expired connections in `idle`.
    watched: AtomicBool,
    /// Whether the last connection attempt was slow or failed.
    avoided: AtomicBool,
    /// Whether it failed. Slowness alone does not end sticky sessions.
    failed: AtomicBool,
    /// Ends its WebSockets, which would never end by themselves.
    pub(crate) tunnels: CancellationToken,
}

/// Decides whether a request abandons a slow connection attempt in favor of another replica.
pub(crate) type GivesUp<'a> = &'a (dyn Fn() -> bool + Sync);

/// A connection by HTTP/2, which all requests share.
pub(crate) type SharedLink = (http2::SendRequest<Upload>, Arc<LastByte>);

impl Upstream {
    pub(crate) fn new(app: &Name, active: &Active, is_local: bool) -> Self {
        Upstream {
            key: key(app, active),
            active: active.clone(),
            is_local,
            serves_files: false,
            files: OnceLock::new(),
            in_flight: AtomicUsize::new(0),
            retired: AtomicBool::new(false),
            idle: Mutex::default(),
            shared: Mutex::default(),
            watched: AtomicBool::new(false),
            avoided: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            tunnels: CancellationToken::new(),
        }
    }

    /// The upstream for the files of this instance.
    pub(crate) fn files(&self) -> &Arc<Upstream> {
        self.files.get_or_init(|| {
            Arc::new(Upstream {
                serves_files: true,
                ..Upstream::new(self.app(), &self.active, self.is_local)
            })
        })
    }

    async fn open(&self, reach: &Reach) -> std::io::Result<Stream> {
        if self.serves_files {
            reach.connect_to_files(self.active.node).await
        } else {
            reach.connect(self.app(), &self.active).await
        }
    }

    pub(crate) fn key(&self) -> &Key {
        &self.key
    }

    pub(crate) fn app(&self) -> &Name {
        &self.key.0
    }

    #[cfg(test)]
    pub(crate) fn port(&self) -> u16 {
        self.active.port
    }

    /// Requests that this ingress has under way there.
    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::SeqCst) + self.files.get().map_or(0, |files| files.in_flight())
    }

    /// Counts a request until the guard is dropped.
    pub(crate) fn enter(self: &Arc<Self>) -> InFlight {
        self.in_flight.fetch_add(1, Ordering::SeqCst);
        InFlight(Arc::clone(self))
    }

    /// Closes idle connections. Requests under way finish; new ones go to another instance.
    pub(crate) fn retire(&self) {
        self.retired.store(true, Ordering::SeqCst);
        self.idle().clear();
        self.shared().take();
        self.files.get().inspect(|files| files.retire());
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::SeqCst)
    }

    /// Whether other replicas are tried first.
    pub(crate) fn is_avoided(&self) -> bool {
        self.avoided.load(Ordering::SeqCst) || self.files.get().is_some_and(|files| files.is_avoided())
    }

    /// Whether the last connection attempt failed.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        self.failed.load(Ordering::SeqCst)
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<(Instant, Link)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn shared(&self) -> std::sync::MutexGuard<'_, Option<SharedLink>> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An idle connection, if there is one; rather one of this thread.
    pub(crate) fn reuse(&self) -> Option<Link> {
        let here = std::thread::current().id();
        loop {
            let mut idle = self.idle();
            let own = idle.iter().rposition(|(_, link)| link.thread == here);
            let other = idle
                .len()
                .checked_sub(1)
                .filter(|_| self.in_flight() <= SHARING_MAX);
            let place = own.or(other)?;
            let (since, mut link) = idle.remove(place);
            drop(idle);
            if since.elapsed() <= IDLE && link.is_still_free() {
                return Some(link);
            }
        }
    }

    /// A new connection.
    pub(crate) async fn connect(
        self: &Arc<Self>,
        reach: &Reach,
        gives_up: GivesUp<'_>,
    ) -> std::io::Result<Link> {
        Link::over(self.dial(reach, gives_up).await?).await
    }

    /// The connection by HTTP/2, which is made if there is none.
    pub(crate) async fn connect_shared(
        self: &Arc<Self>,
        reach: &Reach,
        gives_up: GivesUp<'_>,
    ) -> std::io::Result<SharedLink> {
        if let Some(link) = self.shared().clone().filter(|(sender, _)| !sender.is_closed()) {
            return Ok(link);
        }
        let (stream, last_byte) = (self.dial(reach, gives_up).await?, LastByte::now());
        let made = http2::handshake(
            TokioExecutor::new(),
            TokioIo::new(Wire::new(stream, Arc::clone(&last_byte))),
        );
        let (sender, connection) = made.await.map_err(std::io::Error::other)?;
        tokio::spawn(connection);
        let link = (sender, last_byte);
        let mut shared = self.shared();
        *shared = (!self.is_retired()).then(|| link.clone());
        Ok(link)
    }

    async fn dial(self: &Arc<Self>, reach: &Reach, gives_up: GivesUp<'_>) -> std::io::Result<Stream> {
        let mut connecting = pin!(self.open(reach));
        let connected = match tokio::time::timeout(CONNECT_SLOW, &mut connecting).await {
            Ok(connected) => connected,
            Err(_) => {
                self.avoid(reach);
                if gives_up() {
                    return Err(std::io::ErrorKind::TimedOut.into());
                }
                connecting.await
            }
        };
        self.record(connected.is_ok());
        if connected.is_err() {
            self.avoid(reach);
        }
        connected
    }

    fn record(&self, is_connected: bool) {
        self.failed.store(!is_connected, Ordering::SeqCst);
        self.avoided.fetch_and(!is_connected, Ordering::SeqCst);
    }

    /// Avoids the replica until it accepts a connection. A background task finds that out, so that no request has to.
    fn avoid(self: &Arc<Self>, reach: &Reach) {
        if self.avoided.swap(true, Ordering::SeqCst) {
            return;
        }
        let (weak, reach) = (Arc::downgrade(self), reach.clone());
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(PROBE_INTERVAL).await;
                let Some(upstream) = weak.upgrade().filter(|it| it.is_avoided() && !it.is_retired()) else {
                    return;
                };
                let is_connected = upstream.open(&reach).await.is_ok();
                upstream.record(is_connected);
                if is_connected {
                    return;
                }
            }
        });
    }

    /// Keeps a connection that is free for the next request.
    pub(crate) fn keep(self: &Arc<Self>, link: Link) {
        let mut idle = self.idle();
        if self.is_retired() || idle.len() >= IDLE_MAX {
            return;
        }
        idle.push((Instant::now(), link));
        if !self.watched.swap(true, Ordering::SeqCst) {
            let upstream = Arc::clone(self);
            tokio::spawn(async move { upstream.close_idle().await });
        }
    }

    /// Closes connections that have been idle for too long, until none is left: an instance may take one connection at a time.
    async fn close_idle(&self) {
        loop {
            tokio::time::sleep(IDLE / 2).await;
            let mut idle = self.idle();
            idle.retain(|(since, _)| since.elapsed() < IDLE);
            if idle.is_empty() {
                self.watched.store(false, Ordering::SeqCst);
                return;
            }
        }
    }
}

/// A request under way.
pub(crate) struct InFlight(pub(crate) Arc<Upstream>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::SeqCst);
    }
}

//! One instance as the ingress sees it: its idle connections, and the number of requests under way, which a drain waits for.

use crate::reach::Reach;
use crate::table::{Key, key};
use crate::wire::{LastByte, Wire};
use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::instances::Active;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

/// The body of a request to an instance, or of its answer.
pub(crate) type Body = BoxBody<Bytes, hyper::Error>;

/// How long a connection may be idle. Servers close idle connections themselves, gunicorn after two seconds, and a request
/// that is sent into a connection that is being closed may be lost.
const IDLE: Duration = Duration::from_secs(1);
/// How long other instances are preferred to one that could not be connected to.
const AVOIDED: Duration = Duration::from_secs(2);
/// The most idle connections of one instance.
const IDLE_MAX: usize = 256;

/// An instance to send requests to.
#[derive(Debug)]
pub(crate) struct Upstream {
    key: Key,
    active: Active,
    in_flight: AtomicUsize,
    /// Whether requests go to another instance now, so that no connection is kept.
    retired: AtomicBool,
    idle: Mutex<Vec<(Instant, Link)>>,
    /// Whether a task is running that closes expired connections in `idle`.
    watched: AtomicBool,
    /// When a connection attempt last failed.
    missed: Mutex<Option<Instant>>,
    /// Ends its WebSockets, which would never end by themselves.
    pub(crate) tunnels: CancellationToken,
}

/// A connection to an instance.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) sender: SendRequest<Body>,
    pub(crate) last_byte: Arc<LastByte>,
    /// The task that reads and writes it.
    pub(crate) connection: AbortHandle,
}

impl Upstream {
    pub(crate) fn new(app: &Name, active: &Active) -> Self {
        Upstream {
            key: key(app, active),
            active: active.clone(),
            in_flight: AtomicUsize::new(0),
            retired: AtomicBool::new(false),
            idle: Mutex::default(),
            watched: AtomicBool::new(false),
            missed: Mutex::default(),
            tunnels: CancellationToken::new(),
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
        self.in_flight.load(Ordering::SeqCst)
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
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::SeqCst)
    }

    fn missed(&self) -> std::sync::MutexGuard<'_, Option<Instant>> {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a connection attempt failed lately, so that other instances are tried first.
    pub(crate) fn is_out_of_reach(&self) -> bool {
        self.missed().is_some_and(|at| at.elapsed() < AVOIDED)
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<(Instant, Link)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An idle connection, if there is one.
    pub(crate) fn reuse(&self) -> Option<Link> {
        let mut idle = self.idle();
        while let Some((since, link)) = idle.pop() {
            if since.elapsed() > IDLE {
                // The others have been idle for even longer.
                idle.clear();
            } else if link.sender.is_ready() && !link.sender.is_closed() {
                return Some(link);
            }
        }
        None
    }

    /// A new connection.
    pub(crate) async fn connect(&self, reach: &Reach) -> std::io::Result<Link> {
        let connected = reach.connect(self.app(), &self.active).await;
        *self.missed() = connected.is_err().then(Instant::now);
        let stream = connected?;
        let last_byte = LastByte::now();
        let wire = Wire::new(stream, Arc::clone(&last_byte));
        let (sender, connection) = http1::handshake(TokioIo::new(wire))
            .await
            .map_err(std::io::Error::other)?;
        let task = tokio::spawn(async move {
            if let Err(error) = connection.with_upgrades().await {
                tracing::debug!(%error, "upstream connection ended");
            }
        });
        Ok(Link {
            sender,
            last_byte,
            connection: task.abort_handle(),
        })
    }

    /// Keeps a connection for the next request, once the present one is through.
    pub(crate) fn keep(self: &Arc<Self>, mut link: Link) {
        let upstream = Arc::clone(self);
        tokio::spawn(async move {
            if link.sender.ready().await.is_err() {
                return;
            }
            {
                let mut idle = upstream.idle();
                if upstream.is_retired() || idle.len() >= IDLE_MAX {
                    return;
                }
                idle.push((Instant::now(), link));
                if upstream.watched.swap(true, Ordering::SeqCst) {
                    return;
                }
            }
            upstream.close_idle().await;
        });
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
#[derive(Debug)]
pub(crate) struct InFlight(pub(crate) Arc<Upstream>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::SeqCst);
    }
}

//! The open connections: their idle timeouts, and which are closed when there are too many.
//!
//! Anonymous clients cannot displace others: a client that has signed in keeps its slot. When no slot is free,
//! anonymous connections are closed, first those without a request under way, and of these the longest idle.

use axum::body::{Body, Bytes};
use hyper::body::{Frame, SizeHint};
use onward_api::Peer;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The pause between two tries to find a slot.
const RETRY: Duration = Duration::from_millis(100);

/// The limits on the number of connections and on their idle time.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The most at once; further ones wait in the kernel's queue.
    pub connections: usize,
    /// The timeout for the head of the first request.
    pub first: Duration,
    /// The idle timeout between two requests. Clients keep idle connections for a shorter time, so none of them sends a
    /// request into a connection that is being closed.
    pub silent: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connections: 16_384,
            first: Duration::from_secs(10),
            silent: Duration::from_secs(180),
        }
    }
}

/// One connection.
pub struct Slot {
    peer: Peer,
    limits: Limits,
    opened: Instant,
    has_asked: AtomicBool,
    /// The requests under way, and their answers.
    requests: AtomicUsize,
    /// When `requests` last changed, in ms after the connection was opened.
    changed_ms: AtomicU64,
    /// Another connection needs the slot.
    is_wanted: CancellationToken,
}

impl Slot {
    /// A new slot, which no other connection needs yet.
    pub fn new(peer: Peer, limits: Limits) -> Self {
        Slot {
            peer,
            limits,
            opened: Instant::now(),
            has_asked: AtomicBool::new(false),
            requests: AtomicUsize::new(0),
            changed_ms: AtomicU64::new(0),
            is_wanted: CancellationToken::new(),
        }
    }

    /// The client of the connection.
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    pub fn has_asked(&self) -> bool {
        self.has_asked.load(Relaxed)
    }

    fn touch(&self) {
        let now = self.opened.elapsed().as_millis();
        self.changed_ms
            .store(u64::try_from(now).unwrap_or(u64::MAX), Relaxed);
    }

    /// The time since `requests` last changed.
    fn unchanged(&self) -> Duration {
        let changed = Duration::from_millis(self.changed_ms.load(Relaxed));
        self.opened.elapsed().saturating_sub(changed)
    }

    /// Records the start of a request.
    pub fn request(self: &Arc<Self>) -> UnderWay {
        self.requests.fetch_add(1, Relaxed);
        self.has_asked.store(true, Relaxed);
        self.touch();
        UnderWay(Arc::clone(self))
    }

    /// Returns once the connection's idle timeout has passed.
    pub async fn silence(&self) {
        loop {
            let limit = match self.has_asked() {
                true => self.limits.silent,
                false => self.limits.first,
            };
            let left = match self.requests.load(Relaxed) {
                0 => limit.saturating_sub(self.unchanged()),
                _ => limit,
            };
            if left.is_zero() {
                return;
            }
            // The first request may come meanwhile.
            sleep(left.min(self.limits.silent)).await;
        }
    }

    /// Returns when another connection needs the slot, so that this one must close at once.
    pub async fn wanted(&self) {
        self.is_wanted.cancelled().await;
    }
}

/// A request, until its answer is sent or abandoned.
pub struct UnderWay(Arc<Slot>);

impl UnderWay {
    pub fn answer(self, body: Body) -> Answer {
        Answer { body, _request: self }
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.touch();
        self.0.requests.fetch_sub(1, Relaxed);
    }
}

/// The body of an answer, with the request that it is for.
pub struct Answer {
    body: Body,
    _request: UnderWay,
}

impl hyper::body::Body for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// All slots of a listener.
pub struct Slots {
    limits: Limits,
    free: Arc<Semaphore>,
    /// The slots in use, in order of arrival.
    taken: Mutex<BTreeMap<u64, Arc<Slot>>>,
}

/// A slot, until it is dropped.
pub struct SlotGuard {
    pub slot: Arc<Slot>,
    number: u64,
    of: Arc<Slots>,
    _permit: OwnedSemaphorePermit,
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        self.of.lock().remove(&self.number);
    }
}

impl Slots {
    pub fn new(limits: Limits) -> Arc<Self> {
        Arc::new(Slots {
            limits,
            free: Arc::new(Semaphore::new(limits.connections)),
            taken: Mutex::default(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Slot>>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a slot for a new connection. Only clients that signed in can keep it waiting.
    pub async fn take(self: &Arc<Self>, peer: Peer) -> SlotGuard {
        let permit = loop {
            if self.free.available_permits() == 0 {
                self.make_room();
            }
            if let Ok(permit) = timeout(RETRY, Arc::clone(&self.free).acquire_owned()).await {
                break permit.expect("the semaphore is never closed");
            }
        };
        let slot = Arc::new(Slot::new(peer, self.limits));
        let mut taken = self.lock();
        let number = taken.last_key_value().map_or(0, |(last, _)| last + 1);
        taken.insert(number, Arc::clone(&slot));
        drop(taken);
        SlotGuard {
            slot,
            number,
            of: Arc::clone(self),
            _permit: permit,
        }
    }

    /// Closes some anonymous connections: several at once, since this scans all slots.
    fn make_room(&self) {
        let taken = self.lock();
        let mut strangers: Vec<_> = taken
            .values()
            .filter(|slot| !slot.peer.has_signed_in())
            .map(|slot| {
                let is_busy = slot.requests.load(Relaxed) > 0;
                ((is_busy, std::cmp::Reverse(slot.unchanged())), slot)
            })
            .collect();
        let count = (self.limits.connections / 64 + 1).min(strangers.len());
        if count == 0 {
            return;
        }
        strangers.select_nth_unstable_by_key(count - 1, |(order, _)| *order);
        for (_, slot) in &strangers[..count] {
            slot.is_wanted.cancel();
        }
        tracing::debug!(
            count,
            "connection limit reached; closing unauthenticated connections"
        );
    }
}

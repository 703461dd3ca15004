//! Reads request bodies into memory, within limits on size and time.
//!
//! Each route limits its body, but all bodies together would still exceed a node's memory, so they share one budget.
//! Received bytes count, not announced ones. One token can use half of the budget, one team a quarter, and all
//! unauthenticated clients together an eighth, so that none of them can block the others.

use crate::server::app::{App, Limits};
use crate::server::problem::{BODY_INVALID, BODY_TIMEOUT, BODY_TOO_LARGE, OVERLOADED, Problem};
use crate::server::request::not_encoded;
use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use http::{HeaderMap, header};
use http_body_util::BodyExt;
use onward_access::{Caller, Party, Session};
use onward_node::{Metric, Reading};
use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// The slowest average rate at which an authenticated client may send a body, in bytes per second.
const RATE_MIN: u64 = 16 << 10;
/// How much of a refused body is read, and for how long, so that its sender sees the response.
const DISCARD_BYTES_MAX: usize = 32 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// Whose share of the budget a body uses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Sender {
    Unauthenticated,
    Token(String),
    Team(String),
    /// The local socket, a member, or any client of a cluster that does not require access.
    Trusted,
}

impl Sender {
    /// The sender of a request, from the session that the route's access check gave it.
    pub(crate) fn of(session: Option<&Session>) -> Self {
        match session.map(|it| (it.caller(), it.party())) {
            Some((Caller::Anybody, _)) => Sender::Unauthenticated,
            Some((_, Party::Team(team))) => Sender::Team(team),
            Some((Caller::Token(name), _)) => Sender::Token(name.clone()),
            Some((Caller::Trusted, _)) | None => Sender::Trusted,
        }
    }

    /// When the next chunk of a body is due, after `received` bytes.
    fn deadline(&self, limits: &Limits, started: Instant, received: usize) -> Instant {
        if *self == Sender::Unauthenticated {
            return started + Duration::from_millis(limits.unauthenticated_body_ms);
        }
        let idle = Duration::from_millis(limits.body_idle_ms);
        let earned = Duration::from_secs(received as u64 / RATE_MIN);
        Instant::now().min(started + earned) + idle
    }

    fn timed_out(&self, limits: &Limits, received: usize) -> Problem {
        let rule = if *self == Sender::Unauthenticated {
            format!(
                "a request without a token must send its body within {} ms",
                limits.unauthenticated_body_ms
            )
        } else {
            format!(
                "the body must arrive at {} KiB/s or faster, and pause for at most {} ms",
                RATE_MIN >> 10,
                limits.body_idle_ms
            )
        };
        BODY_TIMEOUT.because(format!(
            "the request body timed out after {received} bytes: {rule}"
        ))
    }
}

/// The bytes of all bodies that are being received.
pub(crate) struct Receiving {
    bytes: AtomicUsize,
    max: usize,
    /// The bytes of each sender's incomplete bodies.
    shares: Mutex<HashMap<Sender, usize>>,
    turned_away: AtomicU64,
}

/// One body's part of the budget, released on drop.
struct Reservation<'a> {
    of: &'a Receiving,
    sender: &'a Sender,
    bytes: usize,
    /// The part of `bytes` that counts towards the sender's share.
    share_bytes: usize,
}

impl Receiving {
    pub(crate) fn new(max: usize) -> Self {
        Receiving {
            bytes: AtomicUsize::new(0),
            max,
            shares: Mutex::default(),
            turned_away: AtomicU64::new(0),
        }
    }

    /// The bodies that were turned away.
    pub(crate) fn metric(&self) -> Metric {
        Metric::new(
            "onward_http_bodies_overloaded_total",
            "Request bodies rejected because the node was receiving too much data concurrently.",
            Reading::Counter(self.turned_away.load(Relaxed)),
        )
    }

    fn shares(&self) -> MutexGuard<'_, HashMap<Sender, usize>> {
        self.shares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn overloaded(&self, from: &str, max: usize) -> Problem {
        self.turned_away.fetch_add(1, Relaxed);
        OVERLOADED.because(format!(
            "this node is receiving too many request bodies from {from} (maximum {max} bytes at a time); retry in a \
             moment, or use another node"
        ))
    }
}

impl Reservation<'_> {
    /// Reserves a chunk. The last chunk is never held while the node waits for the client, so it does not count towards
    /// the sender's share: small requests succeed even when stalled ones have used up that share.
    fn add(&mut self, bytes: usize, is_last: bool) -> Result<(), Problem> {
        self.bytes += bytes;
        if self.of.bytes.fetch_add(bytes, Relaxed).saturating_add(bytes) > self.of.max {
            return Err(self.of.overloaded("all clients", self.of.max));
        }
        if is_last {
            return Ok(());
        }
        let (from, max) = match self.sender {
            Sender::Unauthenticated => ("unauthenticated clients", self.of.max / 8),
            Sender::Token(_) => ("your token", self.of.max / 2),
            Sender::Team(_) => ("your team", self.of.max / 4),
            Sender::Trusted => return Ok(()),
        };
        self.share_bytes += bytes;
        let mut shares = self.of.shares();
        let share = shares.entry(self.sender.clone()).or_default();
        *share += bytes;
        if *share > max {
            return Err(self.of.overloaded(from, max));
        }
        Ok(())
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.of.bytes.fetch_sub(self.bytes, Relaxed);
        if self.share_bytes == 0 {
            return;
        }
        let mut shares = self.of.shares();
        let left = shares.remove(self.sender).unwrap_or_default() - self.share_bytes;
        if left > 0 {
            shares.insert(self.sender.clone(), left);
        }
    }
}

/// Reads a whole body of at most `max` bytes.
pub(crate) async fn read_body(
    headers: &HeaderMap,
    mut body: Body,
    app: &App,
    sender: &Sender,
    max: usize,
) -> Result<Bytes, Problem> {
    not_encoded(headers)?;
    let announced = headers
        .get(header::CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok()?.parse::<usize>().ok());
    if announced.is_some_and(|length| length > max) {
        // A client that waits for `100 Continue` has sent nothing yet.
        if !headers.contains_key(header::EXPECT) {
            discard(body).await;
        }
        return Err(too_large(max));
    }
    let read = collect(&mut body, app, sender, max).await;
    if let Err(problem) = &read
        && [BODY_TOO_LARGE.code, OVERLOADED.code].contains(&problem.0.code.as_str())
    {
        discard(body).await;
    }
    read
}

async fn collect(body: &mut Body, app: &App, sender: &Sender, max: usize) -> Result<Bytes, Problem> {
    let limits = &app.dependencies.limits;
    let started = Instant::now();
    let mut reservation = Reservation {
        of: &app.receiving,
        sender,
        bytes: 0,
        share_bytes: 0,
    };
    let mut parts = BytesMut::new();
    loop {
        let next = timeout_at(sender.deadline(limits, started, parts.len()), body.frame()).await;
        let Some(frame) = next.map_err(|_| sender.timed_out(limits, parts.len()))? else {
            return Ok(parts.freeze());
        };
        let frame =
            frame.map_err(|error| BODY_INVALID.because(format!("cannot read the request body: {error}")))?;
        let Ok(bytes) = frame.into_data() else { continue };
        if parts.len() + bytes.len() > max {
            return Err(too_large(max));
        }
        let is_last = body.is_end_stream();
        reservation.add(bytes.len(), is_last)?;
        // Most bodies come in one chunk, which needs no copy.
        if is_last && parts.is_empty() {
            return Ok(bytes);
        }
        parts.extend_from_slice(&bytes);
    }
}

fn too_large(max: usize) -> Problem {
    BODY_TOO_LARGE.because(format!(
        "request body too large (maximum {max} bytes for this endpoint)"
    ))
}

/// Reads and discards the body: a client that is cut off while it sends sees a broken pipe and not the reason.
async fn discard(mut body: Body) {
    let read = async {
        let mut seen = 0;
        while let Some(Ok(frame)) = body.frame().await {
            seen += frame.data_ref().map_or(0, Bytes::len);
            if seen > DISCARD_BYTES_MAX {
                break;
            }
        }
    };
    let _ = timeout(DISCARD_TIMEOUT, read).await;
}

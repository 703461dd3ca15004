//! The body of a request on its way to an instance.
//!
//! Many clients send the whole body before they read the answer. A client whose connection is closed while it sends gets a
//! reset in place of the answer (RFC 9112 section 9.6). So the ingress reads what an instance leaves unread, for a while.

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Sleep;

/// How long the ingress reads a body that the instance does not take.
const LINGER: Duration = Duration::from_secs(30);
/// How long an instance may take to answer `Expect`; many never do.
const CONTINUE: Duration = Duration::from_secs(1);

/// How much of a body has arrived.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    waits: AtomicBool,
    /// Whether the instance has said that it wants the body.
    is_wanted: AtomicBool,
    is_too_large: AtomicBool,
}

impl Progress {
    /// Whether the instance waits for bytes that the client has not sent yet.
    pub(crate) fn waits_for_client(&self) -> bool {
        self.waits.load(Ordering::Relaxed)
    }

    /// Whether the client has sent more than it may.
    pub(crate) fn is_too_large(&self) -> bool {
        self.is_too_large.load(Ordering::Relaxed)
    }

    /// Lets a client send its body that has asked first.
    pub(crate) fn go_on(&self) {
        self.is_wanted.store(true, Ordering::Relaxed);
    }
}

/// The body of a request.
#[derive(Default)]
pub(crate) struct Upload {
    /// `None` once it was read to its end.
    body: Option<Incoming>,
    /// While a client with `Expect: 100-continue` waits: it begins to send once the body is read.
    asking: Option<Pin<Box<Sleep>>>,
    /// How many more bytes it may have.
    room: Option<u64>,
    progress: Arc<Progress>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, asks_first: bool) -> Self {
        Upload {
            body: Some(body).filter(|body| !body.is_end_stream()),
            asking: asks_first.then(|| Box::pin(tokio::time::sleep(CONTINUE))),
            room: None,
            progress: Arc::default(),
        }
    }

    /// Makes it fail beyond so many bytes; returns whether it may keep within them.
    pub(crate) fn limit(&mut self, bytes: u64) -> bool {
        self.room = Some(bytes);
        self.size_hint().lower() <= bytes
    }

    pub(crate) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else {
            return Poll::Ready(None);
        };
        // The connection that reads the instance's `100` polls this next.
        if let Some(time) = &mut this.asking
            && !this.progress.is_wanted.load(Ordering::Relaxed)
        {
            ready!(time.as_mut().poll(cx));
        }
        this.asking = None;
        let polled = Pin::new(&mut *body).poll_frame(cx);
        this.progress.waits.store(polled.is_pending(), Ordering::Relaxed);
        let frame = ready!(polled);
        if !matches!(frame, Some(Ok(_))) || body.is_end_stream() {
            this.body = None;
        }
        if let (Some(room), Some(Ok(frame))) = (this.room, &frame) {
            this.room = room.checked_sub(frame.data_ref().map_or(0, Bytes::len) as u64);
            if this.room.is_none() {
                this.progress.is_too_large.store(true, Ordering::Relaxed);
                return Poll::Ready(Some(Err("request body too large".into())));
            }
        }
        Poll::Ready(frame.map(|frame| Ok(frame?)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match &self.body {
            Some(body) => body.size_hint(),
            None => SizeHint::with_exact(0),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        let Some(mut body) = self.body.take().filter(|_| self.asking.is_none()) else {
            return;
        };
        let rest = async move { while let Some(Ok(_)) = body.frame().await {} };
        // There is no runtime while the process exits.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(tokio::time::timeout(LINGER, rest));
        }
    }
}

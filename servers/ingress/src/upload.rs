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
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;

/// How long the ingress reads a body that the instance does not take.
const LINGER: Duration = Duration::from_secs(30);

/// How much of a body has arrived.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    waits: AtomicBool,
    ended: AtomicBool,
}

impl Progress {
    /// Whether the instance waits for bytes that the client has not sent yet.
    pub(crate) fn waits_for_client(&self) -> bool {
        self.waits.load(Ordering::Relaxed)
    }

    /// Whether the client has sent the whole body, or is gone.
    pub(crate) fn ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }
}

/// The body of a request.
pub(crate) struct Upload {
    /// `None` once it was read to its end.
    body: Option<Incoming>,
    /// Whether the client sends the body. With `Expect: 100-continue` it begins once the body is read.
    sent: bool,
    progress: Arc<Progress>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, asks_first: bool) -> Self {
        let body = Some(body).filter(|body| !body.is_end_stream());
        let progress = Progress::default();
        progress.ended.store(body.is_none(), Ordering::Relaxed);
        Upload {
            body,
            sent: !asks_first,
            progress: Arc::new(progress),
        }
    }

    pub(crate) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.body else {
            return Poll::Ready(None);
        };
        let polled = Pin::new(&mut *body).poll_frame(cx);
        let ended = match &polled {
            Poll::Pending => false,
            Poll::Ready(Some(Ok(_))) => body.is_end_stream(),
            Poll::Ready(_) => true,
        };
        self.sent = true;
        self.progress.waits.store(polled.is_pending(), Ordering::Relaxed);
        if ended {
            self.body = None;
            self.progress.ended.store(true, Ordering::Relaxed);
        }
        polled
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
        let Some(mut body) = self.body.take().filter(|_| self.sent) else {
            return;
        };
        let rest = async move { while let Some(Ok(_)) = body.frame().await {} };
        // There is no runtime while the process exits.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(tokio::time::timeout(LINGER, rest));
        }
    }
}

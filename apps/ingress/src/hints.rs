//! Early hints (RFC 8297) on their way to a client by HTTP/1.1, for which hyper has no way: they are put between its writes.

use http::HeaderMap;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes of hints that wait for a client.
const BYTES_MAX: usize = 64 << 10;

/// The hints for one connection.
#[derive(Clone, Default)]
pub(crate) struct Hints(Arc<Mutex<Queue>>);

#[derive(Default)]
struct Queue {
    bytes: Vec<u8>,
    /// Whether hyper may have more of an earlier answer to write.
    is_within_answer: bool,
}

impl Hints {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// To be called while the connection's task waits for the answer that they precede.
    pub(crate) fn send(&self, headers: &HeaderMap) {
        let mut queue = self.lock();
        if queue.is_within_answer || queue.bytes.len() > BYTES_MAX {
            return;
        }
        queue.bytes.extend(b"HTTP/1.1 103 Early Hints\r\n");
        for (name, value) in headers {
            queue
                .bytes
                .extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
        }
        queue.bytes.extend(b"\r\n");
    }
}

/// The connection of a client.
pub(crate) struct Hinting<S>(pub(crate) S, pub(crate) Hints);

impl<S: AsyncWrite + Unpin> Hinting<S> {
    /// Writes the hints that wait, and returns the stream for what hyper does next.
    fn then(&mut self, cx: &mut Context<'_>, writes: bool) -> Poll<io::Result<Pin<&mut S>>> {
        let mut queue = self.1.lock();
        while !queue.bytes.is_empty() {
            match ready!(Pin::new(&mut self.0).poll_write(cx, &queue.bytes))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => drop(queue.bytes.drain(..count)),
            }
        }
        queue.is_within_answer = writes;
        Poll::Ready(Ok(Pin::new(&mut self.0)))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Hinting<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Hinting<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.then(cx, true))?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        all: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.then(cx, true))?.poll_write_vectored(cx, all)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.then(cx, false))?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

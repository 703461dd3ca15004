//! A connection to an instance that notes when it last carried a byte, so that time limits count from then.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

/// When a connection last carried a byte, either way.
#[derive(Debug)]
pub(crate) struct LastByte(Mutex<Instant>);

impl LastByte {
    pub(crate) fn now() -> Arc<Self> {
        Arc::new(LastByte(Mutex::new(Instant::now())))
    }

    fn note(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    fn last(&self) -> Instant {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for `work` until the connection has carried no byte for `timeout`; then `None`.
    pub(crate) async fn within<F: Future>(&self, timeout: Duration, work: F) -> Option<F::Output> {
        self.note();
        let mut work = pin!(work);
        loop {
            let end = self.last() + timeout;
            match tokio::time::timeout_at(end, work.as_mut()).await {
                Ok(output) => return Some(output),
                Err(_) if self.last() + timeout <= Instant::now() => return None,
                Err(_) => {}
            }
        }
    }
}

/// The bytes of a connection.
///
/// An instance may answer before it has read the whole request, and close the connection. Writing then fails, while the
/// answer is still there to be read. So further writes are discarded until the answer was read to its end. From then on they
/// fail as usual, or a WebSocket would stay open without its instance.
pub(crate) struct Wire<S> {
    stream: S,
    last_byte: Arc<LastByte>,
    /// Whether the instance has closed the connection to further writes.
    write_closed: bool,
    /// Whether its answer was read to the end.
    read_closed: bool,
}

impl<S> Wire<S> {
    pub(crate) fn new(stream: S, last_byte: Arc<LastByte>) -> Self {
        Wire {
            stream,
            last_byte,
            write_closed: false,
            read_closed: false,
        }
    }

    fn discards(&self) -> bool {
        self.write_closed && !self.read_closed
    }

    fn written(&mut self, result: io::Result<usize>, offered: usize) -> io::Result<usize> {
        match result {
            Ok(count) => {
                self.last_byte.note();
                Ok(count)
            }
            Err(error)
                if !self.read_closed
                    && matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) =>
            {
                self.write_closed = true;
                Ok(offered)
            }
            Err(error) => Err(error),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Wire<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (before, room) = (buffer.filled().len(), buffer.remaining());
        let result = ready!(Pin::new(&mut self.stream).poll_read(cx, buffer));
        if buffer.filled().len() > before {
            self.last_byte.note();
        } else if room > 0 {
            self.read_closed = true;
        }
        Poll::Ready(result)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Wire<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.discards() {
            return Poll::Ready(Ok(bytes.len()));
        }
        let result = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes));
        Poll::Ready(self.written(result, bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let offered = pieces.iter().map(|piece| piece.len()).sum();
        if self.discards() {
            return Poll::Ready(Ok(offered));
        }
        let result = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, pieces));
        Poll::Ready(self.written(result, offered))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.discards() {
            true => Poll::Ready(Ok(())),
            false => Pin::new(&mut self.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::sleep;

    const TIMEOUT: Duration = Duration::from_secs(120);

    /// In simulated time: an upload of twenty minutes at a byte a minute.
    #[tokio::test(start_paused = true)]
    async fn the_time_limit_counts_from_the_last_byte() {
        let (near, mut far) = tokio::io::duplex(1);
        let last_byte = LastByte::now();
        let mut wire = Wire::new(near, Arc::clone(&last_byte));
        let upload = async {
            for byte in 0..20 {
                sleep(TIMEOUT / 2).await;
                wire.write_u8(byte).await.expect("is taken");
            }
            wire.read_u8().await.expect("is answered")
        };
        let instance = async {
            for byte in 0..20 {
                assert_eq!(far.read_u8().await.expect("arrives"), byte);
            }
            sleep(TIMEOUT * 3 / 4).await;
            far.write_u8(7).await.expect("is heard");
        };
        let (answer, ()) = tokio::join!(last_byte.within(TIMEOUT, upload), instance);
        assert_eq!(answer, Some(7));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_connection_times_out() {
        let last_byte = LastByte::now();
        sleep(TIMEOUT * 2).await;
        let began = Instant::now();
        assert_eq!(
            last_byte.within(TIMEOUT, std::future::pending::<()>()).await,
            None
        );
        assert!(began.elapsed() >= TIMEOUT && began.elapsed() < TIMEOUT + Duration::from_secs(1));
    }

    #[tokio::test]
    async fn an_answer_is_read_after_writing_has_failed() {
        let (near, far) = tokio::io::duplex(8);
        let mut wire = Wire::new(near, LastByte::now());
        let (reader, mut writer) = tokio::io::split(far);
        writer.write_all(b"no").await.expect("is taken");
        drop((reader, writer));
        wire.write_all(&[0; 100]).await.expect("is dropped");
        let mut said = String::new();
        wire.read_to_string(&mut said).await.expect("is heard");
        assert_eq!(said, "no");
        wire.write_all(&[0]).await.expect_err("nobody will answer");
    }
}

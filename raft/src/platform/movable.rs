//! A TCP socket that can move to another runtime after TLS has wrapped it.
//!
//! A socket's readiness comes from the runtime that accepted it, whichever thread reads it. The consensus thread accepts all peer
//! connections, so without the move, each packet of an app would wait for the current Raft batch.

use super::net::{ReadHalf, WriteHalf};
use nix::sys::socket::{Shutdown, shutdown};
use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

struct Shared(Mutex<Socket>);

struct Socket {
    /// `None` after a move has failed.
    stream: Option<TcpStream>,
    should_move: bool,
}

/// It does not keep the socket open.
pub(crate) struct MovableSocket(Weak<Shared>);

struct Reader(Arc<Shared>);
struct Writer(Arc<Shared>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Socket> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll<T>(&self, poll: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let mut socket = self.lock();
        if std::mem::take(&mut socket.should_move)
            && let Some(stream) = socket.stream.take()
        {
            socket.stream = Some(TcpStream::from_std(stream.into_std()?)?);
        }
        match &mut socket.stream {
            Some(stream) => poll(Pin::new(stream)),
            None => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl MovableSocket {
    pub(super) fn split(stream: TcpStream) -> (ReadHalf, WriteHalf, Self) {
        let shared = Arc::new(Shared(Mutex::new(Socket {
            stream: Some(stream),
            should_move: false,
        })));
        let socket = MovableSocket(Arc::downgrade(&shared));
        (
            Box::new(Reader(Arc::clone(&shared))),
            Box::new(Writer(shared)),
            socket,
        )
    }

    /// Registers the socket with the runtime that next reads or writes it. No task may be waiting for it.
    pub(crate) fn move_to_next_user(&self) {
        if let Some(shared) = self.0.upgrade() {
            shared.lock().should_move = true;
        }
    }
}

impl AsyncRead for Reader {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.0.poll(|stream| stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for Writer {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.0.poll(|stream| stream.poll_write(cx, buf))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.0.poll(|stream| stream.poll_write_vectored(cx, bufs))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll(|stream| stream.poll_shutdown(cx))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(stream) = &self.0.lock().stream {
            let _ = shutdown(stream.as_raw_fd(), Shutdown::Write);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn a_moved_socket_works_without_the_runtime_that_accepted_it() {
        let runtime = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_io()
                .build()
                .unwrap()
        };
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let accepted = listener.accept().unwrap().0;
        accepted.set_nonblocking(true).unwrap();
        let (consensus, relay) = (runtime(), runtime());
        let (mut read, mut write, socket) =
            consensus.block_on(async { MovableSocket::split(TcpStream::from_std(accepted).unwrap()) });
        socket.move_to_next_user();
        drop(consensus);

        client.write_all(b"?").unwrap();
        relay.block_on(async {
            assert_eq!(read.read_u8().await.unwrap(), b'?');
            write.write_all(b"!").await.unwrap();
        });
        drop(write);
        let mut reply = String::new();
        client.read_to_string(&mut reply).unwrap();
        assert_eq!(reply, "!");
    }
}

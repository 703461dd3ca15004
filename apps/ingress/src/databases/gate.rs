//! Holds back the responses of a primary while its node has no [lease](super::lease).

use super::lease::{HOLD, Leases};
use bytes::Bytes;
use onward_node::BoxFuture;
use onward_statemachine::deployments::apps::Name;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

/// A connection to a primary on this node.
pub(crate) struct Gate {
    server: TcpStream,
    leases: Arc<Leases>,
    member: Name,
    /// What was read without a lease, and the wait for one.
    held: Bytes,
    wait: Option<BoxFuture<'static, io::Result<()>>>,
}

impl Gate {
    pub(crate) fn new(server: TcpStream, leases: Arc<Leases>, member: Name) -> Self {
        Gate {
            server,
            leases,
            member,
            held: Bytes::new(),
            wait: None,
        }
    }
}

async fn wait_for_lease(leases: Arc<Leases>, member: Name) -> io::Result<()> {
    let deadline = Instant::now() + HOLD;
    while !leases.admits(&member) {
        if Instant::now() > deadline {
            return Err(io::Error::other("the database may have another primary"));
        }
        sleep(crate::POLL_INTERVAL).await;
    }
    Ok(())
}

impl AsyncRead for Gate {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let gate = self.get_mut();
        if gate.held.is_empty() {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut gate.server).poll_read(cx, buffer))?;
            // The check follows the read, because this process may be paused between them.
            if buffer.filled().len() == start || gate.leases.admits(&gate.member) {
                return Poll::Ready(Ok(()));
            }
            gate.held = Bytes::copy_from_slice(&buffer.filled()[start..]);
            buffer.set_filled(start);
        }
        let wait = gate
            .wait
            .get_or_insert_with(|| Box::pin(wait_for_lease(Arc::clone(&gate.leases), gate.member.clone())));
        let waited = ready!(wait.as_mut().poll(cx));
        gate.wait = None;
        waited?;
        let count = gate.held.len().min(buffer.remaining());
        buffer.put_slice(&gate.held.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Gate {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.server).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.server).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.server).poll_shutdown(cx)
    }
}

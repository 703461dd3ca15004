//! Ends the streams to a member that has stopped responding.
//!
//! TCP cannot do this for a stream: its timeout for unacknowledged data also runs while a healthy reader pauses (tcp(7),
//! `TCP_USER_TIMEOUT`). So a member with open streams is probed on the control connection, which is always read.

use super::Peers;
use super::channel::{CallError, Channel};
use super::frame::Lane;
use super::wire::kind;
use crate::platform::net::UNACKNOWLEDGED_TIMEOUT;
use crate::types::PeerNode;
use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a process may hang while its machine still responds. A busy member must not lose its streams.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// The members that are being probed. All streams to one member share its probes.
#[derive(Default)]
pub(crate) struct Monitors(Mutex<BTreeMap<u64, Weak<Monitor>>>);

/// Probes one member for as long as a stream holds it.
pub(super) struct Monitor {
    node: u64,
    unresponsive: CancellationToken,
}

impl Monitor {
    pub(super) fn of(peers: &Arc<Peers>, node: u64, address: &PeerNode) -> Arc<Monitor> {
        let mut monitors = peers.monitors.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(monitor) = monitors.get(&node).and_then(Weak::upgrade)
            && !monitor.unresponsive.is_cancelled()
        {
            return monitor;
        }
        let monitor = Arc::new(Monitor {
            node,
            unresponsive: CancellationToken::new(),
        });
        monitors.insert(node, Arc::downgrade(&monitor));
        let probing = probe(
            peers.channel(node, address, Lane::Control),
            Arc::downgrade(&monitor),
        );
        let probing = peers.token.clone().run_until_cancelled_owned(probing);
        peers.tasks.spawn_at_home(probing);
        monitor
    }

    /// Makes one half of a stream fail instead of waiting for an unresponsive member.
    pub(super) fn guard<H>(self: &Arc<Self>, half: H) -> Guarded<H> {
        Guarded {
            half,
            unresponsive: Box::pin(self.unresponsive.clone().cancelled_owned()),
            monitor: self.clone(),
        }
    }
}

async fn probe(channel: Arc<Channel>, monitor: Weak<Monitor>) {
    let mut failing_since = None;
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let Some(monitor) = monitor.upgrade() else { return };
        let sent = Instant::now();
        match channel.call(kind::CLOCK, &[], PROBE_TIMEOUT).await {
            Ok(_) | Err(CallError::Failed(_)) => failing_since = None,
            Err(error) => {
                if failing_since.get_or_insert(sent).elapsed() >= UNACKNOWLEDGED_TIMEOUT {
                    tracing::debug!(node = monitor.node, %error, "closing the streams of an unresponsive member");
                    return monitor.unresponsive.cancel();
                }
            }
        }
    }
}

pub(super) struct Guarded<H> {
    half: H,
    unresponsive: Pin<Box<WaitForCancellationFutureOwned>>,
    monitor: Arc<Monitor>,
}

impl<H: Unpin> Guarded<H> {
    /// Data that has already arrived can still be read.
    fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut H>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let result = operation(Pin::new(&mut self.half), context);
        if result.is_pending() && self.unresponsive.as_mut().poll(context).is_ready() {
            let message = format!("node {} has stopped responding", self.monitor.node);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, message)));
        }
        result
    }
}

impl<H: AsyncRead + Unpin> AsyncRead for Guarded<H> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll(context, |half, context| half.poll_read(context, buffer))
    }
}

impl<H: AsyncWrite + Unpin> AsyncWrite for Guarded<H> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll(context, |half, context| half.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll(context, |half, context| half.poll_write_vectored(context, bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.half.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, AsyncWrite::poll_shutdown)
    }
}

//! Streams between peers behind a trait: TCP in production, a simulated network in simulation.

use super::movable::MovableSocket;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::{KeepAlive, TcpKeepCount, TcpKeepIdle, TcpKeepInterval, TcpUserTimeout};
use onward_node::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

pub(crate) type ReadHalf = Box<dyn AsyncRead + Send + Sync + Unpin>;
pub(crate) type WriteHalf = Box<dyn AsyncWrite + Send + Sync + Unpin>;

/// Opens streams between addresses.
pub(crate) trait Net: Send + Sync + 'static {
    /// Connects to `host:port`. The stream ends if sent data stay unacknowledged, or the other end reads nothing, for
    /// `timeout`.
    fn dial<'a>(
        &'a self,
        address: &'a str,
        timeout: Option<Duration>,
    ) -> BoxFuture<'a, io::Result<(ReadHalf, WriteHalf)>>;
    /// Listens on `host:port`.
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listen>>>;
    /// Makes a stream ready that was accepted, which may take until its other end sends something.
    fn accepted(&self, read: ReadHalf, write: WriteHalf) -> BoxFuture<'_, io::Result<(ReadHalf, WriteHalf)>> {
        Box::pin(std::future::ready(Ok((read, write))))
    }
}

/// A stream that another node has opened.
pub(crate) struct Incoming {
    pub(crate) read: ReadHalf,
    pub(crate) write: WriteHalf,
    pub(crate) from: SocketAddr,
    /// `None` in simulation.
    pub(crate) socket: Option<MovableSocket>,
}

/// Accepts streams.
pub(crate) trait Listen: Send + Sync + 'static {
    fn accept(&self) -> BoxFuture<'_, io::Result<Incoming>>;
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// How long sent data may stay unacknowledged before the connection is replaced. TCP doubles its wait after each loss:
/// after an outage it could stay silent for as long again.
pub(crate) const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

/// TCP without Nagle's delay, since each frame is written at once and waited for.
pub(crate) struct Tcp;

/// TCP probes the other end after this long without data, and then at this interval. A machine that restarted answers
/// that it does not know the connection; without the probe, a caller could wait for its answer for ever. An
/// unresponsive one is given up after the timeout of the stream (tcp(7), `TCP_USER_TIMEOUT`), or else after [`PROBES`].
const SILENCE: Duration = Duration::from_secs(1);
const PROBES: u32 = 3;

fn prepare(stream: &TcpStream, timeout: Option<Duration>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    if let Some(timeout) = timeout {
        setsockopt(stream, TcpUserTimeout, &(timeout.as_millis() as u32))?;
    }
    setsockopt(stream, TcpKeepCount, &PROBES)?;
    setsockopt(stream, TcpKeepIdle, &(SILENCE.as_secs() as u32))?;
    setsockopt(stream, TcpKeepInterval, &(SILENCE.as_secs() as u32))?;
    setsockopt(stream, KeepAlive, &true)?;
    Ok(())
}

fn halves(stream: TcpStream, timeout: Option<Duration>) -> io::Result<(ReadHalf, WriteHalf)> {
    prepare(&stream, timeout)?;
    let (read, write) = stream.into_split();
    Ok((Box::new(read), Box::new(write)))
}

impl Net for Tcp {
    fn dial<'a>(
        &'a self,
        address: &'a str,
        timeout: Option<Duration>,
    ) -> BoxFuture<'a, io::Result<(ReadHalf, WriteHalf)>> {
        Box::pin(async move { halves(TcpStream::connect(address).await?, timeout) })
    }

    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listen>>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(address).await?) as Box<dyn Listen>) })
    }
}

impl Listen for TcpListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<Incoming>> {
        Box::pin(async move {
            let (stream, from) = TcpListener::accept(self).await?;
            // Only the end that dialed knows the connection's purpose yet, and only that end can replace it.
            prepare(&stream, None)?;
            let (read, write, socket) = MovableSocket::split(stream);
            Ok(Incoming {
                read,
                write,
                from,
                socket: Some(socket),
            })
        })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::getsockopt;

    #[tokio::test]
    async fn idle_streams_are_probed_with_and_without_a_timeout() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("listens");
        let address = listener.local_addr().expect("an address");
        for timeout in [Some(UNACKNOWLEDGED_TIMEOUT), None] {
            let stream = TcpStream::connect(address).await.expect("connects");
            prepare(&stream, timeout).expect("options are set");
            let bound = getsockopt(&stream, TcpUserTimeout).expect("is read");
            assert_eq!(u128::from(bound), timeout.unwrap_or_default().as_millis());
            assert!(stream.nodelay().expect("is read"));
            assert!(getsockopt(&stream, KeepAlive).expect("is read"));
            assert_eq!(getsockopt(&stream, TcpKeepCount).expect("is read"), PROBES);
            let idle = getsockopt(&stream, TcpKeepIdle).expect("is read");
            assert_eq!(u64::from(idle), SILENCE.as_secs());
        }
    }
}

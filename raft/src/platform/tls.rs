//! TLS between members, over any network.

use super::net::{Listen, Net, ReadHalf, WriteHalf};
use onward_node::BoxFuture;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ServerConfig};
use std::io::{Cursor, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf, join, split};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The first byte of a TLS connection. The first byte of a hello without TLS is an `O`.
const TLS_HANDSHAKE: u8 = 0x16;

/// How members prove to each other that they belong to the cluster.
#[derive(Clone)]
pub struct PeerTls {
    pub client: Arc<ClientConfig>,
    pub server: Arc<ServerConfig>,
    /// The name in the certificates of all members.
    pub name: ServerName<'static>,
    /// Whether members without TLS are accepted, too. This is so while a cluster is moved to TLS, one member at a time;
    /// once it ends, their connections end.
    pub takes_plain: TakesPlain,
    /// Counts the keys that were put away. What was connected before that may have been by these, and ends.
    pub era: Arc<dyn Fn() -> u64 + Send + Sync>,
}

pub(crate) type TakesPlain = Arc<dyn Fn() -> bool + Send + Sync>;

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerTls").finish_non_exhaustive()
    }
}

/// A network with TLS on top.
pub(crate) struct Encrypted {
    net: Arc<dyn Net>,
    tls: PeerTls,
}

/// A stream that goes on as long as what it was accepted by is valid.
struct Accepted<S> {
    stream: S,
    is_valid: TakesPlain,
    /// Why it ends.
    end: fn() -> io::Error,
}

impl<S> Accepted<S> {
    fn check(&self) -> io::Result<()> {
        match (self.is_valid)() {
            true => Ok(()),
            false => Err((self.end)()),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Accepted<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Accepted<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

fn without_tls() -> io::Error {
    let reason = "this cluster requires TLS, but the peer is not using it";
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn of_former_keys() -> io::Error {
    let reason = "the cluster's keys were rotated, but the peer is still using the old keys";
    io::Error::new(io::ErrorKind::ConnectionAborted, reason)
}

impl Encrypted {
    pub(crate) fn new(net: Arc<dyn Net>, tls: PeerTls) -> Self {
        Encrypted { net, tls }
    }

    fn plain(&self, read: impl AsyncRead + Send + Sync + Unpin + 'static) -> ReadHalf {
        Box::new(Accepted {
            stream: read,
            is_valid: self.tls.takes_plain.clone(),
            end: without_tls,
        })
    }

    /// The halves of a connection whose handshake began in this era.
    fn halves<S>(&self, stream: S, began: u64) -> (ReadHalf, WriteHalf)
    where
        S: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static,
    {
        let era = self.tls.era.clone();
        let (read, write) = split(Accepted {
            stream,
            is_valid: Arc::new(move || era() == began),
            end: of_former_keys,
        });
        (Box::new(read), Box::new(write))
    }

    async fn connect(&self, address: &str, timeout: Option<Duration>) -> io::Result<(ReadHalf, WriteHalf)> {
        let began = (self.tls.era)();
        let (read, write) = self.net.dial(address, timeout).await?;
        let connector = TlsConnector::from(self.tls.client.clone());
        match connector.connect(self.tls.name.clone(), join(read, write)).await {
            Ok(stream) => Ok(self.halves(stream, began)),
            // A member without TLS hangs up, while one with other keys says so.
            Err(error) if error.kind() != io::ErrorKind::InvalidData && (self.tls.takes_plain)() => {
                let (read, write) = self.net.dial(address, timeout).await?;
                Ok((self.plain(read), write))
            }
            Err(error) => Err(error),
        }
    }

    async fn receive(&self, mut read: ReadHalf, write: WriteHalf) -> io::Result<(ReadHalf, WriteHalf)> {
        let first = read.read_u8().await?;
        let read = Cursor::new([first]).chain(read);
        if first == TLS_HANDSHAKE {
            let acceptor = TlsAcceptor::from(self.tls.server.clone());
            let began = (self.tls.era)();
            return Ok(self.halves(acceptor.accept(join(read, write)).await?, began));
        }
        if !(self.tls.takes_plain)() {
            return Err(without_tls());
        }
        Ok((self.plain(read), write))
    }
}

impl Net for Encrypted {
    fn dial<'a>(
        &'a self,
        address: &'a str,
        timeout: Option<Duration>,
    ) -> BoxFuture<'a, io::Result<(ReadHalf, WriteHalf)>> {
        Box::pin(self.connect(address, timeout))
    }

    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listen>>> {
        self.net.listen(address)
    }

    fn accepted(&self, read: ReadHalf, write: WriteHalf) -> BoxFuture<'_, io::Result<(ReadHalf, WriteHalf)>> {
        Box::pin(self.receive(read, write))
    }
}

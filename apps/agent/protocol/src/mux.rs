//! Streams in both directions over one connection.

use onward_node::Stream;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::task::Poll;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};
use tokio_util::task::AbortOnDropHandle;
use yamux::{Config, Connection, Mode};

/// More streams than this close the connection.
const STREAMS_MAX: usize = 1024;
/// The maximum amount of unread data in all streams. Each stream is guaranteed 256 KiB of it.
const WINDOW_BYTES_MAX: usize = 320 << 20;

/// Opens streams.
#[derive(Clone)]
pub struct Mux(mpsc::UnboundedSender<oneshot::Sender<Stream>>);

/// Accepts the other side's streams. Dropping it closes the connection and all of its streams.
pub struct Incoming {
    streams: mpsc::UnboundedReceiver<Stream>,
    _driver: AbortOnDropHandle<()>,
}

impl Mux {
    /// The end that opened the connection.
    pub fn client(connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> (Mux, Incoming) {
        Mux::start(connection, Mode::Client)
    }

    pub fn server(connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> (Mux, Incoming) {
        Mux::start(connection, Mode::Server)
    }

    fn start(
        connection: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        mode: Mode,
    ) -> (Mux, Incoming) {
        let mut config = Config::default();
        config
            .set_max_num_streams(STREAMS_MAX)
            .set_max_connection_receive_window(Some(WINDOW_BYTES_MAX));
        let mut connection = Connection::new(connection.compat(), config, mode);
        let (open, mut requests) = mpsc::unbounded_channel::<oneshot::Sender<Stream>>();
        let (accepted, streams) = mpsc::unbounded_channel::<Stream>();
        let mut waiting = None;
        let driver = poll_fn(move |cx| {
            loop {
                if waiting.is_none()
                    && let Poll::Ready(request) = requests.poll_recv(cx)
                {
                    waiting = request;
                }
                // A stream that nobody takes any more is dropped, which resets it.
                if let Some(request) = waiting.take() {
                    match connection.poll_new_outbound(cx) {
                        Poll::Ready(Ok(stream)) => {
                            let _ = request.send(Box::new(stream.compat()));
                            continue;
                        }
                        Poll::Ready(Err(_)) => return Poll::Ready(()),
                        Poll::Pending => waiting = Some(request),
                    }
                }
                match std::task::ready!(connection.poll_next_inbound(cx)) {
                    Some(Ok(stream)) => drop(accepted.send(Box::new(stream.compat()))),
                    Some(Err(_)) | None => return Poll::Ready(()),
                }
            }
        });
        let incoming = Incoming {
            streams,
            _driver: AbortOnDropHandle::new(tokio::spawn(driver)),
        };
        (Mux(open), incoming)
    }

    /// The other side learns of the stream with its first byte.
    pub async fn open(&self) -> io::Result<Stream> {
        let closed = || io::Error::new(ErrorKind::NotConnected, "the connection was closed");
        let (request, opened) = oneshot::channel();
        self.0.send(request).map_err(|_| closed())?;
        opened.await.map_err(|_| closed())
    }
}

impl Incoming {
    /// `None` once the connection is closed.
    pub async fn next(&mut self) -> Option<Stream> {
        self.streams.recv().await
    }
}

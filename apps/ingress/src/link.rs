//! A connection to an instance by HTTP/1.1.
//!
//! It has no task of its own: the request that uses it polls it, so that interim answers arrive in the client's task.

use crate::HEADERS_MAX;
use crate::upload::Upload;
use crate::wire::{LastByte, Wire};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use onward_node::BoxFuture;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::thread::ThreadId;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// The head of an answer, or why there is none.
pub(crate) type Outcome = Result<Response<Incoming>, TrySendError<Request<Upload>>>;

pub(crate) struct Link {
    sender: SendRequest<Upload>,
    /// `None` once it has ended.
    connection: Option<BoxFuture<'static, hyper::Result<()>>>,
    last_byte: Arc<LastByte>,
    /// The thread that hears of its bytes.
    pub(crate) thread: ThreadId,
}

impl Link {
    pub(crate) async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> std::io::Result<Link> {
        let last_byte = LastByte::now();
        let wire = TokioIo::new(Wire::new(stream, Arc::clone(&last_byte)));
        let made = Builder::new().max_headers(HEADERS_MAX).handshake(wire).await;
        let (sender, connection) = made.map_err(std::io::Error::other)?;
        Ok(Link {
            sender,
            connection: Some(Box::pin(connection.with_upgrades())),
            last_byte,
            thread: std::thread::current().id(),
        })
    }

    /// Reads and writes what it can.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) {
        if self
            .connection
            .as_mut()
            .is_some_and(|connection| connection.as_mut().poll(cx).is_ready())
        {
            self.connection = None;
        }
    }

    /// Whether its last exchange is through, and it takes the next request.
    pub(crate) fn is_free(&self) -> bool {
        self.connection.is_some() && self.sender.is_ready()
    }

    /// As [`Link::is_free`], after a look at whether the instance has closed it. It no longer wakes its last user then.
    pub(crate) fn is_still_free(&mut self) -> bool {
        self.poll(&mut Context::from_waker(Waker::noop()));
        self.is_free()
    }

    /// Sends a request; `None` if the connection carries no byte for `timeout`.
    pub(crate) async fn send(&mut self, request: Request<Upload>, timeout: Duration) -> Option<Outcome> {
        let last_byte = Arc::clone(&self.last_byte);
        let mut outcome = pin!(tokio::task::coop::unconstrained(
            self.sender.try_send_request(request)
        ));
        let both = std::future::poll_fn(|cx| {
            self.poll(cx);
            // It comes of the line above alone, so nobody is to be woken for it.
            outcome.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        });
        last_byte.within(timeout, both).await
    }

    /// Polls it until it has ended, or gone over to another protocol.
    pub(crate) async fn finish(self) {
        if let Some(connection) = self.connection {
            // Whoever waits for the other protocol hears of an error.
            let _ = connection.await;
        }
    }
}

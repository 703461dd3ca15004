//! Connections between the members of a cluster, which know each other by their certificates.

use crate::BoxFuture;
use onward_statemachine::NodeId;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection to another member.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

pub type Stream = Box<dyn Connection>;
/// Serves the connections that other members make to a service.
pub type Serve = Arc<dyn Fn(Stream) -> BoxFuture<'static, ()> + Send + Sync>;

/// Opens and serves connections to the other members.
pub trait Members: Send + Sync {
    /// Connects to a service of another member.
    fn connect<'a>(&'a self, node: NodeId, service: &'a str) -> BoxFuture<'a, io::Result<Stream>>;
    /// Serves connections to a service of this member, from now on.
    fn serve(&self, service: &str, serve: Serve);
}

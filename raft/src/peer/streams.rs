//! Byte streams between members for services beside consensus: requests to apps, and files.
//!
//! A stream has a connection of its own, in the same TLS as all others. The node that connects names a service of the other
//! one: a byte with the length of the name, and the name. The answer is one byte: whether there is such a service.

use super::frame::{self, Lane};
use super::liveness::Monitor;
use crate::node::core::NodeCore;
use crate::platform::movable::MovableSocket;
use crate::platform::net::{ReadHalf, WriteHalf};
use crate::types::PeerNode;
use onward_node::BoxFuture;
use onward_statemachine::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, Join};

/// How long the other node may take to find the service.
const FIND_DEADLINE: Duration = Duration::from_secs(5);
const FOUND: u8 = 1;

/// A connection to another member.
pub type Stream = Join<ReadHalf, WriteHalf>;
/// Serves the streams that other members open.
pub type Serve = Arc<dyn Fn(Stream) -> BoxFuture<'static, ()> + Send + Sync>;

/// The stream services of this node, by name.
#[derive(Default)]
pub(crate) struct Services(Mutex<BTreeMap<String, Serve>>);

impl Services {
    fn find(&self, name: &str) -> Option<Serve> {
        let services = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        services.get(name).cloned()
    }
}

/// Opens streams to other members, and serves theirs.
#[derive(Clone)]
pub struct Streams(pub(crate) Arc<NodeCore>);

impl Streams {
    /// Serves streams that name this service, from now on.
    pub fn serve(&self, name: &str, serve: Serve) {
        let services = &self.0.peers.services;
        let mut services = services.0.lock().unwrap_or_else(PoisonError::into_inner);
        services.insert(name.to_owned(), serve);
    }

    /// Connects to a service of another member.
    ///
    /// # Errors
    /// Where the node is no member, cannot be reached, or has no such service, as one of an earlier release.
    pub async fn open(&self, node: NodeId, service: &str) -> io::Result<Stream> {
        let address =
            address_of(&self.0, node.0).ok_or_else(|| error(node, "is not a member of this cluster"))?;
        let connected = self.0.peers.dial(node.0, &address, Lane::Service).await;
        let (mut read, mut write) =
            connected.map_err(|why| error(node, &format!("is unreachable: {why}")))?;
        let length = u8::try_from(service.len()).map_err(io::Error::other)?;
        frame::send(&mut write, &[&[length], service.as_bytes()].concat()).await?;
        match tokio::time::timeout(FIND_DEADLINE, read.read_u8()).await?? {
            FOUND => Ok(monitored(
                &Monitor::of(&self.0.peers, node.0, &address),
                read,
                write,
            )),
            _ => Err(error(node, &format!("does not provide the service `{service}`"))),
        }
    }
}

fn address_of(core: &NodeCore, node: u64) -> Option<PeerNode> {
    let member = core.members().into_iter().find(|(id, _)| *id == node);
    member.map(|(_, address)| address)
}

fn monitored(monitor: &Arc<Monitor>, read: ReadHalf, write: WriteHalf) -> Stream {
    tokio::io::join(Box::new(monitor.guard(read)), Box::new(monitor.guard(write)))
}

fn error(node: NodeId, what: &str) -> io::Error {
    io::Error::other(format!("node {node} {what}"))
}

/// Serves a stream on the threads for bulk work.
pub(super) async fn serve(
    core: &NodeCore,
    from: u64,
    (mut read, mut write): (ReadHalf, WriteHalf),
    socket: Option<MovableSocket>,
) -> io::Result<()> {
    let find = async {
        let length = read.read_u8().await?;
        let mut name = vec![0; length.into()];
        read.read_exact(&mut name).await?;
        io::Result::Ok(core.peers.services.find(&String::from_utf8_lossy(&name)))
    };
    let found = tokio::time::timeout(FIND_DEADLINE, find).await??;
    frame::send(&mut write, &[found.is_some().into()]).await?;
    let Some(serve) = found else { return Ok(()) };
    let stream = match address_of(core, from) {
        Some(address) => monitored(&Monitor::of(&core.peers, from, &address), read, write),
        // This node has not yet learned of a new member. TCP's own timeouts apply.
        None => tokio::io::join(read, write),
    };
    if let Some(socket) = socket {
        socket.move_to_next_user();
    }
    let serving = async move {
        serve(stream).await;
        Ok(())
    };
    core.tasks().aside(serving).await?
}

//! Direct connections between this agent and other nodes, for app traffic and builds. They need no session.

use crate::connection::Connection;
use crate::join::is_server;
use onward_agent_protocol::frame::{self, HELLO_BYTES_MAX};
use onward_agent_protocol::services::{self, Services};
use onward_agent_protocol::tls::Identity;
use onward_agent_protocol::{Hello, Rejection, State};
use onward_node::{BoxFuture, Members, Serve, Stream};
use onward_servers_ingress::notice_loss;
use onward_statemachine::NodeId;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of connections that are not authenticated yet.
const HANDSHAKES_MAX: usize = 1024;

pub(crate) struct Peers {
    pub(crate) connection: Arc<Connection>,
    pub(crate) tls: TlsAcceptor,
    pub(crate) services: Services,
}

impl Peers {
    /// Serves other nodes for as long as it is polled.
    pub(crate) async fn listen(self: Arc<Self>, listener: Arc<TcpListener>) {
        let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        let mut connections = JoinSet::new();
        loop {
            let permit = Arc::clone(&handshakes).acquire_owned().await;
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Most likely the process has no file descriptor left, and the next accept would fail immediately.
                    tracing::warn!(%error, "cannot accept a connection from another node");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            while connections.try_join_next().is_some() {}
            let peers = Arc::clone(&self);
            connections.spawn(async move {
                let admitted = tokio::time::timeout(HANDSHAKE_TIMEOUT, Box::pin(peers.admit(stream))).await;
                drop(permit);
                match admitted.map_err(io::Error::from).flatten() {
                    Ok(served) => served.await,
                    Err(error) => tracing::debug!(%from, %error, "rejected a connection"),
                }
            });
        }
    }

    /// Returns the future that serves the connection, until the peer is removed from the cluster.
    async fn admit(&self, stream: TcpStream) -> io::Result<BoxFuture<'static, ()>> {
        notice_loss(&stream)?;
        let mut stream = self.tls.accept(stream).await?;
        let identity = Identity::of(stream.get_ref().1)?;
        let state = self.connection.state.clone();
        let key = identity.fingerprint();
        let agent = state
            .get()
            .peers
            .iter()
            .find(|(_, peer)| peer.key == key)
            .map(|(node, _)| *node);
        let is_known =
            agent.is_some() || is_server(&identity, &self.connection.enrollment.get().cas()).is_ok();
        let service = match frame::receive(&mut stream, HELLO_BYTES_MAX).await? {
            Hello::Service { name } if is_known => self.services.find(&name),
            Hello::Service { .. } => Err(Rejection::Unavailable(
                "the agent does not know this node".to_owned(),
            )),
            Hello::Join { .. } | Hello::Session { .. } => Err(Rejection::Unavailable(
                "this node is an agent, not a server".to_owned(),
            )),
        };
        frame::send(&mut stream, &service.clone().map(drop)).await?;
        let serve = service.map_err(io::Error::other)?;
        let is_revoked = move |state: &State| {
            agent.is_some_and(|node| state.peers.get(&node).is_none_or(|peer| peer.key != key))
        };
        Ok(Box::pin(async move {
            tokio::select! {
                () = serve(Box::new(stream)) => {}
                () = state.until(is_revoked) => {}
            }
        }))
    }

    async fn dial(&self, node: NodeId) -> io::Result<Stream> {
        let (dialer, state) = (&self.connection.dialer, self.connection.state.get());
        if let Some(peer) = state.peers.get(&node) {
            return dialer.connect_to_agent(&peer.address, &peer.key).await;
        }
        let address = state
            .site
            .servers
            .get(&node)
            .ok_or_else(|| io::Error::other("it is not in the cluster"))?;
        let (stream, identity) = dialer.connect(address).await?;
        is_server(&identity, &state.site.cas).map_err(io::Error::other)?;
        Ok(stream)
    }
}

impl Members for Peers {
    fn connect<'a>(&'a self, node: NodeId, service: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let connect = async { services::request(self.dial(node).await?, service).await };
            connect
                .await
                .map_err(|error| io::Error::other(format!("cannot reach node {node}: {error}")))
        })
    }

    fn serve(&self, service: &str, serve: Serve) {
        self.services.add(service, serve);
    }
}

//! The sockets of servers, which settings open, move and close while a node runs.

use crate::Live;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};

/// Where a server listens now; `None` while it is closed.
pub type Address = Live<Option<SocketAddr>>;

/// The socket of a server, if it has one now. Clones share it.
pub struct Listener<S> {
    socket: Live<Option<Arc<S>>>,
    address: Address,
    /// Further sockets for the same port, on service addresses.
    aliases: Live<Vec<Arc<S>>>,
}

impl<S> Listener<S> {
    /// A listener that has this socket at first.
    pub fn of(address: SocketAddr, socket: S) -> Self {
        let listener = Listener::default();
        listener.open(address, socket);
        listener
    }

    /// Puts a socket in the place of the present one.
    pub fn open(&self, address: SocketAddr, socket: S) {
        self.socket.set(Some(Arc::new(socket)));
        self.address.set(Some(address));
    }

    /// Closes the socket, as soon as its server has noticed.
    pub fn close(&self) {
        self.socket.set(None);
        self.address.set(None);
    }

    pub fn address(&self) -> Address {
        self.address.clone()
    }

    /// Replaces the sockets on service addresses.
    pub fn set_aliases(&self, sockets: Vec<Arc<S>>) {
        self.aliases.set(sockets);
    }

    /// Does `work` on each socket until it ends on one, and restarts it when sockets are replaced. Waits while there is none.
    pub async fn with<F: Future>(&self, work: impl Fn(Arc<S>) -> F) -> F::Output {
        let own = self.socket.with(|socket| {
            let working = Option::clone(&socket).map(&work);
            async {
                match working {
                    Some(working) => working.await,
                    None => std::future::pending().await,
                }
            }
        });
        let aliases = self.aliases.with(|sockets| {
            let working = Vec::from_iter(sockets.iter().map(|socket| Box::pin(work(Arc::clone(socket)))));
            async {
                if working.is_empty() {
                    return std::future::pending().await;
                }
                futures::future::select_all(working).await.0
            }
        });
        tokio::select! {
            done = own => done,
            done = aliases => done,
        }
    }
}

impl Listener<TcpListener> {
    /// The next connection, at whichever address. Connections outlive the socket that accepted them.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        self.with(|socket| async move { socket.accept().await }).await
    }
}

impl<S> Default for Listener<S> {
    fn default() -> Self {
        Listener {
            socket: Live::default(),
            address: Live::default(),
            aliases: Live::default(),
        }
    }
}

impl<S> Clone for Listener<S> {
    fn clone(&self) -> Self {
        Listener {
            socket: self.socket.clone(),
            address: self.address.clone(),
            aliases: self.aliases.clone(),
        }
    }
}

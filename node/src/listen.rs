//! The sockets of servers, which settings open, move and close while a node runs.

use crate::Live;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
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
        tokio::select! {
            done = own => done,
            done = self.with_aliases(&work) => done,
        }
    }

    /// Work continues on an alias when others change, because ending it may shut the socket down.
    async fn with_aliases<F: Future>(&self, work: impl Fn(Arc<S>) -> F) -> F::Output {
        let mut working: Vec<(Arc<S>, Pin<Box<F>>)> = Vec::new();
        loop {
            let sockets = self.aliases.get();
            working.retain(|(socket, _)| sockets.iter().any(|current| Arc::ptr_eq(current, socket)));
            for socket in sockets.iter() {
                if !working.iter().any(|(started, _)| Arc::ptr_eq(started, socket)) {
                    working.push((Arc::clone(socket), Box::pin(work(Arc::clone(socket)))));
                }
            }
            let first_done = poll_fn(|context| {
                let mut polls = working.iter_mut().map(|(_, work)| work.as_mut().poll(context));
                polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
            });
            tokio::select! {
                done = first_done => return done,
                () = self.aliases.until(|current| !std::ptr::eq(current, &*sockets)) => {}
            }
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

//! The Unix socket in the data directory: the API for whoever may open that file, without TLS.

use super::slots::{Limits, Slot};
use super::{DRAIN_TIMEOUT, Routes, serve_requests};
use anyhow::anyhow;
use axum::Router;
use nix::sys::socket::{AddressFamily, Backlog, SockFlag, SockType, UnixAddr, bind, listen, socket};
use onward_api::Peer;
use onward_api::client::Url;
use onward_node::BoxFuture;
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The socket's file name in the data directory.
const NAME: &str = "onward.sock";

/// The socket, whose file is deleted with it.
pub struct Socket {
    path: PathBuf,
    listener: UnixListener,
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "cannot remove the API's Unix socket");
        }
    }
}

/// The URL of the socket in a data directory.
pub fn url(data_dir: &Path) -> anyhow::Result<Url> {
    let mut url: Url = "unix:/".parse().expect("it is a URL");
    let path = data_dir.join(NAME);
    UnixAddr::new(&path).map_err(|_| {
        anyhow!(
            "{}: the path is too long for a Unix socket (maximum 107 bytes); choose a shorter directory",
            path.display()
        )
    })?;
    let path = path
        .to_str()
        .ok_or_else(|| anyhow!("{}: the path is not valid UTF-8", path.display()))?;
    url.set_path(path);
    Ok(url)
}

impl Socket {
    /// Listens in a data directory that this process has locked, so any existing socket is stale.
    pub fn open(data_dir: &Path) -> io::Result<Socket> {
        let path = data_dir.join(NAME);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let address = UnixAddr::new(&path)?;
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let socket = socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
        bind(socket.as_raw_fd(), &address)?;
        // Nobody can connect before the socket listens.
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        listen(&socket, Backlog::MAXCONN)?;
        Ok(Socket {
            path,
            listener: UnixListener::from_std(socket.into())?,
        })
    }

    /// Serves `router` until `stop`, then lets requests under way finish.
    pub fn serve(self, router: Router, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let connections = TaskTracker::new();
            while let Some(accepted) = stop.run_until_cancelled(self.listener.accept()).await {
                let peer = accepted.and_then(|(stream, _)| Ok((stream.peer_cred()?.uid(), stream)));
                match peer {
                    Ok((uid, stream)) => {
                        let peer = Peer::local(uid);
                        let slot = Arc::new(Slot::new(peer.clone(), Limits::default()));
                        let routes = Routes {
                            router: router.clone(),
                            restricted: None,
                            guard: None,
                        };
                        let serving = serve_requests(stream, slot, peer, routes, stop.clone());
                        connections.spawn(async move {
                            if let Err(error) = serving.await {
                                tracing::debug!(%error, uid, "Unix socket connection closed with an error");
                            }
                        });
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection on the Unix socket");
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                }
            }
            drop(self);
            connections.close();
            // A client whose request is cut off sees the connection close.
            drop(tokio::time::timeout(DRAIN_TIMEOUT, connections.wait()).await);
        })
    }
}

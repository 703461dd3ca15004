//! The server: accepts clients, and cleans up after those that left.

use crate::config::Config;
use crate::connected::Connected;
use crate::frames::{self, Frame, Frames};
use crate::log;
use crate::session::{End, Session};
use crate::storages::{Live, OpenStorage, Storages};
use crate::tls::{self, Tls, TlsError};
use chrono::Utc;
use onward_access::{CertificateFiles, Required};
use onward_node::{BoxFuture, FileStore, Freshness, Listener, NodeContext, Programs, Task};
use onward_statemachine::objects::{self, Command};
use onward_statemachine::{Actor, NodeId, Revision};
use onward_zodb::{Encoding, Value};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

/// The most clients at once; further ones wait in the kernel's queue.
const CLIENTS_MAX: usize = 16_384;
/// How long a client may take to say which protocol it speaks, and then to say which storage it uses.
pub const HANDSHAKE: Duration = Duration::from_secs(30);
/// The interval between sweeps for orphaned transactions.
const SWEEP: Duration = Duration::from_secs(5);
/// How long to wait for a leader before asking again.
const LOOK: Duration = Duration::from_millis(250);

/// The state that all connections share.
pub struct Server {
    pub config: onward_node::Live<Config>,
    pub context: NodeContext,
    pub node: NodeId,
    pub storages: Storages,
    pub live: Arc<Live>,
    pub files: Arc<dyn FileStore>,
    pub connected: Connected,
    pub is_observer: onward_node::Live<bool>,
    /// When it started, as C's `ctime` writes it.
    pub started: String,
    tls: Option<Tls>,
    /// Whether the cluster requires clients to sign in.
    required: Required,
}

/// Why the server does not start.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("invalid ZEO TLS configuration (zeo.certificate, zeo.key and zeo.clients): {0}")]
    Tls(#[from] TlsError),
    #[error("zeo.clients: requires zeo.certificate and zeo.key, because client certificates need TLS")]
    Incomplete,
}

/// The settings of a server that does not run yet, with its certificates.
pub struct Setup {
    config: onward_node::Live<Config>,
    tls: Option<Tls>,
}

impl Setup {
    /// Reads the certificates. The other settings may change while the server runs.
    pub fn new(config: onward_node::Live<Config>) -> Result<Setup, SetupError> {
        let first = config.get();
        let clients = first.clients.as_deref();
        let tls = match (&first.certificate, &first.key) {
            (Some(certificate), Some(key)) => Some(tls::server(certificate, key, clients)?),
            (None, None) if clients.is_none() => None,
            _ => return Err(SetupError::Incomplete),
        };
        Ok(Setup { config, tls })
    }

    /// The files of its certificate, if it has one.
    pub fn certificate(&self) -> Option<Arc<CertificateFiles>> {
        self.tls.as_ref().map(|tls| Arc::clone(&tls.files))
    }

    /// Returns the future that serves for as long as it is polled, and the list of connected programs.
    pub fn start(
        self,
        listener: Listener<TcpListener>,
        context: NodeContext,
        files: Arc<dyn FileStore>,
        required: Required,
    ) -> (BoxFuture<'static, ()>, Arc<dyn Programs>) {
        let task = context.tasks.add_server("zeo", vec![listener.address()]);
        let server = Arc::new(Server {
            config: self.config,
            node: context.cluster.status().node,
            is_observer: onward_node::Live::new(context.cluster.is_observer()),
            context,
            storages: Storages::default(),
            live: Arc::default(),
            files,
            connected: Connected::default(),
            started: Utc::now().format("%a %b %e %H:%M:%S %Y").to_string(),
            tls: self.tls,
            required,
        });
        let programs = Arc::clone(&server);
        let running = async move {
            let accepts = Arc::clone(&server).accept(listener, &task);
            tokio::join!(
                accepts,
                server.follow(),
                server.renew_certificate(),
                server.sweep()
            );
        };
        (Box::pin(running), programs)
    }
}

impl Server {
    async fn accept(self: Arc<Self>, listener: Listener<TcpListener>, task: &Task) {
        let places = Arc::new(Semaphore::new(CLIENTS_MAX));
        loop {
            let place = Arc::clone(&places).acquire_owned().await;
            task.set(format!(
                "{} clients",
                CLIENTS_MAX - places.available_permits() - 1
            ));
            let (stream, address) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    task.failed(&error);
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            };
            if let Err(why) = self.admit(address) {
                tracing::warn!(%address, "ZEO client rejected: {why}");
                task.failed(format!("rejected client {address}: {why}"));
                continue;
            }
            let server = Arc::clone(&self);
            tokio::spawn(async move {
                server.serve(stream, address).await;
                drop(place);
            });
        }
    }

    /// Reloads the certificate whenever its files are renewed.
    async fn renew_certificate(&self) {
        match &self.tls {
            Some(tls) => Arc::clone(&tls.files).follow().await,
            None => std::future::pending().await,
        }
    }

    /// Whether a client may connect from this address. If the cluster requires sign-in, ZEO clients show a certificate,
    /// or an operator vouches for their network.
    fn admit(&self, address: SocketAddr) -> Result<(), &'static str> {
        let config = self.config.get();
        if !config.networks.allow(address.ip()) {
            return Err("the address is not allowed by `zeo.networks`");
        }
        match self.required.get() && config.networks.is_empty() && config.clients.is_none() {
            true => Err(
                "the cluster requires authentication: set `zeo.clients` to accept client certificates, or \
                 `zeo.networks` to allow unauthenticated clients from trusted networks",
            ),
            false => Ok(()),
        }
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, address: SocketAddr) {
        // Answers are small, and a client waits for each.
        let _ = stream.set_nodelay(true);
        let ended = match &self.tls {
            None => self.talk(stream, address).await,
            Some(tls) => match tokio::time::timeout(HANDSHAKE, tls.acceptor.accept(stream)).await {
                Ok(Ok(stream)) => self.talk(stream, address).await,
                Ok(Err(error)) => End::Broken(format!("TLS handshake failed: {error}")),
                Err(_) => End::Broken("TLS handshake timed out".to_owned()),
            },
        };
        match ended {
            End::Closed => tracing::debug!(%address, "ZEO client disconnected"),
            End::Io(error) => tracing::debug!(%address, %error, "lost the connection to a ZEO client"),
            end @ End::Broken(_) => {
                tracing::warn!(%address, error = %end, "closed a ZEO connection after an error");
            }
        }
    }

    /// The handshake: the server announces its protocol, and the client repeats it or asks for the server's status.
    async fn talk(
        self: Arc<Self>,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        address: SocketAddr,
    ) -> End {
        let (encoding, name) = match self.config.get().msgpack {
            true => (Encoding::MessagePack, b"M5"),
            false => (Encoding::Pickle, b"Z5"),
        };
        let mut frames = Frames::default();
        let greet = async {
            let mut greeting = Vec::new();
            frames::append(&mut greeting, |out| out.extend_from_slice(name));
            stream.write_all(&greeting).await?;
            loop {
                if let Some(frame) = frames.next() {
                    return Ok(frame);
                }
                if !frames.read(&mut stream).await? {
                    return Err(End::Closed);
                }
            }
        };
        match tokio::time::timeout(HANDSHAKE, greet).await {
            Err(_) => return End::Broken("ZEO handshake timed out".to_owned()),
            Ok(Err(end)) => return end,
            Ok(Ok(Frame::Message(answer))) if answer[..] == name[..] => {}
            Ok(Ok(Frame::Message(answer))) if answer[..] == b"ruok"[..] => {
                let mut out = Vec::new();
                frames::append(&mut out, |out| {
                    out.extend_from_slice(self.health().to_string().as_bytes());
                });
                return match stream.write_all(&out).await {
                    Ok(()) => End::Closed,
                    Err(error) => End::Io(error),
                };
            }
            Ok(Ok(Frame::Message(answer))) => {
                let answer = answer.escape_ascii();
                let name = name.escape_ascii();
                return End::Broken(format!(
                    "protocol mismatch: the client uses `{answer}`, but this server uses `{name}`"
                ));
            }
            Ok(Ok(Frame::TooLong { .. })) => {
                return End::Broken("the client is not using the ZEO protocol".to_owned());
            }
        }
        Session::new(self, address, encoding).run(stream, frames).await
    }

    /// Tells connections of transactions as this node applies them.
    async fn follow(&self) {
        let mut seen = self.context.reader.stamp().applied;
        loop {
            seen = self.context.reader.changed(seen).await;
            let is_observer = self.context.cluster.is_observer();
            if is_observer != *self.is_observer.get() {
                self.is_observer.set(is_observer);
            }
            for storage in self.storages.in_use() {
                storage.last();
            }
        }
    }

    /// Waits for all acknowledged commits. An observer does not, because it must serve reads without the active site.
    pub async fn catch_up(&self) -> Result<(), onward_node::ReadError> {
        if !*self.is_observer.get() {
            self.context.reader.barrier(Freshness::Linearizable).await?;
        }
        Ok(())
    }

    /// Aborts this node's transactions that no connection owns: those from before a restart, and those whose end did
    /// not reach the log.
    async fn sweep(&self) {
        let actor = Actor::new(&format!("applier:objects@{}", self.node));
        // A transaction that this process has not begun is from before the restart.
        while self
            .context
            .reader
            .barrier(Freshness::Linearizable)
            .await
            .is_err()
        {
            tokio::time::sleep(LOOK).await;
        }
        let mut forgotten = self.forgotten();
        loop {
            for (storage, transaction) in &forgotten {
                let (storage, transaction) = (*storage, *transaction);
                let abort = Command::Abort { storage, transaction };
                if let Err(error) = log::propose(&self.context, &actor, abort).await {
                    tracing::warn!(%transaction, %error, "cannot abort a ZODB transaction");
                }
            }
            let before = self.forgotten();
            tokio::time::sleep(SWEEP).await;
            // A vote is in the log a moment before its connection knows of it.
            forgotten = self.forgotten().intersection(&before).copied().collect();
        }
    }

    fn forgotten(&self) -> BTreeSet<(objects::Storage, Revision)> {
        let all = self.context.reader.read(|view| objects::owned(view, self.node));
        all.into_iter()
            .filter(|(_, transaction)| !self.live.has(*transaction))
            .collect()
    }

    pub fn transaction_patience(&self) -> Option<Duration> {
        self.config.get().transaction_timeout_s.map(Duration::from_secs)
    }

    fn length_and_size(&self, storage: &OpenStorage) -> [(Value, Value); 2] {
        let storage = storage.feed.storage;
        let (length, size) = self.context.reader.read(|view| {
            let about = objects::about(view, storage)?;
            Ok(about.map_or((0, 0), |about| (about.oids, about.bytes)))
        });
        [("length", length), ("size", size)].map(|(name, number)| (text(name), Value::Int(number as i64)))
    }

    /// How many objects there are, and how large they are together.
    pub fn sizes(&self, storage: &OpenStorage) -> Value {
        Value::Dict(self.length_and_size(storage).into())
    }

    /// The storage information that a client gets when it connects.
    pub fn info(&self, storage: &OpenStorage) -> Value {
        let interface = |name: &str| Value::Tuple(vec![text("ZODB.interfaces"), text(name)]);
        let interfaces = [
            "IStorage",
            "IStorageRestoreable",
            "IStorageIteration",
            "IStorageUndoable",
            "IStorageCurrentRecordIteration",
            "IExternalGC",
            "IBlobStorage",
            "IBlobStorageRestoreable",
        ];
        let mut fields = self.length_and_size(storage).to_vec();
        fields.extend([
            (text("name"), text(&storage.name)),
            (text("supportsUndo"), Value::Bool(true)),
            (text("supports_record_iternext"), Value::Bool(true)),
            (text("interfaces"), Value::Tuple(interfaces.map(interface).into())),
        ]);
        Value::Dict(fields)
    }
}

pub fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

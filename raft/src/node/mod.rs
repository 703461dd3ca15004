//! The life of a node: start, join, shut down.

mod alarms;
pub(crate) mod config;
pub(crate) mod core;
pub(crate) mod disk_space;
mod disk_watch;
pub(crate) mod environment;
pub(crate) mod error;
mod history;
pub(crate) mod identity;
mod metrics;
mod reporting;
pub(crate) mod reports;
mod status;
mod vacuum;

pub use error::StartError;

use crate::backup::fork;
use crate::backup::take::{NodeBackups, SealCa};
use crate::consensus::cluster_clock::ClusterClock;
use crate::consensus::propose::NodeProposer;
use crate::consensus::read::NodeReader;
use crate::consensus::vote_guard::VoteGuard;
use crate::counters::Counters;
use crate::integrity::generation::{self, Generations};
use crate::integrity::log_loss::LogLoss;
use crate::integrity::state_hash;
use crate::log::{LogStore, OpenError};
use crate::membership::markers::OwnMembership;
use crate::membership::{FileStoreSlot, Removal, Takeover, establish, form_or_join};
use crate::node::config::{Config, raft_config};
use crate::node::core::{NodeCore, Parts, Raft};
use crate::node::environment::Environment;
use crate::node::status::NodeCluster;
use crate::peer::network::Factory;
use crate::peer::{Peers, Streams, server};
use crate::platform::files::{Files, Lock};
use crate::platform::net::Listen;
use crate::platform::runtime::{Tasks, blocking};
use crate::platform::thread::Thread;
use crate::platform::tls::Encrypted;
use crate::state::{State, StateStore};
use crate::types::PeerNode;
use onward_node::{Backups, Cluster, Proposer, Reader};
use onward_statemachine::NodeId;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// How long tasks may take to end.
const STOP_DEADLINE: Duration = Duration::from_secs(5);

/// A running node.
pub struct Node {
    core: Arc<NodeCore>,
    peer_address: SocketAddr,
    /// `None` in simulation, where the node runs on the caller's thread.
    thread: Option<Thread>,
    _lock: Lock,
}

impl Node {
    /// Starts a node: takes its directory, recovers what is there, listens for peers, and forms or joins the cluster.
    ///
    /// Returns as soon as the node takes part; a leader may not be known yet, and a node that joins may still be
    /// catching up.
    ///
    /// # Errors
    /// See [`StartError`]. A node that lost what it acknowledged refuses to start, and says what to do.
    pub fn start(config: Config) -> onward_node::BoxFuture<'static, Result<Node, StartError>> {
        // Each crate that awaits an `async fn` compiles it again, and this one reaches all of openraft.
        Box::pin(Node::start_on_thread(config))
    }

    async fn start_on_thread(config: Config) -> Result<Node, StartError> {
        let thread = Thread::start().map_err(|error| StartError::Engine(error.to_string()))?;
        let environment = Environment {
            pool: Some(Handle::current()),
            ..Environment::machine()
        };
        match thread.run(Node::start_in(config, environment)).await {
            Ok(Ok(node)) => Ok(Node {
                thread: Some(thread),
                ..node
            }),
            Ok(Err(error)) => {
                // All files are closed once this returns.
                thread.end().await;
                Err(error)
            }
            Err(error) => Err(StartError::Engine(error.to_string())),
        }
    }

    /// As [`Node::start`], in another environment.
    pub(crate) async fn start_in(
        mut config: Config,
        mut environment: Environment,
    ) -> Result<Node, StartError> {
        let takes_plain = config.peer_tls.as_ref().map(|tls| tls.takes_plain.clone());
        if let Some(tls) = config.peer_tls.take() {
            environment.net = Arc::new(Encrypted::new(environment.net, tls));
        }
        let timings = |error: openraft::ConfigError| StartError::Timings(error.to_string());
        let raft_config = raft_config(&config).map_err(timings)?;
        let lock = identity::lock(&*environment.files, &config.data_dir)?;
        agreed_so_far(&*environment.files, &config.data_dir)?;
        is_no_old_copy(&*environment.files, &config.data_dir)?;
        let listener = listen(&mut config, &environment).await?;
        let peer_address = listener.local_address().map_err(|error| StartError::Listen {
            address: config.peer_listen.clone(),
            error,
        })?;
        if config.join.is_some() && config.peer_advertise.is_none() && peer_address.ip().is_unspecified() {
            let address = peer_address.to_string();
            return Err(StartError::NotReachable { address });
        }
        let node = PeerNode {
            peer: config
                .peer_advertise
                .clone()
                .unwrap_or_else(|| peer_address.to_string()),
            http: config.http_url.clone(),
        };
        fork::complete(&config.data_dir, &environment).await?;
        let identity = establish(&config, &environment, &node).await?;
        let unreadable = |error| StartError::Io {
            path: config.data_dir.clone(),
            error,
        };
        let log_loss = LogLoss::of(environment.files.clone(), &config.data_dir).map_err(unreadable)?;
        let standing = OwnMembership::of(environment.files.clone(), &config.data_dir).map_err(unreadable)?;
        let generations = Generations::open(&*environment.files, &config.data_dir).map_err(unreadable)?;
        let counters = Arc::new(Counters::default());
        let (log, state) = open_stores(&config, &environment, counters.clone()).await?;
        let vote_guard = VoteGuard::of(&log, identity.node.0, config.timings.lease(), Instant::now());
        let peers = Peers::new(
            environment.net.clone(),
            (identity.node.0, identity.cluster_id),
            config.timings.rpc_deadline(),
            counters.clone(),
            CancellationToken::new(),
            Tasks::new(environment.pool.clone()),
        );
        let core_error = |error: String| StartError::Engine(error);
        let store = StateStore::new(state.clone()).map_err(|error| core_error(error.to_string()))?;
        let raft = Raft::new(
            identity.node.0,
            raft_config,
            Factory {
                peers: peers.clone(),
                bytes_per_second: config.snapshots.bytes_per_second,
                lease: config.timings.lease(),
                log: log.clone(),
            },
            log.clone(),
            store,
        )
        .await
        .map_err(|error| core_error(error.to_string()))?;
        let core = NodeCore::new(Parts {
            identity,
            raft,
            state,
            log,
            peers,
            counters,
            clock: ClusterClock::new(environment.clock.clone()),
            timings: config.timings,
            snapshots: config.snapshots,
            limits: config.limits,
            log_loss,
            standing,
            initial_members: config.initial_members.clone(),
            vote_guard,
            generations,
            takes_plain,
        });
        tracing::info!(
            node = core.id(), cluster = %core.cluster_id(), peer = %node.peer,
            applied = %core.state.applied(), "node started"
        );
        let tasks = core.tasks().clone();
        tasks.spawn(server::serve(core.clone(), listener));
        tasks.spawn(core.clone().follow_leadership());
        tasks.spawn(core.clone().keep_heartbeats());
        tasks.spawn(core.clone().watch_log());
        tasks.spawn(core.clone().keep_small());
        tasks.spawn(core.clone().keep_reporting());
        tasks.spawn(core.clone().keep_agreement());
        tasks.spawn(core.clone().keep_disk_measured(config.limits));
        tasks.spawn(core.clone().keep_clock());
        tasks.spawn(core.clone().keep_vote_guard());
        tasks.spawn(core.clone().keep_generation());
        tasks.spawn(core.clone().settle_voters());
        tasks.spawn(core.clone().watch_standing());
        tasks.spawn(core.clone().keep_history());
        tasks.spawn(core.clone().keep_retention());
        tasks.spawn(core.clone().keep_tables_listed());
        tasks.spawn(core.clone().keep_scrubbed());
        tasks.spawn(core.clone().notify_former_members());
        // Until the check has passed, such a node takes no entries and does not vote.
        if !core.may_be_activated() {
            tokio::select! {
                biased;
                checked = core.directory_checked() => checked.map_err(StartError::OldCopy)?,
                // The caller learns of it from `Node::taken_over`.
                _ = core.standing.taken_over() => {}
            }
        }
        form_or_join(&core).await?;
        Ok(Node {
            core,
            peer_address,
            thread: None,
            _lock: lock,
        })
    }

    /// Proposes commands.
    pub fn proposer(&self) -> Arc<dyn Proposer> {
        Arc::new(NodeProposer(self.core.clone()))
    }

    /// Reads this node's replica.
    pub fn reader(&self) -> Arc<dyn Reader> {
        Arc::new(NodeReader(self.core.clone()))
    }

    /// Looks at the cluster.
    pub fn cluster(&self) -> Arc<dyn Cluster> {
        Arc::new(NodeCluster::new(self.core.clone()))
    }

    /// Takes backups of this node's replica.
    pub fn backups(&self) -> Arc<dyn Backups> {
        Arc::new(NodeBackups::new(self.core.clone(), None))
    }

    /// Like [`Node::backups`], for a cluster with keys: each backup includes the encrypted CA.
    pub fn backups_with_ca(&self, seal_ca: SealCa) -> Arc<dyn Backups> {
        Arc::new(NodeBackups::new(self.core.clone(), Some(seal_ca)))
    }

    /// Opens streams to other members, and serves theirs.
    pub fn streams(&self) -> Streams {
        Streams(self.core.clone())
    }

    /// Where to register the file store. A node replaces the only server only after that store has all files.
    pub fn file_store_slot(&self) -> FileStoreSlot {
        self.core.file_store.clone()
    }

    pub fn id(&self) -> NodeId {
        self.core.identity.node
    }

    /// Which cluster it belongs to.
    pub fn cluster_id(&self) -> Uuid {
        self.core.cluster_id()
    }

    /// Where it listens for peers.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Returns once the node was removed from the cluster, and never otherwise. The node should then be shut down.
    pub async fn removed(&self) -> Removal {
        self.core.removed().await
    }

    /// Returns once a forced activation of the standby site requires the node to be shut down, and never otherwise.
    pub async fn taken_over(&self) -> Takeover {
        self.core.standing.taken_over().await
    }

    /// Takes a snapshot. It may be in place only some time after this returns.
    ///
    /// # Errors
    /// Where the node is stopping.
    pub async fn trigger_snapshot(&self) -> io::Result<()> {
        let triggered = self.core.raft.trigger().snapshot().await;
        triggered.map_err(io::Error::other)
    }

    /// Shuts down in order: refuses new work, transfers leadership, stops, and makes everything durable, so that a
    /// restart replays nothing.
    pub async fn shutdown(self) {
        self.core.closing.cancel();
        if self.core.standing.takeover().is_some() {
            return self.stop().await;
        }
        for transfer_target in self.core.transfer_targets() {
            match self.core.transfer_to(transfer_target).await {
                Ok(()) => {
                    self.core.wait_for_next_leader().await;
                    break;
                }
                Err(reason) => {
                    tracing::warn!(transfer_target = transfer_target, %reason, "leadership transfer failed");
                }
            }
        }
        self.core.tell_last_generation().await;
        self.stop().await;
    }

    /// Stops without a transfer of leadership and without flushing the state, about as a crash does.
    #[doc(hidden)]
    pub async fn abandon(mut self) {
        self.core.closing.cancel();
        self.stop_core().await;
    }

    async fn stop_core(&mut self) {
        if let Err(error) = self.core.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not shut down cleanly");
        }
        self.core.token().cancel();
        self.core.tasks().close();
        if tokio::time::timeout(STOP_DEADLINE, self.core.tasks().wait())
            .await
            .is_err()
        {
            tracing::warn!("timed out waiting for background tasks to stop during node shutdown");
        }
        if let Some(thread) = self.thread.take() {
            thread.end().await;
        }
    }

    async fn stop(mut self) {
        self.stop_core().await;
        if let Err(error) = self.core.log.end().await {
            tracing::error!(%error, "cannot close the Raft log");
        }
        let core = self.core.clone();
        match blocking(move || core.state.flush()).await {
            Ok(Ok(())) => {
                // Only now is the revision that the operator was shown durable in the state.
                if let Some(Takeover::Activate(actor)) = self.core.standing.takeover()
                    && let Err(error) = fork::request(&self.core.standing, &actor)
                {
                    tracing::error!(%error, "cannot activate the standby site");
                }
                tracing::info!(node = self.core.id(), "node stopped");
            }
            Ok(Err(error)) => {
                tracing::error!(%error, "cannot flush the database to disk; the node will replay the Raft log when it next \
                     starts");
            }
            Err(error) => tracing::error!(%error, "cannot close the database"),
        }
    }
}

/// Refuses a directory whose state differed from that of the majority.
fn agreed_so_far(files: &dyn Files, dir: &Path) -> Result<(), StartError> {
    match state_hash::note(files, dir) {
        Ok(None) => Ok(()),
        Ok(Some(note)) => Err(StartError::Diverged {
            path: dir.join(state_hash::NOTE),
            note: note.trim_end().to_owned(),
        }),
        Err(error) => Err(StartError::Io {
            path: dir.join(state_hash::NOTE),
            error,
        }),
    }
}

/// Refuses a directory that is known to be an old copy.
fn is_no_old_copy(files: &dyn Files, dir: &Path) -> Result<(), StartError> {
    let path = dir.join(generation::NOTE);
    match files.read_text(&path) {
        Ok(None) => Ok(()),
        Ok(Some(note)) => Err(StartError::OldCopy(note.trim_end().to_owned())),
        Err(error) => Err(StartError::Io { path, error }),
    }
}

async fn listen(config: &mut Config, environment: &Environment) -> Result<Box<dyn Listen>, StartError> {
    let address = config.peer_listen.clone();
    let bound = match config.peer_listener.take() {
        Some(listener) => listener
            .set_nonblocking(true)
            .and_then(|()| TcpListener::from_std(listener))
            .map(|listener| Box::new(listener) as Box<dyn Listen>),
        None => environment.net.listen(&address).await,
    };
    bound.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => StartError::PortInUse { address },
        _ => StartError::Listen { address, error },
    })
}

async fn open_stores(
    config: &Config,
    environment: &Environment,
    counters: Arc<Counters>,
) -> Result<(LogStore, Arc<State>), StartError> {
    let (dir, environment) = (config.data_dir.clone(), environment.clone());
    let path = dir.clone();
    let opened = blocking(move || {
        let log = LogStore::open(&dir, &environment.files, environment.log, counters.clone())?;
        let state = State::open(&dir, environment.files, environment.stores, counters)?;
        state.cover(log.last())?;
        log.follow(state.applied_id()?)?;
        Ok((log, state))
    });
    match opened.await {
        Ok(Ok(stores)) => Ok(stores),
        Ok(Err(OpenError::Forgot(reason))) => Err(StartError::Forgot(reason)),
        Ok(Err(OpenError::Io(error))) => Err(StartError::Io { path, error }),
        Err(error) => Err(StartError::Engine(error.to_string())),
    }
}

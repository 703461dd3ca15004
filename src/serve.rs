//! `onward serve`: one node, its crates wired together.
//!
//! Started outside in, so that a port that is taken is found before anything is written; stopped the other way round:
//! no new requests, requests under way, appliers, and the log last.

use crate::config::{Config, Flags};
use crate::http::tls::ServerCertificates;
use crate::join::Admission;
use crate::manager::{self, InheritedSockets};
use crate::members::ByStreams;
use crate::servers::{self, Bound};
use crate::settings::Layers;
use crate::{founding, private};
use anyhow::Context;
use onward_access::{KeyRing, Opener, Required};
use onward_appliers_deployments::stop_instances;
use onward_node::{Live, NodeContext, Secrets, Task, Tasks};
use onward_raft::{InitialMember, Join, Node, PeerTls, SnapshotPolicy, StartError, Takeover, Timings};
use onward_servers_ingress::Drain;
use onward_statemachine::{NodeId, View};
use onward_upgrade::{Installation, Restart};
use sd_notify::NotifyState;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long apps may take to stop on a node that was removed.
const APP_GRACE: Duration = Duration::from_secs(10);
/// How long a node that is asked to stop while it starts may take to end in order.
const START_GRACE: Duration = Duration::from_secs(1);

/// Runs a node until SIGINT or SIGTERM, until its cluster removes it, or until it must [`Restart`].
pub async fn run(flags: Flags, inherited: InheritedSockets) -> anyhow::Result<()> {
    let mut signals = crate::signals()?;
    if flags.exit_with_parent {
        exit_with_parent()?;
    }
    #[cfg(feature = "mutants")]
    crate::mutants::plant()?;
    let layers = Layers::load(&flags)?;
    anyhow::ensure!(
        !onward_agent::is_joined(&layers.own.data_dir),
        "{} is the data directory of an agent; run `onward agent` instead, or choose another directory",
        layers.own.data_dir.display()
    );
    founding::permit(&flags, &layers.own)?;
    private::close_data(&layers.own);
    let data_dir = layers.own.data_dir.clone();
    let has_reserve = layers.own.disk.reserve_mib != Some(0);
    let mut start = Box::pin(Server::start(layers, inherited));
    let started = tokio::select! {
        started = &mut start => started,
        // A node that joins may wait long for its cluster.
        () = signals.recv() => {
            let end = async {
                if let Ok(server) = start.await {
                    server.stop().await;
                }
            };
            if tokio::time::timeout(START_GRACE, end).await.is_err() {
                // At once, as if killed: static destructors would crash a thread that still opens the database.
                signal_hook::low_level::exit(0);
            }
            return Ok(());
        }
    };
    let server = match started {
        Ok(server) => server,
        Err(error) => {
            if matches!(
                error.downcast_ref(),
                Some(StartError::Removed { .. } | StartError::Superseded(_))
            ) {
                stop_apps(&data_dir).await;
            }
            return Err(error);
        }
    };
    onward_raft::wait_on_full_disk(true);
    if has_reserve {
        crate::ballast::keep(&data_dir);
    }
    manager::tell(&[NotifyState::Ready]);
    tokio::spawn(manager::warn_of_kill_mode());
    tokio::select! {
        () = signals.recv() => {
            tracing::info!("received a shutdown signal");
            Installation::new(&data_dir).record_stable();
            server.stop().await;
        }
        () = server.restart.cancelled() => {
            server.stop().await;
            return Err(Restart.into());
        }
        takeover = server.node.taken_over() => {
            server.stop().await;
            // Each app is started again by the new cluster.
            stop_apps(&data_dir).await;
            return Err(match takeover {
                Takeover::Superseded(reason) => StartError::Superseded(reason).into(),
                Takeover::Activate(_) | Takeover::Follow => Restart.into(),
            });
        }
        // The node has logged its removal.
        _ = server.node.removed() => {
            server.stop().await;
            stop_apps(&data_dir).await;
        }
    }
    Ok(())
}

/// Stops the apps of a node that was removed: other members run them now.
async fn stop_apps(data_dir: &Path) {
    if let Err(error) = stop_instances(data_dir, APP_GRACE).await {
        tracing::warn!(%error, "cannot stop app instances; some may still be running on this host");
    }
}

/// Ends this process when the one that started it ends, however that comes about.
pub fn exit_with_parent() -> anyhow::Result<()> {
    nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGTERM)
        .context("cannot configure the process to exit when its parent process exits")
}

/// A running node.
struct Server {
    node: Node,
    ingress: Drain,
    stop: CancellationToken,
    restart: CancellationToken,
    running: TaskTracker,
    /// The part of the node that answers its peers.
    _peers: Task,
}

impl Server {
    async fn start(layers: Layers, inherited: InheritedSockets) -> anyhow::Result<Server> {
        let config = layers.own.clone();
        let keys = KeyRing::load(&config.data_dir)?;
        let shown = ServerCertificates::of(&config, keys.as_ref())?;
        let bound = Bound::new(&layers, inherited, shown.as_ref())?;
        let peers = manager::bind(config.peer.listen);
        let peers = peers
            .map_err(|error| manager::not_bound("peer.listen", config.peer.listen, &error))?
            .into_std()?;
        let peer_address = peers.local_addr()?;
        let required = Required::at_start(&config.data_dir)?;
        let mut raft = raft_config(&config, peers);
        raft.peer_tls = keys.as_ref().map(|keys| peer_tls(keys, &required)).transpose()?;
        let node = Node::start(raft).await?;
        Admission::is_used(&config.data_dir);
        let context = NodeContext {
            proposer: node.proposer(),
            reader: node.reader(),
            cluster: node.cluster(),
            tasks: Tasks::new(std::time::Instant::now),
            secrets: keys.as_ref().map(|keys| opener(keys, &node)),
        };
        founding::reach_newest_level(&context, config.join.is_none() && config.members.len() <= 1).await;
        let peers = context.tasks.add("peer", vec![peer_address]);
        peers.set("serves");
        warn_of_changed_address(&config, &context);
        let backups = match keys.clone() {
            Some(keys) => node.backups_with_ca(Arc::new(move |view: &dyn View| keys.seal_ca(view))),
            None => node.backups(),
        };
        let starting = servers::Node {
            layers,
            config: Live::new(config.clone()),
            context,
            members: Arc::new(ByStreams(node.streams())),
            backups,
            file_store_slot: node.file_store_slot(),
            keys,
            required,
            running: TaskTracker::new(),
            stop: CancellationToken::new(),
            restart: CancellationToken::new(),
        };
        let started = bound.start(&starting);
        let servers::Node {
            running,
            stop,
            restart,
            ..
        } = starting;
        let ingress = match started {
            Ok(ingress) => ingress,
            Err(error) => {
                // Parts that were already started must not keep the directory locked.
                stop.cancel();
                node.shutdown().await;
                return Err(error);
            }
        };
        running.close();
        tracing::info!(node = %node.id(), cluster = %node.cluster_id(), http = %config.http.listen, "serving");
        Ok(Server {
            node,
            ingress,
            stop,
            restart,
            running,
            _peers: peers,
        })
    }

    async fn stop(self) {
        manager::tell(&[NotifyState::Stopping]);
        // Everything serves until then, also new clients of the ingress.
        self.ingress.finished().await;
        onward_raft::wait_on_full_disk(false);
        self.stop.cancel();
        self.running.wait().await;
        self.node.shutdown().await;
        tracing::info!("stopped");
    }
}

/// Warns if the cluster has recorded another peer address for this server than the configuration specifies. Changing the
/// file does not change the record.
fn warn_of_changed_address(config: &Config, context: &NodeContext) {
    let status = context.cluster.status();
    let configured = config.peer_advertise();
    let Some(own) = status.own() else {
        return;
    };
    let is_listed = config
        .members
        .iter()
        .any(|member| member.peer == own.peer_address);
    if own.peer_address != configured && !is_listed {
        tracing::warn!(
            recorded = %own.peer_address, %configured,
            "the configured peer address differs from the address recorded in the cluster, which other \
             servers still use. To change the address, replace the member (`onward cluster replace`); if \
             it is the only member, take a backup and run `onward restore FILE --address IP`"
        );
    }
}

/// The reader of secrets, with the keys of this server.
fn opener(keys: &KeyRing, node: &Node) -> Arc<dyn Secrets> {
    Arc::new(Opener::new(
        keys.vault(),
        node.proposer(),
        node.reader(),
        node.id(),
    ))
}

/// TLS between members. It is optional until access is required.
fn peer_tls(keys: &KeyRing, required: &Required) -> anyhow::Result<PeerTls> {
    let (tls, required, ended) = (keys.member_tls()?, required.clone(), keys.ended());
    Ok(PeerTls {
        client: tls.client,
        server: tls.server,
        name: tls.name,
        takes_plain: Arc::new(move || !required.get()),
        era: Arc::new(move || *ended.borrow()),
    })
}

fn raft_config(config: &Config, peers: std::net::TcpListener) -> onward_raft::Config {
    let mut raft = onward_raft::Config::new(&config.data_dir, &config.cluster);
    raft.node_id = config.node_id.map(NodeId);
    raft.join = config.join.clone().map(|peer_address| Join {
        peer_address,
        replaces: config.replaces.map(NodeId),
        is_observer: config.observer,
    });
    raft.peer_listen = config.peer.listen.to_string();
    raft.peer_listener = Some(peers);
    raft.peer_advertise = Some(config.peer_advertise());
    raft.http_url = config.http_advertise();
    raft.initial_members = config
        .initial_members()
        .into_iter()
        .map(|member| InitialMember {
            id: NodeId(member.id),
            peer_address: member.peer,
            http_url: member.http,
        })
        .collect();
    raft.random_cluster_id = config.members.is_empty();
    raft.timings = Timings {
        heartbeat_ms: config.peer.heartbeat_ms,
        election_min_ms: config.peer.election_ms,
        election_max_ms: 2 * config.peer.election_ms,
    };
    raft.snapshots = SnapshotPolicy {
        entries: config.peer.snapshot_entries,
        keep_entries: config.peer.snapshot_keep_entries,
        bytes_per_second: NonZeroU64::new(config.peer.snapshot_mib_per_second.saturating_mul(1 << 20)),
        ..SnapshotPolicy::default()
    };
    raft.limits.in_flight_max = config.peer.proposals_max;
    raft.limits.feature_level_hold = config.upgrade.feature_level;
    raft.limits.disk_reserve_bytes = config.disk.reserve_mib.map(|mib| mib << 20);
    raft
}

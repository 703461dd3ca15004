//! The configuration of a node, and the options of openraft that follow from it.

use crate::platform::tls::PeerTls;
use onward_statemachine::NodeId;
use openraft::{SnapshotPolicy as RaftSnapshotPolicy, StepDownPolicy};
use std::net::TcpListener;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Everything that a node needs to start.
#[derive(Debug)]
pub struct Config {
    /// The data directory; created if it does not exist.
    pub data_dir: PathBuf,
    /// The name of the cluster; all members have the same.
    pub cluster_name: String,
    /// The id of this node among `initial_members`. `None` for a node that joins, and for one whose directory has an
    /// identity.
    pub node_id: Option<NodeId>,
    /// How a fresh node joins a running cluster. Ignored once it has an identity and a log.
    pub join: Option<Join>,
    /// Where to listen for peers, `host:port`.
    pub peer_listen: String,
    /// A socket that listens already and takes the place of `peer_listen`: from a service manager, or a test.
    pub peer_listener: Option<TcpListener>,
    /// Where peers reach this node, `host:port`; the listening address when `None`.
    pub peer_advertise: Option<String>,
    /// How members prove to each other that they are members; `None` for connections without TLS.
    pub peer_tls: Option<PeerTls>,
    /// Where this node's API is reached, `http://host:port`.
    pub http_url: String,
    /// The members that form the cluster, the same list on each of them; empty on a node that joins.
    pub initial_members: Vec<InitialMember>,
    /// Whether a cluster that this node creates gets a random id. Only a sole initial member may set this: several
    /// must each derive the same id from their list.
    pub random_cluster_id: bool,
    /// Heartbeats and elections.
    pub timings: Timings,
    /// When the log is compacted.
    pub snapshots: SnapshotPolicy,
    /// Bounds.
    pub limits: Limits,
}

impl Config {
    /// A configuration with defaults for everything else.
    pub fn new(data_dir: impl Into<PathBuf>, cluster_name: impl Into<String>) -> Self {
        Config {
            data_dir: data_dir.into(),
            cluster_name: cluster_name.into(),
            node_id: None,
            join: None,
            peer_listen: "127.0.0.1:7401".to_owned(),
            peer_listener: None,
            peer_advertise: None,
            peer_tls: None,
            http_url: "http://127.0.0.1:7400".to_owned(),
            initial_members: Vec::new(),
            random_cluster_id: false,
            timings: Timings::default(),
            snapshots: SnapshotPolicy::default(),
            limits: Limits::default(),
        }
    }
}

/// One of the members that form a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialMember {
    pub id: NodeId,
    /// Where its peers reach it, `host:port`.
    pub peer_address: String,
    /// Where its API is, `http://host:port`.
    pub http_url: String,
}

/// How a fresh node joins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    /// The peer address of any member, `host:port`.
    pub peer_address: String,
    /// The member that this node replaces, and that is removed: a wiped node comes back under a new id.
    pub replaces: Option<NodeId>,
    /// Whether the node joins as an observer, which never asks to vote.
    pub is_observer: bool,
}

/// Heartbeats and elections.
/// A follower stands for election `election_max_ms + (election_min_ms..election_max_ms)` after it last heard from a
/// leader. With the defaults no follower disturbs a leader that is silent for less than 750 ms, and the first of two
/// followers stands after 830 ms on average.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    /// Between two heartbeats of a leader.
    pub heartbeat_ms: u64,
    /// The shortest election timeout.
    pub election_min_ms: u64,
    /// The longest election timeout; also the leader lease.
    pub election_max_ms: u64,
}

impl Default for Timings {
    fn default() -> Self {
        Timings {
            heartbeat_ms: 150,
            election_min_ms: 250,
            election_max_ms: 500,
        }
    }
}

impl Timings {
    pub(crate) fn lease(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    /// How long a peer may take to answer before its connection is given up.
    pub(crate) fn rpc_deadline(&self) -> Duration {
        Duration::from_millis((self.election_max_ms * 3).max(1_000))
    }
}

/// When a snapshot is taken and how much of the log stays behind it for members that lag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// After this many entries.
    pub entries: u64,
    /// Or after this many bytes of them; sooner if the state is smaller than that.
    pub log_bytes: u64,
    /// Entries kept in the log behind a snapshot, as long as they are no larger than the snapshot.
    pub keep_entries: u64,
    /// How fast a snapshot is sent, so that writes are served meanwhile; `None` sets no limit.
    pub bytes_per_second: Option<NonZeroU64>,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        SnapshotPolicy {
            entries: 100_000,
            log_bytes: 512 << 20,
            keep_entries: 250_000,
            bytes_per_second: NonZeroU64::new(160 << 20),
        }
    }
}

/// Bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The most proposals in flight on this node: its own, and as many again that peers forwarded to it.
    pub in_flight_max: usize,
    /// The most bytes of commands in flight on this node. They stay in memory until they are applied, or answered by
    /// the leader.
    pub in_flight_bytes_max: usize,
    /// The most reads that wait on this node to be fresh enough: as many as its API has connections, so that no client
    /// with one connection is turned away.
    pub reads_waiting_max: usize,
    /// How much of the disk is kept free, in bytes: with less than that, writes that add are refused. `None` is a
    /// twentieth of the disk, at least 1280 MiB, at most 2 GiB and a quarter of the disk; 0 refuses nothing.
    pub disk_reserve_bytes: Option<u64>,
    /// As leader, this node does not raise the cluster's feature level above this.
    pub feature_level_hold: Option<u32>,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            in_flight_max: 8192,
            in_flight_bytes_max: 256 << 20,
            reads_waiting_max: 16_384,
            disk_reserve_bytes: None,
            feature_level_hold: None,
        }
    }
}

/// The longest that a snapshot may take to be sent and installed.
pub(crate) const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(30 * 60);

/// The options of openraft. Each one that matters is set here, since a default may change.
pub(crate) fn raft_config(config: &Config) -> Result<Arc<openraft::Config>, openraft::ConfigError> {
    let Timings {
        heartbeat_ms,
        election_min_ms,
        election_max_ms,
    } = config.timings;
    let raft = openraft::Config {
        cluster_name: config.cluster_name.clone(),
        // The node enables elections once it may stand (`NodeCore::let_stand`).
        enable_elect: false,
        heartbeat_interval: heartbeat_ms,
        // Under load an acknowledged append shows well enough that a follower is alive.
        heartbeat_min_interval: Some(heartbeat_ms / 3),
        election_timeout_min: election_min_ms,
        election_timeout_max: election_max_ms,
        // A candidate that cannot win does not disturb a healthy leader.
        enable_pre_vote: Some(true),
        // A leader that lost its majority falls silent, so that followers that still hear it can elect another.
        quorum_loss_probe_interval: Some(election_max_ms * 2),
        install_snapshot_timeout: SNAPSHOT_DEADLINE.as_millis() as u64,
        snapshot_policy: RaftSnapshotPolicy::LogsSinceLast(config.snapshots.entries.max(1)),
        // `crate::consensus::log_purge` decides what is purged, and when.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: config
            .snapshots
            .entries
            .saturating_add(config.snapshots.keep_entries)
            .saturating_add(1),
        // The log store limits a message by bytes.
        max_payload_entries: 4096,
        max_append_entries: Some(4096),
        api_batch_capacity: Some(4096),
        // A restarted node may have applied less than it acknowledged, so it must be elected again before it leads.
        enable_leader_restore: Some(false),
        removed_leader_step_down: StepDownPolicy::After(heartbeat_ms),
        allow_log_reversion: Some(false),
        backoff: Some("50ms 100ms ...500ms".to_owned()),
        ..openraft::Config::default()
    };
    raft.validate().map(Arc::new)
}

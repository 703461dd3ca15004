//! Why a node does not start.

use crate::platform::fault::hint;
use onward_statemachine::NodeId;
use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The directory cannot be created or written.
    #[error("cannot write to data directory {path}: {error}{hint}", path = .path.display(), hint = hint(.error))]
    Unwritable { path: PathBuf, error: io::Error },
    /// Another process uses it.
    #[error("data directory {path} is in use by a running process", path = .path.display())]
    Locked { path: PathBuf },
    /// Its state differed from that of the majority.
    #[error("cannot start (see {path}): {note}", path = .path.display())]
    Diverged {
        /// The file that says so.
        path: PathBuf,
        note: String,
    },
    /// The directory is an earlier copy: other members know of a later one.
    #[error("{0}")]
    OldCopy(String),
    /// The directory was written by a later release.
    #[error("data directory {path} uses format {found}, but this version supports up to {known}; upgrade Onward", path = .path.display())]
    NewerFormat {
        path: PathBuf,
        /// The format that was found.
        found: u32,
        /// The newest that this release knows.
        known: u32,
    },
    /// A file in it cannot be read.
    #[error("{path} is corrupt", path = .path.display())]
    Damaged { path: PathBuf },
    /// A restore into it was interrupted.
    #[error("a restore into {path} was interrupted; empty the directory and run the restore again", path = .path.display())]
    HalfRestored { path: PathBuf },
    /// The directory belongs to another node.
    #[error("data directory {path} belongs to node {found}, not to node {wanted}", path = .path.display())]
    OtherNode {
        path: PathBuf,
        found: NodeId,
        wanted: NodeId,
    },
    /// The directory belongs to another cluster.
    #[error("data directory {path} belongs to cluster `{found}`, not to `{wanted}`", path = .path.display())]
    OtherCluster {
        path: PathBuf,
        /// The cluster that it belongs to.
        found: String,
        /// The cluster of the configuration.
        wanted: String,
    },
    /// Neither the configuration nor the directory says which node this is.
    #[error(
        "this node has no ID; set `node_id` to one of the initial members, or use --join to join an \
         existing cluster"
    )]
    NoIdentity,
    /// The id is not among the initial members.
    #[error("node {0} is not one of the initial members")]
    NotInitial(NodeId),
    /// The timings contradict each other.
    #[error("invalid Raft timing settings: {0}")]
    Timings(String),
    /// Another process listens there.
    #[error("peer address {address} is already in use")]
    PortInUse { address: String },
    /// The address cannot be listened on.
    #[error("cannot listen for peers on {address}: {error}")]
    Listen { address: String, error: io::Error },
    /// Entries or a vote that this node acknowledged are gone: it may never vote again.
    #[error("{0}")]
    Forgot(String),
    /// The node was removed from the cluster.
    #[error(
        "node {node} was removed from cluster `{cluster}`, and its ID cannot be reused. You can delete \
         {path}. To rejoin, empty that directory and run the command that `onward cluster invite` prints, or start the server \
         with `--join` in a cluster without access control", path = .path.display()
    )]
    Removed {
        path: PathBuf,
        node: NodeId,
        cluster: String,
    },
    /// A forced activation has replaced the node's cluster.
    #[error("{0}")]
    Superseded(String),
    /// The conversion of the data directory after a forced activation failed. The next start retries it.
    #[error("cannot complete the activation of the standby site: {0}")]
    Activation(String),
    /// The cluster could not be joined.
    #[error("cannot join the cluster through {address}: {reason}")]
    Join {
        /// The member that was asked to let this node in.
        address: String,
        reason: String,
    },
    /// Other members could not reach this address.
    #[error("other members cannot connect to {address}; set `peer.advertise` to a reachable address")]
    NotReachable {
        /// The address that the node would advertise.
        address: String,
    },
    /// A file could not be read or written.
    #[error("{path}: {error}{hint}", path = .path.display(), hint = hint(.error))]
    Io { path: PathBuf, error: io::Error },
    /// The engine did not start.
    #[error("cannot start Raft: {0}")]
    Engine(String),
}

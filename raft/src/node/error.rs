//! Why a node does not start.

use crate::platform::fault::hint;
use onward_statemachine::NodeId;
use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The directory cannot be created or written.
    #[error("data directory {path} cannot be written: {error}{hint}", path = .path.display(), hint = hint(.error))]
    Unwritable { path: PathBuf, error: io::Error },
    /// Another process uses it.
    #[error("data directory {path} is in use by a running process", path = .path.display())]
    Locked { path: PathBuf },
    /// Its state differed from that of the majority.
    #[error("{path} says: {note}", path = .path.display())]
    Diverged {
        /// The file that says so.
        path: PathBuf,
        note: String,
    },
    /// The directory is an earlier copy: other members know of a later one.
    #[error("{0}")]
    OldCopy(String),
    /// The directory was written by a later release.
    #[error("data directory {path} has format {found}; this release reads up to {known}: upgrade it", path = .path.display())]
    NewerFormat {
        path: PathBuf,
        /// The format that was found.
        found: u32,
        /// The newest that this release knows.
        known: u32,
    },
    /// A file in it cannot be read.
    #[error("{path} is damaged", path = .path.display())]
    Damaged { path: PathBuf },
    /// A restore into it was interrupted.
    #[error("a restore into {path} was broken off: delete what is in it, and restore again", path = .path.display())]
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
    #[error("nothing says which node this is: give it an id among the initial members, or a member to join")]
    NoIdentity,
    /// The id is not among the initial members.
    #[error("node {0} is not among the initial members")]
    NotInitial(NodeId),
    /// The timings contradict each other.
    #[error("the timings do not work: {0}")]
    Timings(String),
    /// Another process listens there.
    #[error("peer address {address} is in use")]
    PortInUse { address: String },
    /// The address cannot be listened on.
    #[error("cannot listen for peers on {address}: {error}")]
    Listen { address: String, error: io::Error },
    /// Entries or a vote that this node acknowledged are gone: it may never vote again.
    #[error("{0}")]
    Forgot(String),
    /// The node was removed from the cluster.
    #[error(
        "node {node} was removed from cluster `{cluster}`, and its id is never used again. To take this machine in again, \
         start it with an empty data directory and `--join` a member; {path} may be deleted", path = .path.display()
    )]
    Removed {
        path: PathBuf,
        node: NodeId,
        cluster: String,
    },
    /// The cluster could not be joined.
    #[error("cannot join through {address}: {reason}")]
    Join {
        /// The member that was asked to let this node in.
        address: String,
        reason: String,
    },
    /// Other members could not reach this address.
    #[error("{address} is not an address that other members can reach: say where they reach this node")]
    NotReachable {
        /// The address that the node would advertise.
        address: String,
    },
    /// A file could not be read or written.
    #[error("{path}: {error}{hint}", path = .path.display(), hint = hint(.error))]
    Io { path: PathBuf, error: io::Error },
    /// The engine did not start.
    #[error("the engine did not start: {0}")]
    Engine(String),
}

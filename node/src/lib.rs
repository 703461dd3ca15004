//! Interfaces to a running node: proposing commands, reading state and inspecting the cluster. The Raft crate, the
//! servers and the appliers implement these interfaces and use them to call each other.

mod agents;
pub mod alarms;
pub mod applier;
mod apps;
mod backups;
pub mod buckets;
mod cluster;
mod commands;
mod controllers;
mod differences;
mod disks;
mod error;
mod files;
mod inventory;
mod kubernetes;
mod listen;
mod live;
pub mod log_drains;
mod logs;
mod members;
pub mod membership;
mod metric;
pub mod name_addresses;
mod names;
mod notifications;
pub mod permissions;
mod programs;
mod propose;
mod read;
mod secrets;
pub mod settings;
mod source_files;
mod tasks;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod trial;
mod wal_flush;

pub use agents::{AgentFigures, Agents};
pub use apps::{
    AppFigures, AppLoad, AppLoads, Apps, Databases, SERVED_FILES, SiteResponses, WalEnd, add_loads,
};
pub use backups::{Backup, BackupError, BackupPieces, Backups, Schedule, ScheduleStatus, ScheduledBackup};
pub use cluster::{Cluster, ClusterStatus, Disk, Member, Role, StoreUsage};
pub use commands::{
    AppCommand, CommandEvent, CommandInput, CommandOutput, Commands, Input, RunningCommand, Terminal, Within,
};
pub use controllers::{Controllers, Hardware, Sensor};
pub use differences::differences;
pub use disks::{DiskReport, FileSystemUsage, default_disk_reserve};
pub use error::CallError;
pub use files::{FilePieces, FileStore, Files, FilesError, OffloadStatus, Replicated, Upload, UploadHeader};
pub use inventory::{InventorySource, SyncChange, SyncPlan};
pub use kubernetes::{
    ImagePublisher, KubernetesClusters, KubernetesLogin, KubernetesRule, ServiceAccount, VerifiedLogin,
};
pub use listen::{Address, Listener};
pub use live::Live;
pub use logs::{LogPosition, Logs, Output, Piece, Start};
pub use members::{Connection, Members, Serve, Stream};
pub use membership::{Change, ChangeError, ChangeRefusal, Changed, JoinStep, UnderWay};
pub use metric::{BOUNDS_US, Histogram, Metric, Reading, Times};
pub use names::{Names, QueryTrace, RecentQuery};
pub use notifications::{ChannelTester, FirstSeen};
pub use programs::{Program, Programs};
pub use propose::{Proposal, ProposeError, Proposer};
pub use read::{Freshness, Past, PastError, ReadError, Reader, Stamp};
pub use secrets::{Secrets, Unsealed};
pub use source_files::{ApplyManifest, SourceFiles, Upstreams};
pub use tasks::{Task, TaskError, TaskStatus, Tasks};
pub use trial::tried;
pub use wal_flush::flush_archives;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

/// A boxed future, so that the traits stay usable as objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The handles that every server and applier of a node is given.
#[derive(Clone)]
pub struct NodeContext {
    pub proposer: Arc<dyn Proposer>,
    pub reader: Arc<dyn Reader>,
    pub cluster: Arc<dyn Cluster>,
    /// The registry to which servers and appliers report their state.
    pub tasks: Arc<Tasks>,
    /// `None` on a node without keys.
    pub secrets: Option<Arc<dyn Secrets>>,
}

impl NodeContext {
    /// The context for serving clients, whose writes an observer rejects.
    pub fn for_clients(&self) -> NodeContext {
        let proposer = propose::UnlessObserver {
            proposer: self.proposer.clone(),
            cluster: self.cluster.clone(),
        };
        NodeContext {
            proposer: Arc::new(proposer),
            ..self.clone()
        }
    }
}

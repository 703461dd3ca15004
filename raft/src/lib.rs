//! Onward's Raft layer: consensus, storage, snapshots and peer transport. This is the only crate that uses openraft or
//! RocksDB, and neither appears in its public API.
//!
//! # Write path
//! [`consensus::propose`] forwards a command to the leader, which timestamps it and submits it to openraft. [`log`]
//! persists the command on a majority of the members, syncing many commands at a time. [`state`] then applies commands
//! in batches. The caller gets its response after the batch is written.
//!
//! # Durability
//! - Log entries and votes are written in order and synced to disk before they are acknowledged.
//! - The state is not synced after each batch. It records the ID of the last applied entry, so changes lost in a crash
//!   are replayed from the log. The log is purged only up to a flushed snapshot.
//! - A node that has lost acknowledged entries does not vote. A failed write or sync aborts the process.
//!
//! # Threads
//! All of a node's Raft tasks share one thread ([`platform::thread`]) and must not block. A second thread writes the
//! log. Snapshot transfers run on the threads that also run the servers and appliers.
//!
//! # Modules
//! Each module depends only on those listed before it.
//! - [`platform`]: files, network, clock and threads. `sim` provides simulated versions.
//! - [`log`] and [`state`]: storage. [`peer`]: connections between members.
//! - [`node::core`]: state shared by all parts of a running node.
//! - [`consensus`]: proposals, reads, the cluster clock, and voting after a restart.
//! - [`membership`]: bootstrap, adding, replacing and removing members, and leadership transfer.
//! - [`integrity`]: detection of lost logs, outdated data directories, damaged rows and diverged replicas.
//! - [`backup`]: backup, restore and verification.
//! - [`node`]: startup and shutdown.
//!
//! # Out of scope
//! The state machine decides what a command does, and the API crate handles client requests.

mod backup;
mod consensus;
mod counters;
mod integrity;
mod log;
mod membership;
mod node;
mod peer;
mod platform;
#[cfg(feature = "simulation")]
pub mod sim;
mod state;
#[cfg(test)]
mod testing;
mod types;

pub use backup::restore::{Fit, Restore, RestoreError, Restored, restore};
pub use backup::take::SealCa;
pub use backup::verify::{Finding, Looked, Verdict, VerifyError, verify};
pub use membership::{FileStoreSlot, Removal, Takeover};
pub use node::config::{Config, InitialMember, Join, Limits, SnapshotPolicy, Timings};
pub use node::identity::{cluster_of, node_of};
pub use node::{Node, StartError};
pub use peer::{Serve, Stream, Streams};
pub use platform::fault::DIVERGED_EXIT_CODE;
pub use platform::full_disk::wait_on_full_disk;
pub use platform::tls::PeerTls;
#[doc(hidden)]
pub use state::damage::damage_rows;

/// A log filter that keeps what this crate logs, without the everyday messages of openraft, such as an error for each
/// request that arrives while a node stops. The only errors of these modules are that Raft has stopped, whose cause is logged
/// elsewhere.
pub const LOG_DIRECTIVE: &str = "openraft=error,openraft::raft::raft_inner=off,openraft::raft::stream_append=off,\
    openraft::core::heartbeat=off,openraft::core::sm::handle=off,openraft::storage::callback=off";

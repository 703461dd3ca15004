//! The replicated log: consensus, storage, snapshots, peer transport. The only crate that names openraft or RocksDB,
//! and neither shows in what it exports.
//!
//! # The path of a write
//! [`consensus::propose`] stamps a command and hands it to openraft on the leader, or forwards it there. [`log`] makes
//! it durable on a majority, with one sync for many commands. [`state`] applies it, with one write batch for many. The
//! answer follows the batch.
//!
//! # Where durability comes from
//! - The Raft log is synced before anything is acknowledged, and so are votes, in one order with the entries.
//! - The state is not synced per batch: it has the id of the last entry in it, and what a crash takes is replayed from
//!   the log, which is purged only up to a flushed snapshot.
//! - A node whose log ends before what the node acknowledged does not vote; a failed write or sync stops the process.
//!
//! # Where it runs
//! All tasks of a node share one thread ([`platform::thread`]) and must not block. Another thread writes the log.
//! Snapshots are sent and received on further threads, which also run the servers and appliers.
//!
//! # Folders, each of which uses only those above it
//! - [`platform`]: files, network, clock, threads; `sim` has models of them.
//! - [`log`] and [`state`]: what a node stores; [`peer`]: connections between members.
//! - [`node::core`]: what all parts of a running node share.
//! - [`consensus`]: proposing, reading, the clock that members agree on, votes after a restart.
//! - [`membership`]: bootstrap, joining, replacing, removing, transfer of leadership.
//! - [`integrity`]: lost logs, old copies of a data directory, replicas that differ.
//! - [`backup`]: backups, restore, verify.
//! - [`node`]: start and shutdown.
//!
//! # What it never does
//! It decides nothing about a command, which is the state machine's part, and answers no client, which is the API's.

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
pub use membership::Removal;
pub use node::config::{Config, InitialMember, Join, Limits, SnapshotPolicy, Timings};
pub use node::identity::{cluster_of, node_of};
pub use node::{Node, StartError};
pub use peer::{Serve, Stream, Streams};
pub use platform::fault::DIVERGED_EXIT_CODE;
pub use platform::tls::PeerTls;

/// A log filter that keeps what this crate logs, without the everyday messages of openraft, such as an error for each
/// request that arrives while a node stops.
pub const LOG_DIRECTIVE: &str = "openraft=error,openraft::raft::raft_inner=off";

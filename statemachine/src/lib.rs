//! The replicated state machine.
//!
//! A committed log entry carries an [`Envelope`]: a [`Command`] with its stamps. [`apply`](apply::apply) consumes it:
//! `decide` reads a [`View`] and either accepts with events or refuses with a reason; `evolve` writes each event into
//! a [`Txn`]. State is the fold of events, and every node folds the same ones.
//!
//! # The contract
//! Nothing here awaits, logs, or reads a clock, a file, an environment variable or a random source; nothing iterates a
//! `HashMap` or computes in floating point (`clippy.toml` bans the means). Time, ids and actors come in the envelope.
//! A deterministic no is a [`Refusal`]; a broken node is a [`Fault`] and has no road to a client.
//!
//! # Three families of types
//! Commands, events, refusals and replies (the log types) and rows are encoded by [`codec`] and are append-only:
//! variants and fields are added at the end, never reordered. Wire types live in `api/` and never enter the log. Rows
//! are read by everyone through an area's queries, and written, by `table::Table`, only in this crate.

pub mod access;
pub mod apply;
mod areas;
pub mod certificates;
pub mod check;
pub mod compat;
mod core;
pub mod deployments;
mod dispatch;
pub mod dns;
pub mod dump;
pub mod files;
pub mod keys;
mod log;
pub mod machines;
pub mod objects;
pub mod prefetch;
pub mod secrets;
pub mod services;
pub mod settings;
#[cfg(feature = "testing")]
pub mod testing;

pub use crate::areas::{Command, Event, Refusal, Reply};
pub use crate::core::{
    Actor, Changes, CommandId, DiskEffect, Fault, Generation, MemoryStore, Millis, NameError, NodeId, Order,
    Page, Revision, Span, Stop, Txn, ValueVisitor, View, Visit, check_label, check_label_key,
    check_label_value, check_length, codec, every, mutant,
};
pub use crate::log::{
    Envelope, Outcome, backup_checksum, history, idempotency, journal, membership, replica_hash, retention,
    system,
};
pub use onward_formats::backup;

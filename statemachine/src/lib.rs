//! The replicated state machine.
//!
//! Each committed log entry contains an [`Envelope`]: a [`Command`] with its ID, actor and timestamp.
//! [`apply`](apply::apply) processes it in two steps. First, `decide` reads a [`View`] and either returns events or
//! rejects the command. Then `evolve` writes each event to a [`Txn`]. Every node applies the same events in the same
//! order, so all nodes reach the same state.
//!
//! # Determinism
//! Code in this crate must not await, log, or read a clock, file, environment variable or random source. It must not
//! iterate over a `HashMap` or use floating point. `clippy.toml` bans the usual APIs for these. Time, IDs and actors
//! come from the envelope.
//!
//! A [`Refusal`] is a deterministic rejection that is returned to the client. A [`Fault`] is a failure of the local
//! node and is never a command's result.
//!
//! # Compatibility
//! - Log types (commands, events, refusals and replies) and rows are encoded by [`codec`] and may only gain variants,
//!   at the end. A new field would make old rows unreadable. The texts stored in them are frozen too; see [`wording`].
//! - Other crates read rows through each area's queries. Only this crate writes rows, through `table::Table`.
//! - HTTP API types are defined in `api/` and are never written to the log.

pub mod access;
pub mod alarms;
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
mod follow_up;
pub mod keys;
mod log;
pub mod log_drains;
pub mod machines;
pub mod objects;
pub mod operations;
pub mod prefetch;
pub mod recovery;
mod retries;
pub mod secrets;
pub mod services;
pub mod settings;
pub mod teams;
#[cfg(feature = "testing")]
pub mod testing;
pub mod upgrades;

pub use crate::areas::{Command, Event, Refusal, Reply};
pub use crate::compat::wording;
pub use crate::core::{
    Actor, Changes, CommandId, CountingView, DiskEffect, Fault, Generation, MemoryStore, Millis, NameError,
    NodeId, Order, Page, Revision, Span, Stop, Txn, ValueVisitor, View, Visit, check_label, check_label_key,
    check_label_value, check_length, codec, every, mutant,
};
pub use crate::log::{
    Cursor, Envelope, Outcome, backup_checksum, history, idempotency, journal, membership, replica_hash,
    retention, standby, system,
};
pub use onward_formats::backup;

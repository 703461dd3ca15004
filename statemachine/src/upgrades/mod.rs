//! The rollout of a release of Onward to its own servers and agents.
//!
//! Owns the `upgrade`, `upgrade release` and `upgrade steps` tables, which describe only the last upgrade. The leader
//! orders nodes to switch binaries, and the nodes report the result. The feature level is held until the upgrade is
//! confirmed or rolled back. Signatures and the order of the nodes are up to the crate `onward-upgrade`.
//!
//! Limits: [`MANIFEST_BYTES_MAX`], [`SIGNATURE_BYTES_MAX`].

mod command;
mod event;
mod query;
mod types;

pub use command::{Command, Refusal, check_start, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub use query::{get, held_level, order, release, step, steps};
pub(crate) use types::TABLES;
pub use types::*;

//! Node pools: groups of cloud machines that join as [agents](super::agents) (docs/design/scheduling.md).
//!
//! A machine has a row from before the provider is asked to create it until the provider no longer lists it. The leader
//! makes the calls and decides when a pool grows or shrinks.
//!
//! Owns the `node pools` and `pool machines` tables. Limits: [`POOLS_MAX`], [`MACHINES_MAX`].

mod command;
mod event;
mod machines;
mod query;
mod types;
mod validate;

pub use command::{Command, Refusal, decide};
pub(crate) use event::evolve;
pub use event::{Change, Event};
pub use machines::Step;
pub(crate) use query::check;
pub use query::{get, list, machines, may_supply};
pub(crate) use types::TABLES;
pub use types::*;

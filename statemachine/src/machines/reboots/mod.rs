//! Rounds of reboots: many machines, a few at a time, and on with the next once these are up again.
//!
//! The leader begins a machine's reboot together with its [power](super::power) order, in one revision, and reports how
//! it ended. So the next leader finds exactly what is under way. Machines are taken group by group where a label makes
//! groups: a rack, a zone. After too many failures a round is paused until an operator resumes it.
//!
//! Owns the tables `reboot_rounds` and `reboot_members`. Limits: [`MACHINES_MAX`], [`ROUNDS_KEPT_MAX`].

mod check;
mod command;
mod event;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, Reply, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{get, list, members, running};
pub(crate) use types::TABLES;
pub use types::*;

//! Power of machines: the latest order for each, and the state that its management controller last reported.
//!
//! An order is pending until the applier has carried it out and read back the result. A newer order replaces an
//! unfinished one. A failed order is tried again after a growing delay, until a report calls the failure permanent.
//!
//! Owns the table `power`.

mod check;
mod command;
mod event;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{get, pending};
pub(crate) use types::TABLES;
pub use types::*;

//! The receivers of app, build, access and audit logs. The lines themselves never enter the log (docs/design/operations.md).
//!
//! Owns the table `log drains`. Limit: [`DRAINS_MAX`].

mod command;
mod event;
mod query;
mod types;

pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub use query::{get, list};
pub(crate) use types::TABLES;
pub use types::*;

//! Boots that were announced: for each, a machine may fetch every document with secrets in it once.
//!
//! A machine has no credentials. It authenticates by its planned address, at a time at which it is known to boot.
//! Documents without secrets are public, and leave no trace here.
//!
//! A one-time template may override a document for a machine's next request.
//!
//! Owns the tables `boots` and `boot_overrides`. Limit: [`ANNOUNCED_MS`].

mod command;
mod event;
mod query;
mod types;

pub use command::{Command, Refusal, Reply, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub(crate) use query::pending_once;
pub use query::{denial, get, once};
pub(crate) use types::TABLES;
pub use types::*;

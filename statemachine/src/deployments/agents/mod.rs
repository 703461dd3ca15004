//! Agents: nodes that run apps without being members of the Raft cluster.
//!
//! An agent joins with a one-time token and is then identified by the hash of its own certificate. Its row is its only
//! credential, so removing the row revokes it, and nothing expires while a machine is switched off.
//!
//! Heartbeats are not logged. The leader records only that an agent was lost or has returned. Labels, offers and drains are
//! in [`nodes`](super::nodes), as for servers.
//!
//! Owns the `agents`, `last agent`, `join tokens`, `join token issuers` and `kubernetes clusters` tables.
//! Limits: [`AGENTS_MAX`], [`TOKENS_MAX`], [`TOKEN_MS_MAX`].

mod check;
mod command;
mod event;
pub mod kubernetes;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide, removal, removal_steps};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{get, inheritance, is_gone, list, of_machine, open_invitations, spares_servers, with_key};
pub(crate) use types::TABLES;
pub use types::*;

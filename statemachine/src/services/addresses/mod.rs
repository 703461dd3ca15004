//! Service addresses: IP addresses at which clients reach the ingress, DNS and the API on any healthy server.
//!
//! Owns the table `service_addresses`. The log records the declaration, which servers are able to serve it, and the
//! holder of a floating address. Lifetimes and waiting periods are up to the servers (`appliers/addresses`).
//!
//! Limit: [`ADDRESSES_MAX`].

mod command;
mod event;
mod query;
mod types;

pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub use query::{all, get, is_selected};
pub(crate) use types::TABLES;
pub use types::*;

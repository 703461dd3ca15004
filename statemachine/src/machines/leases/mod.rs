//! DHCP leases for unregistered machines. A registered machine has its addresses by the [plan](super::ipam), and takes
//! no lease.
//!
//! Each node picks addresses out of its own pools; a lease holds once it is in the log, so that two nodes never give
//! one address to two clients. An expired lease stays until another client needs its address: a client that comes back
//! finds it.
//!
//! Owns the tables `leases`, `lease_clients` and `lease_hosts`. Limits: [`LEASES_MAX`], [`DURATION_MS_MAX`].

mod check;
mod command;
mod event;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{address_of, get, held_by, held_within, list};
pub(crate) use types::TABLES;
pub use types::*;

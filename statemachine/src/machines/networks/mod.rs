//! Networks: the subnets of a site, with their gateways, DHCP pools and DHCP options.
//!
//! Owns the tables `networks` and `network_starts`. The addresses of machines belong to [`super::registry`], and leases
//! to [`super::leases`].
//!
//! Invariants: networks do not overlap, so an address identifies its network. Every fixed address of an interface is a
//! host address of a network.
//!
//! Limits: [`RANGES_MAX`], [`POOL_ADDRESSES_MAX`], [`OPTIONS_BYTES_MAX`].

mod command;
mod event;
mod query;
mod rules;
mod types;

pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use query::check;
pub use query::{containing, get, list, on_link, overlapping};
pub(crate) use types::TABLES;
pub use types::*;

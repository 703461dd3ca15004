//! Nodes as places for apps: those that are drained run none, so that an operator can work on the machine.
//!
//! When a node is drained, its instances are started elsewhere first. Apps with [data](super::data) stay, since they
//! run nowhere else. Membership is not affected: a drained node votes and serves.
//!
//! Users label nodes, for apps that run only on some of them. Each node reports its offer: containers, plain processes,
//! memory.
//!
//! Owns the `drained nodes`, `full nodes`, `node places` and `node capacities` tables. Limits: [`LABELS_MAX`].

mod check;
mod command;
mod event;
mod exclusions;
mod fit;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use exclusions::{Exclusion, Exclusions};
pub use fit::{Requirements, Runtime};
pub(crate) use types::TABLES;
pub use types::{
    Capacity, DISKS_FEATURE_LEVEL, Drained, LABELS_MAX, NodeProfile, Offer, capacities, capacity, drained,
    full, labels, places,
};

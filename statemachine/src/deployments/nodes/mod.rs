//! Nodes as places for apps: those that are drained run none, so that an operator can work on the machine.
//!
//! What runs on a node when it is drained is started elsewhere first. Apps with [data](super::data) stay, since they run
//! nowhere else. Membership is no matter of this area: a drained node votes and serves.
//!
//! People label nodes, for apps that run on some only. Each node says what it offers: containers, plain
//! processes, memory.
//!
//! Owns the `drained nodes` and `node places` tables. Limits: [`LABELS_MAX`].

mod check;
mod command;
mod event;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use types::TABLES;
pub use types::{Drained, LABELS_MAX, NodeProfile, Offer, drained, places};

//! Builds: each makes a release's files out of a commit. They are numbered per app.
//!
//! Owns the tables `builds` and `commits`. A build is known by its inputs: commit, build command and build environment,
//! which names the app. One that
//! succeeded is never made twice, whatever else changes about the app. The files themselves are on the nodes, under a
//! name made of the same inputs; a node that lacks them builds again under the same number.
//!
//! Limits: the newest [`KEPT_MAX`] builds and commits of an app are kept; [`REASON_BYTES_MAX`].

mod check;
mod command;
mod event;
mod plan;
mod query;
mod recipe;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use plan::{Install, Plan, Runtime};
pub use query::{commit, get, list, newest, of_inputs};
pub use recipe::Recipe;
pub(crate) use types::TABLES;
pub use types::*;

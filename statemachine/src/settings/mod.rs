//! The settings of the site, and what each server reports of its own.
//!
//! A setting is a name such as `dns.zone` and a value in JSON. Which names there are and what their values mean is known to
//! the servers, and not here: a release adds a setting without a new feature level.
//!
//! A server that cannot take a change reverts it, within [`REVERT_WITHIN_MS`]. Later it only reports the failure: the
//! other servers have gone by the change for too long to have it taken from them.
//!
//! Owns the tables `site settings` and `settings reports`. Limits: [`SETTINGS_MAX`], [`BYTES_MAX`].

mod check;
mod command;
mod event;
mod query;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use query::{feature_level_hold, reports, site, values_in_force};
pub(crate) use types::TABLES;
pub use types::*;

//! Add-ons: the databases and other services of apps.
//!
//! A row is an intent. The leader commits the add-on's [`Service`] and password before any hook runs, so a crash leaves no
//! database that the log does not know. The password and the variables for the app are one sealed secret.
//!
//! An add-on has a *service app*, an ordinary app that runs its server, or only its backups if the site provides the server.
//! Scheduling, backups, restores, logs and `exec` therefore work as for any app.
//!
//! Rows outlive their app, unless it is a preview. Only [`Command::Remove`] deletes data, which
//! stays in the [trash](super::trash) for a period.
//!
//! Owns the `addons`, `addon services`, `addon deploys`, `addon options`, `addon outages`, `addon passwords`,
//! `addon replication`, `addon shares` and `restored addons` tables. Limit: [`ADDONS_MAX`].

mod check;
mod command;
mod event;
mod health;
mod options;
mod password;
mod query;
pub mod replication;
mod shares;
mod types;

pub(crate) use check::check;
pub use command::{Command, Refusal, Report, check_add, decide};
pub use event::Event;
pub(crate) use event::evolve;
pub use health::{Outage, Symptom, outage, server, symptom};
pub(crate) use options::adopt_version;
pub use options::{
    Configuration, OPTIONS_FEATURE_LEVEL, OptionError, Options, RECOVERY_DAYS, Upgrade, configuration,
    lacks_replicas, parse_need,
};
pub use password::{Rotation, rotation};
pub(crate) use query::{check_deletable, deploys_when_ready};
pub use query::{get, has_variables, list, of_app, required, served_by, services};
pub(crate) use shares::lapse_shares;
pub use shares::{Access, ShareError, lapsed_share, shared_with, shares_of, used_by};
pub(crate) use types::TABLES;
pub use types::*;

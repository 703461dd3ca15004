//! Apps: the declaration of an application: its source, how it is built and run, its environment, routes and health
//! check, and whether it should run at all.
//!
//! Owns the `apps` and `routes` tables. A declaration changes nothing that runs: a [rollout](super::instances) takes a
//! copy of it, so that what runs, what is declared and what ran before can differ and each be shown. Never holds
//! secrets of a repository: a URL with credentials in it is refused.
//!
//! A route (host and path prefix) belongs to one app at a time, from the moment that it is declared. A deleted app
//! keeps its row, marked [`App::deleting`], until nothing of it runs; then a [`Command::Remove`] deletes it.
//!
//! Limits: [`ENV_ENTRIES_MAX`], [`ENV_BYTES_MAX`], [`ROUTES_MAX`], [`COMMAND_BYTES_MAX`], [`URL_BYTES_MAX`].

mod archive;
mod backup;
mod check;
mod command;
mod container;
mod delivery;
mod event;
mod family;
mod lineage;
mod processes;
mod query;
mod route_options;
mod site;
mod source;
mod types;
mod validate;

pub use archive::{ARCHIVE_HOLDERS, archive_holder, archive_id, archived};
pub use backup::{BACKUPS_KEPT_DEFAULT, Backup};
pub(crate) use check::check;
pub use command::{Command, Refusal, decide};
pub use container::{Container, Instruction, at as image_at, digest, digest_of};
pub use delivery::{Delivery, Environment, Forge, Parent, Previews, Push, environment_name, preview_name};
pub use event::Event;
pub(crate) use event::evolve;
pub use lineage::{Findings, ForeignBuild, Lineage, REBUILT};
pub use processes::{Process, ProcessName, Procfile, check_procfile};
pub use query::{children, get, list, route_owner, routes};
pub use route_options::{HttpsOptions, RouteOptions};
pub use site::Site;
pub use source::{Source, pushed_to};
pub(crate) use types::TABLES;
pub use types::*;
pub use validate::{check_reference, check_repository};

//! Replicated PostgreSQL (docs/design/app-data.md).
//!
//! A [`Group`] is the add-on's service app and two more apps, each of which runs Patroni with a directory of its own. Patroni
//! decides who is the primary. It keeps that decision in the group's keys, from which the routes follow.
//!
//! The service app holds the backups and the archived WAL of all members. When other data replaces its data, or the add-on is
//! to have one server again, the group is dissolved and the service app continues alone.

mod command;
mod event;
mod query;
mod routes;
mod types;

pub(super) use command::decide;
pub use command::{Command, Refusal};
pub use event::Event;
pub(super) use event::{evolve, forget, restore};
pub use query::{
    Restart, acting_member, before_restart, get, group_of, has_exposed_password, is_absent,
    is_behind_archive, is_empty, is_frozen, is_redundant, is_still_redundant, is_superseded, needs_lease,
    resets, successor, working_group,
};
pub use routes::{Port, Via, is_port_name, ports_of, routes};
pub use types::*;

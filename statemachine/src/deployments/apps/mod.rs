//! Apps: the declaration of an application: its source, how it is built and run, its environment, routes and health
//! check, and whether it should run at all.
//!
//! Owns the `apps`, `routes`, `retained auth` and `retained restrictions` tables. A declaration changes nothing that runs: a
//! [rollout](super::instances) takes a copy of it, so that what runs, what is declared and what ran before can differ and each be shown. Never holds
//! secrets of a repository: a URL with credentials in it is refused.
//!
//! A route (host and path prefix) belongs to one app at a time, from the moment that it is declared. A deleted app
//! keeps its row, marked [`App::deleting`], until nothing of it runs; then a [`Command::Remove`] deletes it.
//!
//! Limits: [`ENV_ENTRIES_MAX`], [`ENV_BYTES_MAX`], [`ROUTES_MAX`], [`COMMAND_BYTES_MAX`], [`URL_BYTES_MAX`].

mod archive;
mod auth;
mod backup;
mod check;
mod claims;
mod command;
mod container;
mod delivery;
mod detection;
mod event;
mod family;
mod fields;
mod groups;
mod hosts;
pub(crate) mod indexes;
mod ingress;
mod lineage;
mod options;
mod processes;
mod query;
mod refusal;
mod route_options;
mod rules;
mod scaling;
mod site;
mod source;
#[cfg(test)]
mod tests;
mod types;
mod validate;
mod volumes;

pub use archive::{ARCHIVE_HOLDERS, archive_holder, archive_id, archived};
pub use auth::{AUTH_FEATURE_LEVEL, Auth, AuthMode, deleted_services, is_attribute};
pub use backup::{BACKUPS_KEPT_DEFAULT, Backup};
pub(crate) use check::check;
pub use command::{Command, decide, deletion_keeps_data};
pub use container::{Container, Instruction, TARGET, at as image_at, digest, digest_of};
pub use delivery::{
    BRANCH, Delivery, Environment, Forge, Parent, Previews, Push, automatic_previews, environment_name,
    preview_name, resolve_previews,
};
pub use detection::{DIRECTORY, Detection};
pub use event::Event;
pub(crate) use event::evolve;
pub(crate) use family::rederived;
pub use fields::Effect;
pub use groups::{GROUPS_FEATURE_LEVEL, Lifecycle, Restart, Service, data_owner, members};
pub use hosts::host_refusal;
pub(crate) use hosts::{foreign_owner, hosts_outside, own_routes};
pub(crate) use ingress::FormerHosts;
pub use ingress::{
    Clients, IngressRule, IngressRules, Maintenance, PAGE_BYTES_MAX, RedirectTarget, access_rules,
    port_clients,
};
pub use lineage::{BUILD_OWNER, Findings, ForeignBuild, Lineage, REBUILT};
pub use options::{ContainerOptions, Content, HealthCommand, Mount};
pub use processes::{Process, ProcessName, Procfile, check_procfile};
pub use query::{children, get, list, route_owner, routes};
pub use refusal::Refusal;
pub use route_options::{HttpsOptions, RouteOptions};
pub use rules::{BrokenRule, Rules};

pub use scaling::{GPUS_MAX, Reserve, Resource, SCALING_FEATURE_LEVEL, Scale};
pub use site::Site;
pub use source::{Source, pushed_to};
pub(crate) use types::TABLES;
pub use types::*;
pub use validate::{check_reference, check_repository, is_build_variable_name, is_variable_name};
pub use volumes::VolumePath;

use crate::core::{Fault, View};

/// The feature level that separates apps from each other: isolated previews, host ownership, reserved ports and `uses`.
pub const ISOLATION_FEATURE_LEVEL: u32 = 11;

/// Whether [`Spec::with_later_volumes`] applies.
pub(crate) fn keeps_later_volumes(view: &dyn View) -> Result<bool, Fault> {
    Ok(crate::system::gate(view)?.feature_level >= GROUPS_FEATURE_LEVEL)
}

/// Whether the cluster is at [`ISOLATION_FEATURE_LEVEL`].
pub fn enforces_isolation(view: &dyn View) -> Result<bool, Fault> {
    Ok(crate::system::gate(view)?.feature_level >= ISOLATION_FEATURE_LEVEL)
}

//! Runs the apps in a node's [`Assignment`] and sends [`Report`]s about their status.
//!
//! A [`Runner`] makes no scheduling decisions and has no access to the replicated state or the Raft log. It
//! communicates with the servers through a [`Link`], which carries only plain data, so its host does not need a
//! copy of the cluster state.
//!
//! An assignment may be stale. Reports are therefore fenced, and the runner gets a linearizable confirmation before
//! it renews a lease, stops an instance that is missing from the assignment, or removes or replaces files.

mod addon_references;
mod addons;
mod artifacts;
mod assignment;
mod backup_quota;
mod backups;
mod batcher;
mod build_slots;
mod cleanup;
mod commands;
mod data;
mod detection;
mod detection_advice;
mod disk_guard;
mod disk_space;
mod environment;
mod exposure;
mod failure;
mod health;
mod in_flight;
mod jobs;
mod lease;
mod link;
mod log_files;
mod logs;
mod monitor;
mod mounts;
mod orders;
mod platform;
mod private_names;
mod programs;
mod reconcile;
mod report;
mod runner;
mod scratch;
mod served_files;
mod sources;
mod steps;
mod stop;
mod succession;
mod team_limits;
mod team_policy;
#[cfg(test)]
mod tests;
mod unsaved_files;

pub use addons::AddonReadiness;
pub use artifacts::source_inputs;
pub use assignment::{
    AssignedApp, AssignedRelease, AssignedStep, AssignedTask, Assignment, CatalogEntry, DataLocation,
    DataTask,
};
pub use backup_quota::BackupQuota;
pub use batcher::Batcher;
pub use data::DataUsage;
pub use in_flight::InFlight;
pub use lease::{COMMAND as GUARD, guard};
pub use link::{Call, InstanceRecord, Link, LocalIngress, Retention};
pub use log_files::{LogFile, log_files};
pub use logs::{HOSTED_RUNNERS, request_log};
pub use monitor::Usage;
pub use orders::Offline;
pub use platform::{ImageRegistry, Kubernetes};
pub use private_names::name_of as private_name;
pub use report::{InstanceReport, Receipt, Report, StepId};
pub use runner::{BuildSettings, Config, Dependencies, Runner, Settings, instances_directory};
pub use team_policy::TeamPolicy;

/// What a runner decides, without its I/O. The app simulator runs this on models of disks and processes.
pub mod decisions {
    pub use crate::addons::wait as wait_for_addons;
    pub use crate::backups::{Archive, Backups, Copier, Copying, Restoration, StoredWal, Writers};
    pub use crate::data::{AppData, Disk};
    pub use crate::failure::Failure;
    pub use crate::jobs::JobData;
    pub use crate::lease::{Claim, claims};
    pub use crate::reconcile::plan::{Action, Observed, Plan, plan};
}

//! Apps: declarations, releases, builds, rollouts and logs.

pub(crate) mod app;
pub(crate) mod deploy;
pub(crate) mod exec;
mod follow;
pub(crate) mod job;
pub(crate) mod logs;
pub(crate) mod node;
mod reason;
mod tables;
mod upload;

pub(crate) use follow::{Wait, deploy_all};

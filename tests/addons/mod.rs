//! Add-ons with real servers.

mod archive;
mod backups;
mod buckets;
mod health;
pub mod hooks;
mod naming;
mod options;
pub mod postgres;
mod recovery;
pub mod replicas;
mod sharing;
mod upgrade;

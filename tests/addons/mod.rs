//! Add-ons with real servers.

mod backups;
pub mod hooks;
mod options;
pub mod postgres;
mod recovery;
mod upgrade;

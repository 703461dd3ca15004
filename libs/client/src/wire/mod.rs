//! The JSON of the API, and nothing else: these types never enter the log, and the log's types never leave as JSON.
//!
//! Requests refuse fields that they do not know, by name. Answers may grow fields; a client ignores what it does not
//! know. The server converts these types to and from its own.
//!
//! Bytes travel as text where they are UTF-8 (`value`), and as base64 where they are not (`value_base64`).

pub mod access;
pub mod addons;
pub mod alarms;
pub mod app_data;
pub mod app_figures;
pub mod app_history;
pub mod apps;
pub mod assets;
pub mod backup;
mod batch;
pub mod boots;
pub mod buckets;
pub mod catalog;
pub mod certificates;
pub mod cluster;
pub mod commands;
mod common;
pub mod credentials;
mod decoders;
pub mod disk_keys;
mod event;
pub mod files;
pub mod history;
pub mod interfaces;
pub mod inventory;
pub mod ipam;
pub mod jobs;
mod known;
pub mod kubernetes;
pub mod kv;
pub mod kv_leases;
pub mod latest;
pub mod leases;
pub mod log_drains;
pub mod machines;
pub mod manifest;
pub mod members;
pub mod netboot;
pub mod netbox;
pub mod networks;
pub mod nodes;
pub mod objects;
pub mod offload;
pub mod operations;
pub mod pools;
pub mod power;
pub mod progress;
pub mod provisioning;
pub mod pushes;
pub mod reboots;
pub mod recovery;
pub mod rollouts;
pub mod search;
pub mod secrets;
pub mod settings;
pub mod sso;
pub mod standby;
pub mod storages;
pub mod summary;
pub mod system;
pub mod teams;
mod text;
pub mod timeline;
pub mod trash;
pub mod upgrades;
pub mod zones;

pub use batch::*;
pub use common::*;
pub use event::*;
pub use rollouts::{AppCancel, AppDeploy, AppRestart, AppRollback};
pub use system::SystemEvent;

//! Rolls out a release of Onward to its own servers and agents.
//!
//! - [`Policy`] decides whether an upgrade may start. The API and the [`Poller`] both use it.
//! - On the leader, the [`Coordinator`] orders one group of nodes after another to switch binaries.
//! - On every node, the [`Updater`] follows its order: it installs the binary and restarts the node.
//! - The [`Installation`] in the data directory tells the packaged binary which release to execute, and falls back from
//!   one that does not start.
//!
//! See docs/design/operations.md.

mod config;
mod content;
mod coordinator;
mod installation;
mod plan;
mod policy;
mod poller;
mod server_link;
mod updater;
mod window;

pub use config::Config;
pub use content::manifest_objects;
pub use coordinator::Coordinator;
pub use installation::{Installation, Process};
pub use policy::{Candidate, NODE_TIMEOUT_MS, Policy, digest_of, version_in};
pub use poller::Poller;
pub use server_link::ServerLink;
pub use updater::{Link, Restart, Updater};

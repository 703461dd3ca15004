//! Serves the key-value store through etcd's v3 API: gRPC, and the JSON gateway under `/v3` (docs/design/datastores.md).
//!
//! [`routes`] lists the methods, and each service has a module. The semantics of keys and leases are in
//! `onward_statemachine::services::kv`. The binary accepts the connections and passes each request to [`Server::handle`].

mod auth;
mod call;
mod cluster;
mod config;
mod errors;
mod kv;
mod leases;
mod locks;
mod routes;
mod server;
mod transport;
mod watch;

pub use config::Config;
pub use routes::tls_required;
pub use server::{Dependencies, Peer, Server};

use onward_servers_etcd_protocol as protocol;

/// The release of etcd whose behavior this server has. Clients choose features by it.
const VERSION: &str = "3.5.30";

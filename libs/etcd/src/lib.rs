//! The messages and methods of etcd's v3 API as of etcd 3.5, a client for it, and a reader of etcd's snapshot files.
//!
//! The field numbers and names follow etcd's `.proto` files. A `oneof` is a set of optional fields here, which has the same
//! encoding in Protocol Buffers and in JSON.

pub mod auth;
pub mod client;
pub mod cluster;
pub mod json;
pub mod kv;
pub mod leases;
pub mod locks;
mod message;
pub mod methods;
pub mod snapshot;
pub mod watch;

pub use kv::ResponseHeader;
pub use message::Message;
pub use tonic::{Code, Status};

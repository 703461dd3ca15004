//! Git's smart HTTP protocol (gitprotocol-http(5)) and the repositories that the cluster hosts.
//!
//! This server has no port of its own. The API authenticates the requests below `/git/` and passes them to [`Server`], with a
//! [`Context`] that acts on behalf of the client. [`Repositories`] stores the objects; the refs are in the log.

mod context;
mod detect;
mod error;
mod packets;
mod progress;
mod push;
mod repositories;
mod server;
mod service;
mod summary;
mod turns;

pub use context::{Api, Applied, Context};
pub use error::Error;
pub use packets::request as read_push_request;
pub use repositories::{Repositories, mirror_contents};
pub use server::{Fetch, Server, advertise_push};
pub use service::{Service, lfs_unsupported, repository_name};

type ByteStream = std::pin::Pin<Box<dyn tokio::io::AsyncRead + Send>>;

//! Builds apps on this node, as directory trees ([`Builds`]) or container images ([`Images`]), and transfers builds
//! between nodes ([`Exchange`]).
//!
//! This crate does not read or change the replicated state. The caller specifies what to build and which builds to
//! retain.

mod error;
mod exchange;
mod images;
mod output;
pub mod procfile;
mod runtimes;
mod trees;

pub use error::BuildError;
pub use exchange::Exchange;
pub use images::{Dockerfile, ImageOrder, Images};
pub use output::LOG_BYTES_MAX;
pub use runtimes::Runtimes;
pub use trees::{Builds, NeededBuilds, Origin};

use std::time::Duration;

/// How long a build command may run.
pub const BUILD_TIME: Duration = Duration::from_secs(30 * 60);
pub use images::registry_url;

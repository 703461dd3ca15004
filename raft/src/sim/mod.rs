//! Simulation: nodes on simulated machines, in one thread, in simulated time, from one seed.
//!
//! All of this crate runs as in production, down to the frames between peers. Models replace what it runs on: file
//! system and database ([`files`], [`stores`]), network ([`net`]), clock and process ([`machine`], [`process`]). Time
//! is tokio's paused clock, which advances when no task is ready, so a minute of a quiet cluster takes no time.
//!
//! # Why a seed repeats
//! There is one thread and one random generator; tasks run in the order in which they became ready, waiters wake in
//! the order in which they began to wait ([`watch`]), and no hash map is iterated. `docs/design/testing.md`
//! has the alternatives.

mod files;
mod hardware;
mod logs;
mod machine;
mod net;
pub(crate) mod process;
pub(crate) mod runtime;
mod stores;
pub(crate) mod watch;
mod world;

pub use files::{DiskCopy, DiskFaults};
pub use machine::Machine;
pub use net::Link;
pub use process::current_machine;
pub use world::World;

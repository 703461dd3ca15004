//! Builds, releases, rollouts and instances: how an app comes to run.

mod builds;
mod events;
mod instances;
mod logs;
mod releases;
mod requests;

pub use builds::*;
pub use events::*;
pub use instances::*;
pub use logs::*;
pub use releases::*;
pub use requests::*;

//! Keeps the health of service instances current: by their TTLs, and by active checks.

mod checks;
mod expiry;
mod probe;

pub use checks::Checks;
pub use expiry::{Expiry, GRACE_MAX};

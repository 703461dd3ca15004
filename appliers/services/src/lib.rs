//! Keeps the health of service instances current, by their TTLs and by active checks. Also expires the leases of the
//! key-value store and compacts its versions.

mod checks;
mod compaction;
mod expiry;
mod leases;
mod probe;

pub use checks::Checks;
pub use compaction::Compaction;
pub use expiry::{Expiry, GRACE_MAX};
pub use leases::LeaseExpiry;

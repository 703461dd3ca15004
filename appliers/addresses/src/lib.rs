//! Service addresses.
//!
//! A server adds an address with a lifetime of [`LIFETIME_S`] and keeps renewing it, so the kernel removes the address if the
//! process dies or hangs. A routed address needs nothing else. A floating address must never be on two servers:
//!
//! - The holder renews it only within [`CONFIRM_MAX`] of starting a linearizable read that confirms it as the holder.
//! - A new holder waits for [`TAKEOVER_WAIT`] after it has seen its assignment, unless the old holder released the address.
//!
//! [`Assigner`] chooses holders on the leader, and [`keep`] holds the addresses on every server.

mod announce;
mod assigner;
mod keeper;
mod kernel;
mod role;

pub use assigner::Assigner;
pub use keeper::{AddressSockets, keep};
use std::time::Duration;

const LIFETIME_S: u32 = 3;
const CONFIRM_MAX: Duration = Duration::from_secs(1);
/// The kernel removes expired addresses on a timer that runs at most once a second. The rest is a margin.
const EXPIRY_DELAY_MAX: Duration = Duration::from_millis(1500);
const TAKEOVER_WAIT: Duration = CONFIRM_MAX
    .saturating_add(Duration::from_secs(LIFETIME_S as u64))
    .saturating_add(EXPIRY_DELAY_MAX);

/// The time between passes while there are service addresses.
const INTERVAL: Duration = Duration::from_millis(250);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use crate::machines::registry::MacAddress;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The feature level from which on the log knows leases.
pub const FEATURE_LEVEL: u32 = 5;
/// The most leases, those that have run out among them.
pub const LEASES_MAX: u64 = 1 << 20;
/// The longest lease, in ms: 30 days.
pub const DURATION_MS_MAX: u64 = 30 * 24 * 3_600_000;
/// The longest name that a client gives itself, in bytes.
pub const HOST_BYTES_MAX: usize = 255;

/// A lease of an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The client; `None` if a client found the address in use by another host.
    pub client: Option<MacAddress>,
    /// The client's host name.
    pub host: Option<String>,
    /// Log time until which it holds.
    pub until: Millis,
    /// Log time from which the client has it.
    pub since: Millis,
    pub modified: Revision,
}

pub(super) const LEASES: Table<IpAddr, Lease> = Table::new(keys::LEASES, "leases");
/// Addresses by client.
pub(super) const CLIENTS: Table<(MacAddress, IpAddr), ()> = Table::new(keys::LEASE_CLIENTS, "lease_clients");
/// How many leases there are, one row.
pub(super) const COUNT: Table<(), u64> = Table::new(keys::LEASE_COUNT, "lease_count");

/// This area's tables.
pub(crate) const TABLES: Tables = &[&LEASES, &CLIENTS, &COUNT];

use crate::core::{Millis, Revision, Table, Tables, check_label};
use crate::keys;
use crate::machines::registry::MacAddress;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// The feature level from which on the log knows leases.
pub const FEATURE_LEVEL: u32 = 5;
/// The feature level from which on a client has one address in a subnet, and leases are found by host name.
pub const HOSTS_FEATURE_LEVEL: u32 = 8;
/// The feature level from which an administrator can free a declined address.
pub const FREE_FEATURE_LEVEL: u32 = 11;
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

impl Lease {
    /// The client's host name as a label of DNS, if it makes one.
    pub fn name(&self) -> Option<String> {
        let first = self.host.as_ref()?.split(['.', '\0']).next()?;
        Some(first.to_ascii_lowercase()).filter(|name| check_label("host name", name).is_ok())
    }
}

pub(super) const LEASES: Table<IpAddr, Lease> = Table::new(keys::LEASES, "leases");
/// Addresses by client.
pub(super) const CLIENTS: Table<(MacAddress, IpAddr), ()> = Table::new(keys::LEASE_CLIENTS, "lease_clients");
/// Addresses by [`Lease::name`]. A lease of before [`HOSTS_FEATURE_LEVEL`] is listed once it is renewed.
pub(super) const HOSTS: Table<(String, IpAddr), ()> = Table::new(keys::LEASE_HOSTS, "lease_hosts");
/// How many leases there are, one row.
pub(super) const COUNT: Table<(), u64> = Table::new(keys::LEASE_COUNT, "lease_count");

/// This area's tables.
pub(crate) const TABLES: Tables = &[&LEASES, &CLIENTS, &COUNT, &HOSTS];

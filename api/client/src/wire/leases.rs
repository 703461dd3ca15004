//! Leases as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// An address that DHCP gave to an unregistered machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lease {
    /// The address.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The hardware address of the client; null if a client found the address in use by a host without a lease.
    pub mac: Option<String>,
    /// The host name that the client gave.
    pub host: Option<String>,
    /// Since when the client has the address.
    pub since: Time,
    /// When the DHCP lease expires. An expired lease is kept until another client needs the address.
    pub until: Time,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// An event of a DHCP lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = LeaseEvent)]
pub enum Event {
    /// A client got or renewed a lease of the address.
    Taken {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
        /// The hardware address of the client.
        mac: String,
        /// The host name that the client gave.
        host: Option<String>,
        /// Until when the lease holds.
        until: Time,
    },
    /// The client released the address.
    Released {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
    },
    /// A client found the address in use, so it is quarantined for a while.
    Declined {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
        /// The end of the quarantine.
        until: Time,
    },
}

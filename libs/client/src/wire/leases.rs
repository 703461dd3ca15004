//! Leases as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// A DHCP lease held by an unregistered machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lease {
    /// The address.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// The client's MAC address; null if a client reported that a host without a lease is using the IP address.
    pub mac: Option<String>,
    /// The host name that the client sent.
    pub host: Option<String>,
    /// When the client obtained the address.
    pub since: Time,
    /// When the DHCP lease expires. An expired lease is kept until another client needs the address.
    pub until: Time,
    /// The revision of the last change.
    pub modified: u64,
}

/// An event related to a DHCP lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = LeaseEvent)]
pub enum Event {
    /// A client got or renewed a lease of the address.
    Taken {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
        /// The MAC address of the client.
        mac: String,
        /// The host name that the client sent.
        host: Option<String>,
        /// When the lease expires.
        until: Time,
    },
    /// The client released the address.
    Released {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
    },
    /// A client reported an address conflict, so the address is temporarily quarantined.
    Declined {
        /// The address.
        #[schema(value_type = String)]
        address: IpAddr,
        /// The end of the quarantine.
        until: Time,
    },
}

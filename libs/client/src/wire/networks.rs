//! Networks and service addresses.

use super::known;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use utoipa::ToSchema;

/// The specification of a network: one IPv4 or IPv6 subnet. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NetworkSpec)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Spec {
    /// The network's name: a DNS label other than `plan`.
    pub name: String,
    /// The subnet, such as `10.20.0.0/24` or `2001:db8:20::/64`. It must not overlap another network.
    pub cidr: String,
    /// The default gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<IpAddr>,
    /// The VLAN ID, for boot templates and inventories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// A name shared by all networks on the same link. DHCP then serves all of them on that link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_network: Option<String>,
    /// IPv4 ranges that DHCP leases to unregistered clients, such as `10.20.0.100-10.20.0.200`. Maximum: 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<String>,
    /// Addresses and ranges that are never chosen as the next free address. Maximum: 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reserved: Vec<String>,
    /// The DHCP lease time, in seconds. Default: the setting `dhcp.lease_s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_s: Option<u32>,
    /// DHCP options by name or number, such as `domain-name-servers: [10.20.0.53]`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = Object)]
    pub options: BTreeMap<String, Value>,
}

impl Spec {
    pub fn new(name: String, cidr: String) -> Self {
        Spec {
            name,
            cidr,
            ..Spec::default()
        }
    }
}

/// A network, with its usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Network {
    /// The network's specification.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// The number of host addresses in the subnet. Null for IPv6.
    pub addresses: Option<u64>,
    /// The number of addresses that are assigned to machines and their BMCs.
    pub assigned: u64,
    /// The number of addresses in the network's pools.
    pub pool_addresses: u64,
    /// The number of addresses that are leased to DHCP clients or declined by them.
    pub leased: u64,
    /// Addresses that are claimed twice, and other contradictions. At most 20 are listed.
    pub conflicts: Vec<String>,
    /// The revision at which the network was created.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
}

/// Creates or replaces a network, as part of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetNetwork)]
pub struct Set {
    /// The network's complete specification.
    pub network: Spec,
    /// Precondition: the network's `modified` revision must equal this value. Use 0 to require that the network does
    /// not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The specification of a service address. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct ServiceAddressSpec {
    /// The IPv4 or IPv6 address, without a prefix length.
    pub address: String,
    /// `floating` (one server holds the address on a LAN) or `routed` (every server announces it with BGP).
    pub mode: String,
    /// What the address serves: any of `ingress`, `dns` and `api`. Default: all three.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<String>,
    /// The network interface. Default: for a floating address, the interface on its subnet; for a routed one, `lo`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// A selector on node labels that limits which servers hold the address.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
}

/// A service address, with the state of each server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceAddress {
    /// The address's specification.
    #[serde(deserialize_with = "known::fields")]
    pub spec: ServiceAddressSpec,
    /// The servers that match the selector.
    pub servers: Vec<ServiceAddressServer>,
    /// The revision at which the address was created.
    pub created: u64,
    /// The revision of the last change to the specification. Use this value in `If-Match`.
    pub modified: u64,
}

/// The state of a service address on one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceAddressServer {
    /// The server's node ID.
    pub node: u64,
    /// `holding`, `taking_over`, `standby`, `failed`, `unreachable`, or `unknown` until the server has reported.
    pub state: String,
    /// Why the server cannot serve the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// An event related to a network or a service address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = NetworkEvent)]
pub enum Event {
    /// A network was created or changed.
    Set {
        /// The network's name.
        name: String,
        /// The network's new specification.
        #[serde(deserialize_with = "known::fields")]
        spec: Spec,
    },
    /// A network was deleted.
    Deleted {
        /// The network's name.
        name: String,
    },
    /// A service address was created or changed.
    AddressSet {
        /// The service address.
        address: String,
        /// The address's new specification.
        #[serde(deserialize_with = "known::fields")]
        spec: ServiceAddressSpec,
    },
    /// A service address was deleted.
    AddressDeleted {
        /// The service address.
        address: String,
    },
    /// The holder of a floating address changed.
    HolderChanged {
        /// The service address.
        address: String,
        /// The server's node ID; null if the address was released.
        node: Option<u64>,
        /// Whether the server has the address, as opposed to being about to take it over.
        holding: bool,
    },
    /// A server reported whether it can serve an address.
    AddressReported {
        /// The service address.
        address: String,
        /// The server's node ID.
        node: u64,
        /// Why the server cannot serve the address; null if it can.
        problem: Option<String>,
    },
}

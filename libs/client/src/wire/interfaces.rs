//! The network interfaces of machines.

use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The value in [`Interface::addresses`] that requests an address from the address plan.
pub const PLAN: &str = "plan";

/// A network interface of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineInterface)]
pub struct Interface {
    /// The interface's name, such as `eno1`.
    pub name: String,
    /// The interface's MAC address. If omitted, DHCP gives the address to any of the machine's cards on the subnet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mac: Option<String>,
    /// The interface's addresses. Each is an IP address, the name of a network (for its next free address), or `plan`
    /// (for an address from the address plan). Maximum: 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
}

/// An address of a machine, with its network parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AssignedAddress {
    /// The IPv4 or IPv6 address.
    #[schema(value_type = String)]
    pub ip: IpAddr,
    /// The subnet's prefix length.
    pub mask_bits: u8,
    /// The subnet's gateway, if it has one.
    #[schema(value_type = Option<String>)]
    pub gateway: Option<IpAddr>,
    /// The network's name; null for an address from the address plan.
    pub network: Option<String>,
    /// The network's VLAN ID, if it has one.
    pub vlan: Option<u16>,
    /// The name of the interface, if one has the address.
    pub interface: Option<String>,
}

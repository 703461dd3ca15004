//! The address plan.

use super::known;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;
use utoipa::ToSchema;

/// The rules for deriving a machine's IP addresses from its rack number and index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddressPlan {
    /// The index of the machine with the `boot` role in each rack. Other machines are numbered from the next index.
    /// Minimum: 1.
    pub index_offset: u32,
    /// The maximum number of machines per rack, excluding the `boot` machine. Minimum: 1.
    pub machines_per_rack_max: u32,
    /// The number of IP addresses per machine (1 to 8).
    pub addresses_per_machine: u32,
    /// The address pool for machines.
    pub machines: Pool,
    /// The address pool for BMCs. If omitted, BMC addresses must be specified for each machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bmcs: Option<Pool>,
}

/// An address pool, divided into blocks of `2^range_bits` addresses. Each rack uses one block for each address that a
/// machine has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// The pool's network in CIDR notation, such as `10.69.0.0/20`.
    pub cidr: String,
    /// The number of addresses to skip at the start of the pool, before the first block. Default: 0.
    #[serde(default)]
    pub offset: u32,
    /// The size of each rack's address block, as a power of two. For example, 6 means 64 addresses.
    pub range_bits: u8,
    /// The subnet prefix length configured on machines, such as 26 for a /26.
    pub mask_bits: u8,
    /// The offset of the gateway address from the start of each subnet.
    pub gateway_offset: u32,
}

/// The current address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredPlan {
    /// The current address plan.
    #[serde(deserialize_with = "known::fields")]
    pub plan: AddressPlan,
    /// The revision at which a plan was first set.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
}

/// An address with its subnet and gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Address {
    /// The IPv4 address.
    #[schema(value_type = String)]
    pub ip: Ipv4Addr,
    /// The subnet's prefix length.
    pub mask_bits: u8,
    /// The subnet's netmask.
    #[schema(value_type = String)]
    pub netmask: Ipv4Addr,
    /// The subnet's gateway.
    #[schema(value_type = String)]
    pub gateway: Ipv4Addr,
}

/// Sets the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetAddressPlan)]
pub struct SetPlan {
    /// The complete address plan.
    pub plan: AddressPlan,
    /// Precondition: the plan's `modified` revision must equal this value. Use 0 to require that the plan does not
    /// exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event related to the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AddressPlanEvent)]
pub enum Event {
    /// The plan was set.
    PlanSet {
        /// The complete address plan.
        #[serde(deserialize_with = "known::fields")]
        plan: AddressPlan,
    },
    /// The plan was deleted.
    PlanCleared {},
}

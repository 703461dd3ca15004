//! The address plan.

use super::known;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;
use utoipa::ToSchema;

/// How addresses follow from a machine's rack and index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddressPlan {
    /// The index of the `boot` machine of each rack; the others are counted from the one after it. At least 1.
    pub index_offset: u32,
    /// The most machines in a rack besides the `boot` machine. At least 1.
    pub machines_per_rack_max: u32,
    /// How many addresses a machine has: 1 to 8.
    pub addresses_per_machine: u32,
    /// The pool of the machines' own addresses.
    pub machines: Pool,
    /// The pool of their BMCs' addresses; without it, only declared BMC addresses are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bmcs: Option<Pool>,
}

/// Addresses, cut into one block of `2^range_bits` for each rack (and each address of a machine).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// The network of the pool: `10.69.0.0/20`.
    pub cidr: String,
    /// How many addresses into the pool the first block begins.
    #[serde(default)]
    pub offset: u32,
    /// The size of a block as a power of two.
    pub range_bits: u8,
    /// The prefix length of the subnet that machines are configured with: 26 for a /26.
    pub mask_bits: u8,
    /// The offset of the gateway in its subnet.
    pub gateway_offset: u32,
}

/// The plan in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoredPlan {
    /// The plan in force.
    #[serde(deserialize_with = "known::fields")]
    pub plan: AddressPlan,
    /// The revision at which a plan was first set.
    pub created: u64,
    /// The revision at which it was last set: what `If-Match` compares with.
    pub modified: u64,
}

/// An address with its subnet and gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Address {
    /// The IPv4 address.
    #[schema(value_type = String)]
    pub ip: Ipv4Addr,
    /// The prefix length of its subnet.
    pub mask_bits: u8,
    /// The netmask of its subnet.
    #[schema(value_type = String)]
    pub netmask: Ipv4Addr,
    /// The gateway of its subnet.
    #[schema(value_type = String)]
    pub gateway: Ipv4Addr,
}

/// Sets the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetAddressPlan)]
pub struct SetPlan {
    /// The whole plan.
    pub plan: AddressPlan,
    /// Only if the plan's `modified` is this; 0 for "there is none".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// An event of the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AddressPlanEvent)]
pub enum Event {
    /// The plan was set.
    PlanSet {
        /// The whole plan.
        #[serde(deserialize_with = "known::fields")]
        plan: AddressPlan,
    },
    /// The plan was deleted.
    PlanCleared {},
}

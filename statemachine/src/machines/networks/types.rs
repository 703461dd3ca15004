use crate::core::{Revision, Table, Tables};
use crate::keys;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The feature level that adds networks, interfaces and machine locks.
pub const FEATURE_LEVEL: u32 = 11;
/// The maximum number of pools of a network, and of its reserved ranges.
pub const RANGES_MAX: usize = 64;
pub const POOL_ADDRESSES_MAX: u128 = 1 << 16;
/// The maximum size of a network's options, including their names.
pub const OPTIONS_BYTES_MAX: usize = 16 << 10;
/// The word that stands for the address plan where an interface could name a network.
pub const PLAN: &str = "plan";

/// Consecutive addresses, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressRange {
    pub first: IpAddr,
    pub last: IpAddr,
}

impl AddressRange {
    pub fn contains(&self, address: IpAddr) -> bool {
        (self.first..=self.last).contains(&address)
    }

    /// The number of addresses.
    pub fn size(&self) -> u128 {
        number(self.last)
            .saturating_sub(number(self.first))
            .saturating_add(1)
    }
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            return self.first.fmt(f);
        }
        write!(f, "{}-{}", self.first, self.last)
    }
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn successor(address: IpAddr) -> Option<IpAddr> {
    Some(match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits().checked_add(1)?).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits().checked_add(1)?).into(),
    })
}

/// The declaration of a network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spec {
    pub name: String,
    pub cidr: IpNet,
    pub gateway: Option<IpAddr>,
    pub vlan: Option<u16>,
    /// Networks with the same value are on one link, so DHCP serves all of them there.
    pub shared_network: Option<String>,
    /// Addresses that DHCP leases to unregistered clients.
    pub pools: Vec<AddressRange>,
    /// Addresses that are never chosen as the next free one.
    pub reserved: Vec<AddressRange>,
    pub lease_s: Option<u32>,
    /// DHCP options by name or number, each as JSON. The DHCP server validates them.
    pub options: BTreeMap<String, String>,
}

impl Spec {
    /// Why a host cannot have this address, if it cannot.
    pub fn objection(&self, address: IpAddr) -> Option<&'static str> {
        // Point-to-point subnets use all of their addresses (RFC 3021, RFC 6164).
        let has_edges = self.cidr.max_prefix_len() - self.cidr.prefix_len() > 1;
        if !self.cidr.contains(&address) {
            Some("outside the subnet")
        } else if self.gateway == Some(address) {
            Some("the gateway")
        } else if has_edges && address == self.cidr.network() {
            Some("the subnet's own address")
        } else if has_edges && address.is_ipv4() && address == self.cidr.broadcast() {
            Some("the broadcast address")
        } else {
            None
        }
    }

    /// The host addresses from `start` on that are neither reserved nor in a pool.
    pub fn assignable_from(&self, start: IpAddr) -> impl Iterator<Item = IpAddr> {
        let outside_ranges = |mut address: IpAddr| {
            while let Some(range) = self
                .pools
                .iter()
                .chain(&self.reserved)
                .find(|it| it.contains(address))
            {
                address = successor(range.last)?;
            }
            self.cidr.contains(&address).then_some(address)
        };
        std::iter::successors(outside_ranges(start), move |address| {
            outside_ranges(successor(*address)?)
        })
        .filter(|address| self.objection(*address).is_none())
    }

    /// The number of addresses that hosts and the gateway can have.
    pub fn size(&self) -> u128 {
        let (first, last) = (self.cidr.network(), self.cidr.broadcast());
        match (AddressRange { first, last }).size() {
            size @ ..=2 => size,
            size if first.is_ipv4() => size - 2,
            size => size - 1,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    pub spec: Spec,
    pub created: Revision,
    pub modified: Revision,
}

pub(super) const NETWORKS: Table<String, Network> = Table::new(keys::NETWORKS, "networks");
/// The names of networks by their first addresses.
pub(super) const STARTS: Table<IpAddr, String> = Table::new(keys::NETWORK_STARTS, "network_starts");

pub(crate) const TABLES: Tables = &[&NETWORKS, &STARTS];

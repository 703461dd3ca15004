//! The network interfaces of machines, and the addresses that follow from them.
//!
//! A machine without interfaces gets its addresses from the address plan. A machine with interfaces does so only if one
//! of them asks for it; otherwise its rack and index are independent of the plan.

use super::types::*;
use crate::core::{Fault, Order, Range, Table, Txn, View};
use crate::keys;
use crate::machines::networks;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::ops::{ControlFlow, RangeInclusive};

/// The maximum number of interfaces of a machine.
pub const INTERFACES_MAX: usize = 32;
/// The maximum number of addresses of an interface.
pub const INTERFACE_ADDRESSES_MAX: usize = 16;
pub const INTERFACE_NAME_BYTES_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    pub name: String,
    /// One of the machine's MAC addresses. Without it, DHCP serves any of the machine's cards on the subnet.
    pub mac: Option<MacAddress>,
    pub addresses: Vec<Addressing>,
}

/// How an interface gets an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Addressing {
    Fixed(IpAddr),
    /// The address that the interface has in this network, or else the lowest free one. It is stored as `Fixed`.
    NextFree(String),
    /// The machine's next address from the address plan.
    Plan,
}

impl std::fmt::Display for Addressing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Addressing::Fixed(address) => address.fmt(f),
            Addressing::NextFree(network) => f.write_str(network),
            Addressing::Plan => f.write_str(networks::PLAN),
        }
    }
}

impl Interface {
    pub fn fixed(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter_map(|addressing| match addressing {
            Addressing::Fixed(address) => Some(*address),
            _ => None,
        })
    }
}

impl Spec {
    /// Adds the MAC addresses of interfaces that the declaration does not list.
    pub fn add_macs(&mut self, interfaces: &[Interface]) {
        for mac in interfaces.iter().filter_map(|interface| interface.mac) {
            if !self.macs.contains(&mac) {
                self.macs.push(mac);
            }
        }
    }
}

/// Whether a machine with these interfaces gets addresses from the address plan.
pub fn uses_plan(interfaces: &[Interface]) -> bool {
    interfaces.is_empty()
        || interfaces
            .iter()
            .any(|it| it.addresses.contains(&Addressing::Plan))
}

/// An address of a machine, with what a host needs to use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assigned {
    pub ip: IpAddr,
    pub subnet: IpNet,
    pub gateway: Option<IpAddr>,
    /// `None` for an address from the address plan.
    pub network: Option<String>,
    pub vlan: Option<u16>,
    pub interface: Option<String>,
    pub mac: Option<MacAddress>,
}

pub(super) const INTERFACES: Table<String, Vec<Interface>> =
    Table::new(keys::MACHINE_INTERFACES, "machine_interfaces");

pub fn interfaces(view: &dyn View, serial: &Serial) -> Result<Vec<Interface>, Fault> {
    Ok(INTERFACES.get(view, &serial.0)?.unwrap_or_default())
}

/// The addresses of a machine's interfaces that do not come from the address plan.
pub fn fixed_addresses(view: &dyn View, serial: &Serial) -> Result<Vec<IpAddr>, Fault> {
    Ok(interfaces(view, serial)?
        .iter()
        .flat_map(Interface::fixed)
        .collect())
}

/// A machine's addresses without its BMC's. This is cheaper than [`assigned`], and lists the plan's addresses first.
pub fn ips(view: &dyn View, machine: &Machine) -> Result<Vec<IpAddr>, Fault> {
    let planned = machine.addresses.iter().map(|address| address.ip.into());
    Ok(planned.chain(fixed_addresses(view, &machine.serial)?).collect())
}

/// A machine's addresses without its BMC's, in the order of its interfaces.
pub fn assigned(view: &dyn View, machine: &Machine) -> Result<Vec<Assigned>, Fault> {
    let mut planned = machine.addresses.iter().map(|address| Assigned {
        ip: address.ip.into(),
        subnet: IpNet::new(address.ip.into(), address.mask_bits)
            .unwrap_or_default()
            .trunc(),
        gateway: Some(address.gateway.into()),
        network: None,
        vlan: None,
        interface: None,
        mac: None,
    });
    let mut all = Vec::new();
    for interface in interfaces(view, &machine.serial)? {
        for addressing in &interface.addresses {
            let address = match *addressing {
                Addressing::Fixed(ip) => networks::containing(view, ip)?.map(|network| Assigned {
                    ip,
                    subnet: network.cidr,
                    gateway: network.gateway,
                    network: Some(network.name),
                    vlan: network.vlan,
                    interface: None,
                    mac: None,
                }),
                _ => planned.next(),
            };
            all.extend(address.map(|address| Assigned {
                interface: Some(interface.name.clone()),
                mac: interface.mac,
                ..address
            }));
        }
    }
    all.extend(planned);
    Ok(all)
}

/// The addresses of machines and BMCs in a range, with their machines.
pub fn addresses_within(
    view: &dyn View,
    range: &RangeInclusive<IpAddr>,
) -> Result<Vec<(IpAddr, Serial)>, Fault> {
    let mut found = Vec::new();
    ADDRESSES.scan(
        view,
        &Range::all().at_least(range.start()),
        Order::Ascending,
        |address, serial| {
            if !range.contains(&address) {
                return Ok(ControlFlow::Break(()));
            }
            found.push((address, serial));
            Ok(ControlFlow::Continue(()))
        },
    )?;
    Ok(found)
}

/// Gives a machine exactly these interfaces. Another machine may already have taken over one of its addresses.
pub(super) fn replace(txn: &mut Txn<'_>, serial: &Serial, wanted: &Vec<Interface>) -> Result<(), Fault> {
    // Servers of earlier releases write no deletion, and all servers must write the same rows.
    if let Some(before) = INTERFACES.get(txn, &serial.0)? {
        INTERFACES.delete(txn, &serial.0);
        for address in before.iter().flat_map(Interface::fixed) {
            super::event::release(txn, &ADDRESSES, &address, serial)?;
        }
    }
    for address in wanted.iter().flat_map(Interface::fixed) {
        ADDRESSES.put(txn, &address, serial);
    }
    if !wanted.is_empty() {
        INTERFACES.put(txn, &serial.0, wanted);
    }
    Ok(())
}

/// Detaches interfaces from the MAC addresses that their machine has lost, so that a replaced card gets the address.
pub(super) fn detach(interfaces: &mut [Interface], macs: &[MacAddress]) -> bool {
    let stale = interfaces
        .iter_mut()
        .filter_map(|it| it.mac.take_if(|mac| !macs.contains(mac)));
    stale.count() > 0
}

//! The values of the template variables for one machine.

use crate::render::With;
use onward_statemachine::machines::registry::{Assigned, Machine};
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Serialize)]
pub(crate) struct Variables<'a> {
    serial: &'a str,
    name: Option<&'a str>,
    rack: u32,
    index: u32,
    role: &'a str,
    state: &'static str,
    labels: &'a BTreeMap<String, String>,
    macs: Vec<String>,
    /// IPv4 only, as templates that predate interfaces expect.
    addresses: Vec<Address<'a>>,
    interfaces: Vec<Interface<'a>>,
    bmc: Option<Bmc<'a>>,
    base_url: &'a str,
}

#[derive(Serialize)]
struct Interface<'a> {
    name: &'a str,
    mac: Option<String>,
    addresses: Vec<Address<'a>>,
}

#[derive(Serialize)]
struct Address<'a> {
    ip: IpAddr,
    version: u8,
    mask_bits: u8,
    netmask: IpAddr,
    gateway: Option<IpAddr>,
    network: Option<&'a str>,
    vlan: Option<u16>,
}

#[derive(Serialize)]
struct Bmc<'a> {
    kind: &'a str,
    address: Option<IpAddr>,
}

impl<'a> Address<'a> {
    fn of(address: &'a Assigned) -> Self {
        Address {
            ip: address.ip,
            version: if address.ip.is_ipv4() { 4 } else { 6 },
            mask_bits: address.subnet.prefix_len(),
            netmask: address.subnet.netmask(),
            gateway: address.gateway,
            network: address.network.as_deref(),
            vlan: address.vlan,
        }
    }
}

impl<'a> Variables<'a> {
    pub(crate) fn of(machine: &'a Machine, with: &'a With, base_url: &'a str) -> Self {
        let interfaces = with.interfaces.iter().map(|interface| {
            let own = with
                .addresses
                .iter()
                .filter(|it| it.interface.as_ref() == Some(&interface.name));
            Interface {
                name: &interface.name,
                mac: interface.mac.map(|mac| mac.to_string()),
                addresses: own.map(Address::of).collect(),
            }
        });
        Variables {
            serial: &machine.serial.0,
            name: with.name.as_deref(),
            rack: machine.rack,
            index: machine.index,
            role: &machine.role,
            state: machine.status.state.name(),
            labels: &machine.labels,
            macs: machine.macs.iter().map(ToString::to_string).collect(),
            addresses: with
                .addresses
                .iter()
                .filter(|it| it.ip.is_ipv4())
                .map(Address::of)
                .collect(),
            interfaces: interfaces.collect(),
            bmc: machine.bmc.as_ref().map(|bmc| Bmc {
                kind: &bmc.kind,
                address: bmc.address,
            }),
            base_url,
        }
    }
}

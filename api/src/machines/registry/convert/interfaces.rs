//! Converts the interfaces of machines.

use crate::convert::{ConvertFrom, TryConvertFrom};
use crate::wire::Invalid;
use crate::wire::interfaces::{AssignedAddress, Interface};
use onward_statemachine::check_label;
use onward_statemachine::machines::networks::PLAN;
use onward_statemachine::machines::registry::{self, Addressing, MacAddressError};

fn addressing(text: &str) -> Result<Addressing, Invalid> {
    match text.parse() {
        Ok(address) => Ok(Addressing::Fixed(address)),
        Err(_) if text == PLAN => Ok(Addressing::Plan),
        Err(_) if check_label("network", text).is_ok() => Ok(Addressing::NextFree(text.to_owned())),
        Err(_) => Err(Invalid::new(
            "interfaces",
            format!(
                "`{text}` is not an IP address without a prefix length, the name of a network, or `{PLAN}`"
            ),
        )),
    }
}

impl TryConvertFrom<Interface> for registry::Interface {
    fn try_convert_from(interface: Interface) -> Result<Self, Invalid> {
        let mac = interface.mac.map(|mac| mac.parse()).transpose();
        Ok(registry::Interface {
            name: interface.name,
            mac: mac.map_err(|error: MacAddressError| Invalid::new("interfaces", error.to_string()))?,
            addresses: interface
                .addresses
                .iter()
                .map(|text| addressing(text.trim()))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl ConvertFrom<registry::Interface> for Interface {
    fn convert_from(interface: registry::Interface) -> Self {
        Interface {
            name: interface.name,
            mac: interface.mac.map(|mac| mac.to_string()),
            addresses: interface.addresses.iter().map(Addressing::to_string).collect(),
        }
    }
}

pub(crate) fn wire_interfaces(interfaces: Vec<registry::Interface>) -> Vec<Interface> {
    interfaces.into_iter().map(Interface::convert_from).collect()
}

impl ConvertFrom<registry::Assigned> for AssignedAddress {
    fn convert_from(address: registry::Assigned) -> Self {
        AssignedAddress {
            ip: address.ip,
            mask_bits: address.subnet.prefix_len(),
            gateway: address.gateway,
            network: address.network,
            vlan: address.vlan,
            interface: address.interface,
        }
    }
}

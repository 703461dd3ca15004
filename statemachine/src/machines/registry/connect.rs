//! Gives the interfaces of machines their addresses.

use super::draft::Draft;
use super::interfaces::*;
use super::refusal::{Refusal, refuse};
use super::types::*;
use crate::core::{Fault, Stop, View};
use crate::machines::{leases, networks};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Checks the rules of interfaces that do not depend on the state.
pub(super) fn check_interfaces(serial: &Serial, interfaces: &[Interface]) -> Result<(), Stop<Refusal>> {
    let mut names = BTreeSet::new();
    for (position, Interface { name, addresses, .. }) in interfaces.iter().enumerate() {
        let reason = if position == INTERFACES_MAX {
            format!("a machine can have at most {INTERFACES_MAX} interfaces")
        } else if !(1..=INTERFACE_NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
            format!("the name must have 1 to {INTERFACE_NAME_BYTES_MAX} bytes and no control characters")
        } else if !names.insert(name) {
            "the name appears twice".to_owned()
        } else if addresses.len() > INTERFACE_ADDRESSES_MAX {
            format!("too many addresses (maximum {INTERFACE_ADDRESSES_MAX})")
        } else {
            continue;
        };
        return invalid(serial, name, reason);
    }
    Ok(())
}

fn invalid<T>(serial: &Serial, name: &str, reason: String) -> Result<T, Stop<Refusal>> {
    refuse(Refusal::Interface {
        serial: serial.clone(),
        name: name.chars().take(INTERFACE_NAME_BYTES_MAX).collect(),
        reason,
    })
}

/// Replaces each request for the next free address with the address that the interface already has in that network.
pub fn keep_addresses(view: &dyn View, serial: &Serial, wanted: &mut [Interface]) -> Result<(), Fault> {
    let present = interfaces(view, serial)?;
    let mut used = BTreeSet::from_iter(wanted.iter().flat_map(Interface::fixed));
    // An interface that was renamed, or removed in favor of another, hands its addresses on.
    let (named, others): (Vec<_>, Vec<_>) = present
        .into_iter()
        .partition(|it| wanted.iter().any(|new| new.name == it.name));
    for Interface { name, addresses, .. } in wanted {
        for addressing in addresses {
            let Addressing::NextFree(network) = addressing else {
                continue;
            };
            let Some(network) = networks::get(view, network)? else {
                continue;
            };
            let candidates = named.iter().filter(|it| it.name == *name).chain(&others);
            let mut candidates = candidates.flat_map(Interface::fixed);
            if let Some(address) =
                candidates.find(|address| network.spec.cidr.contains(address) && used.insert(*address))
            {
                *addressing = Addressing::Fixed(address);
            }
        }
    }
    Ok(())
}

/// Takes the addresses of all interfaces. Fixed addresses go first, so that no other interface gets one as its next free address.
pub(super) fn assign(
    view: &dyn View,
    draft: &mut Draft<'_>,
    specs: &[Spec],
    wanted: &mut [Vec<Interface>],
) -> Result<(), Stop<Refusal>> {
    for (spec, interfaces) in specs.iter().zip(wanted.iter()) {
        for interface in interfaces {
            for address in interface.fixed() {
                if let Some(reason) = objection(view, address)? {
                    return invalid(&spec.serial, &interface.name, reason);
                }
                draft.take_address(spec, Some(address))?;
            }
        }
    }
    // Where the search in each network continues.
    let mut cursors = BTreeMap::new();
    for (spec, interfaces) in specs.iter().zip(wanted) {
        for Interface { name, addresses, .. } in interfaces {
            for addressing in addresses {
                let Addressing::NextFree(network) = addressing else {
                    continue;
                };
                let Some(networks::Network { spec: network, .. }) = networks::get(view, network)? else {
                    let reason = format!(
                        "network `{}` not found; see `onward network list`",
                        network.escape_debug()
                    );
                    return invalid(&spec.serial, name, reason);
                };
                let cursor = cursors.entry(network.cidr).or_insert(network.cidr.network());
                let Some(address) = next_free(view, draft, &network, *cursor)? else {
                    let (serial, network) = (spec.serial.clone(), network.name);
                    return refuse(Refusal::NetworkFull { serial, network });
                };
                draft.take_address(spec, Some(address))?;
                *cursor = address;
                *addressing = Addressing::Fixed(address);
            }
        }
    }
    Ok(())
}

/// Why an interface cannot have an address.
pub(super) fn objection(view: &dyn View, address: IpAddr) -> Result<Option<String>, Fault> {
    Ok(match networks::containing(view, address)? {
        None => Some(format!(
            "no network contains {address}; declare its subnet with `onward network set`"
        )),
        Some(network) => network
            .objection(address)
            .map(|what| format!("{address} is {what} in network `{}`", network.name)),
    })
}

fn next_free(
    view: &dyn View,
    draft: &Draft<'_>,
    network: &networks::Spec,
    start: IpAddr,
) -> Result<Option<IpAddr>, Fault> {
    for address in network.assignable_from(start) {
        if draft.is_free(address)? && leases::get(view, address)?.is_none() {
            return Ok(Some(address));
        }
    }
    Ok(None)
}

//! Interfaces on the command line.

use onward_api_client::spelling;
use onward_api_client::wire::interfaces::Interface;
use std::net::IpAddr;

/// Parses `NAME=ITEM,ITEM`, where each item is an address in any of its forms, or the MAC address.
pub(super) fn parse(text: &str) -> Result<Interface, String> {
    let (name, items) = text
        .split_once('=')
        .ok_or("expected NAME=ADDRESS, such as eno1=10.20.0.7 or eno1=NETWORK")?;
    let mut interface = Interface {
        name: name.to_owned(),
        ..Interface::default()
    };
    for item in items.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        // Twelve bare digits could be the name of a network.
        match spelling::mac_address(item).filter(|_| item.len() > 12 && item.parse::<IpAddr>().is_err()) {
            Some(mac) if interface.mac.is_none() => interface.mac = Some(mac),
            Some(_) => return Err("an interface has one MAC address".to_owned()),
            None if item.contains(':') && !item.contains('/') && item.parse::<IpAddr>().is_err() => {
                return Err(format!(
                    "`{item}` is neither an IP address nor a MAC address of six bytes"
                ));
            }
            None => interface.addresses.push(item.to_owned()),
        }
    }
    Ok(interface)
}

/// Adds an interface, or replaces the parts that it has in the interface of the same name.
pub(super) fn merge(interfaces: &mut Vec<Interface>, given: Interface) {
    let Some(present) = interfaces.iter_mut().find(|present| present.name == given.name) else {
        return interfaces.push(given);
    };
    if !given.addresses.is_empty() || given.mac.is_none() {
        present.addresses = given.addresses;
    }
    present.mac = given.mac.or(present.mac.take());
}

/// `eno1=52:54:00:00:00:01,10.20.0.7`, as [`parse`] reads it.
pub(super) fn text(interface: &Interface) -> String {
    format!("{}={}", interface.name, items(interface))
}

/// The MAC address and the addresses, separated by commas.
pub(super) fn items(interface: &Interface) -> String {
    let items = interface
        .mac
        .iter()
        .chain(&interface.addresses)
        .map(String::as_str);
    Vec::from_iter(items).join(",")
}

//! Machines as `maas PROFILE machines read` prints them. That has no addresses of controllers.

use super::connect::Link;
use super::hosts::{Host, Lines, items, text};
use super::places::Address;
use super::subnets::Subnet;
use serde_json::Value;

pub(super) fn is_dump(value: &Value) -> bool {
    value[0]["system_id"].is_string()
}

pub(super) fn read(value: &Value, json: &str) -> Vec<Host> {
    let lines = Lines::of(json);
    let host = |machine: &Value| {
        let interfaces = || {
            [&machine["boot_interface"]]
                .into_iter()
                .chain(items(&machine["interface_set"]))
        };
        let mut macs = Vec::new();
        // Bonds, bridges and VLANs have the addresses of the cards below them.
        let cards =
            interfaces().filter(|interface| interface["type"].as_str().is_none_or(|kind| kind == "physical"));
        for mac in cards.filter_map(|card| text(&card["mac_address"])) {
            if !macs.contains(&mac) {
                macs.push(mac);
            }
        }
        let tags = items(&machine["tag_names"])
            .filter_map(text)
            .map(|tag| (tag, String::new()));
        let groups = ["zone", "pool"].map(|key| {
            Some((
                key.to_owned(),
                text(&machine[key]["name"]).filter(|name| name != "default")?,
            ))
        });
        Host {
            line: lines.find(&[&machine["hostname"]]),
            serial: text(&machine["hardware_info"]["system_serial"]),
            name: text(&machine["hostname"]),
            macs,
            address: interfaces()
                .flat_map(|interface| items(&interface["links"]))
                .find_map(address),
            links: items(&machine["interface_set"]).map(link).collect(),
            labels: tags.chain(groups.into_iter().flatten()).collect(),
            ..Host::default()
        }
    };
    items(value).map(host).collect()
}

fn address(link: &Value) -> Option<Address> {
    Some(Address {
        mask_bits: link["subnet"]["cidr"]
            .as_str()
            .and_then(|subnet| Address::parse(subnet)?.mask_bits),
        ..Address::parse(link["ip_address"].as_str()?)?
    })
}

fn link(interface: &Value) -> Link {
    let mut link = Link {
        name: text(&interface["name"]),
        ..Link::default()
    };
    // Only physical cards are among the machine's MAC addresses.
    if interface["type"].as_str().is_none_or(|kind| kind == "physical") {
        link.mac = text(&interface["mac_address"]);
    }
    for address in items(&interface["links"]).filter_map(|link| link["ip_address"].as_str()) {
        link.add(address);
    }
    link
}

/// The subnets in which the machines have addresses.
pub(super) fn subnets(value: &Value) -> Vec<Subnet> {
    let links = items(value)
        .flat_map(|machine| items(&machine["interface_set"]))
        .flat_map(|interface| items(&interface["links"]));
    let subnet = |link: &Value| {
        let mut subnet = Subnet::new(0, link["subnet"]["cidr"].as_str()?.parse().ok()?);
        subnet.spec.gateway = link["subnet"]["gateway_ip"]
            .as_str()
            .and_then(|text| text.parse().ok());
        subnet.spec.vlan = link["subnet"]["vlan"]["vid"]
            .as_u64()
            .and_then(|vid| u16::try_from(vid).ok())
            .filter(|vid| *vid > 0);
        Some(subnet)
    };
    links.filter_map(subnet).collect()
}

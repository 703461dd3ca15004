//! Machines as `maas PROFILE machines read` prints them. That has no addresses of controllers.

use super::hosts::{Host, Lines, items, text};
use super::places::Address;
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

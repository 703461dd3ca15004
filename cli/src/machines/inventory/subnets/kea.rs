//! The subnets of Kea's servers, with what they inherit from their shared network and the server.

use super::super::hosts::{Lines, items};
use super::super::kea::servers;
use super::Subnet;
use ipnet::IpNet;
use serde_json::Value;
use std::net::IpAddr;

fn range(text: &str) -> Option<(IpAddr, IpAddr)> {
    if let Ok(cidr) = text.trim().parse::<IpNet>() {
        return Some((cidr.network(), cidr.broadcast()));
    }
    let (first, last) = text.split_once('-')?;
    Some((first.trim().parse().ok()?, last.trim().parse().ok()?))
}

fn is_restricted(scope: &Value) -> bool {
    scope["client-class"]
        .as_str()
        .is_some_and(|class| !class.is_empty())
        || items(&scope["client-classes"]).next().is_some()
}

fn inherit(subnet: &mut Subnet, scope: &Value) {
    if let Some(seconds) = scope["valid-lifetime"].as_u64() {
        subnet.set_lease(seconds);
    }
    // Such as `eth0.20`.
    let vlan = scope["interface"]
        .as_str()
        .and_then(|name| name.rsplit_once('.')?.1.parse().ok());
    subnet.spec.vlan = vlan.filter(|vlan| (1..=4094).contains(vlan)).or(subnet.spec.vlan);
    for option in items(&scope["option-data"]) {
        let name = match (
            option["name"].as_str(),
            option["code"].as_u64(),
            subnet.cidr.addr().is_ipv4(),
        ) {
            (Some(name), ..) => name.to_owned(),
            (None, Some(3), true) => "routers".to_owned(),
            (None, Some(6), true) | (None, Some(23), false) => "domain-name-servers".to_owned(),
            (None, Some(15), true) => "domain-name".to_owned(),
            (None, code, _) => code.unwrap_or_default().to_string(),
        };
        // The codes of a vendor's options have other meanings.
        let name = match option["space"].as_str() {
            None | Some("dhcp4" | "dhcp6") => name,
            Some(space) => format!(
                "{space}.{}",
                option["code"].as_u64().map_or(name, |code| code.to_string())
            ),
        };
        let data = option["data"]
            .as_str()
            .filter(|_| option["csv-format"] != false)
            .unwrap_or_default();
        subnet.set_option(
            &name,
            &Vec::from_iter(data.split(',').map(str::trim).filter(|value| !value.is_empty())),
        );
    }
}

pub(in crate::machines::inventory) fn read(value: &Value, json: &str) -> Vec<Subnet> {
    let (lines, mut subnets) = (Lines::of(json), Vec::new());
    for server in servers(value) {
        for network in [server].into_iter().chain(items(&server["shared-networks"])) {
            for scope in items(&network["subnet4"]).chain(items(&network["subnet6"])) {
                let Some(Ok(cidr)) = scope["subnet"].as_str().map(str::parse) else {
                    continue;
                };
                let mut subnet = Subnet::new(lines.find(&[&scope["subnet"]]), cidr);
                inherit(&mut subnet, server);
                if let Some(name) = network["name"].as_str() {
                    subnet.set_shared_network(name);
                    inherit(&mut subnet, network);
                }
                inherit(&mut subnet, scope);
                for pool in items(&scope["pools"]) {
                    if let Some((first, last)) = pool["pool"].as_str().and_then(range) {
                        subnet.add_pool(first, last, [network, scope, pool].into_iter().any(is_restricted));
                    }
                }
                subnets.push(subnet);
            }
        }
    }
    subnets
}

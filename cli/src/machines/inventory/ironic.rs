//! Nodes of Ironic: the JSON file of `baremetal create`, or what `baremetal node list --long -f json` prints.
//!
//! Neither has the addresses of nodes, and the list has no ports. The passwords in `driver_info` are not read.

use super::hosts::{Host, Lines, items, text};
use onward_api_client::wire::latest::machines::BmcSpec;
use serde_json::{Map, Value};

fn nodes(value: &Value) -> impl Iterator<Item = Value> {
    // Older clients print titles, as `Driver Info`.
    let field = |(title, value): (&String, &Value)| (title.to_lowercase().replace(' ', "_"), value.clone());
    let nodes = items(value.get("nodes").unwrap_or(value)).filter_map(Value::as_object);
    nodes.map(move |node| node.iter().map(field).collect::<Map<_, _>>().into())
}

pub(super) fn is_dump(value: &Value) -> bool {
    nodes(value).next().is_some_and(|node| node["driver"].is_string())
}

pub(super) fn read(value: &Value, json: &str) -> Vec<Host> {
    let lines = Lines::of(json);
    let host = |node: Value| Host {
        line: lines.find(&[&node["name"], &node["uuid"]]),
        serial: text(&node["extra"]["system_vendor"]["serial_number"])
            .or_else(|| text(&node["properties"]["serial_number"]))
            .or_else(|| text(&node["uuid"]).filter(|_| node["name"].is_null())),
        name: text(&node["name"]),
        macs: items(&node["ports"])
            .filter_map(|port| text(&port["address"]))
            .collect(),
        bmc: controller(&node["driver_info"]),
        ..Host::default()
    };
    nodes(value).map(host).collect()
}

fn controller(info: &Value) -> Option<BmcSpec> {
    let kinds = [
        ("redfish_address", "redfish"),
        ("drac_address", "redfish"),
        ("ilo_address", "redfish"),
        ("ipmi_address", "ipmi"),
    ];
    let (kind, url) = kinds
        .iter()
        .find_map(|(field, kind)| Some((kind, info[field].as_str()?)))?;
    let authority = url
        .split_once("://")
        .map_or(url, |(_, rest)| rest)
        .split('/')
        .next()?;
    let with_port = || authority.parse().map(|socket: std::net::SocketAddr| socket.ip());
    Some(BmcSpec {
        kind: (*kind).to_owned(),
        address: authority
            .trim_matches(['[', ']'])
            .parse()
            .or_else(|_| with_port())
            .ok(),
    })
}

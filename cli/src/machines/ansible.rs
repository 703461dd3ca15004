//! `onward machine list -o ansible`: machines as a dynamic inventory.

use onward_api_client::wire::latest::machines::Machine;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Ansible evaluates templates in variables unless they are marked.
fn literal(text: &str) -> Value {
    if ["{{", "{%", "{#"].iter().any(|tag| text.contains(tag)) {
        return json!({"__ansible_unsafe": text});
    }
    text.into()
}

/// Replaces the characters that Ansible does not allow in group names.
fn group(prefix: &str, name: &str) -> String {
    format!("{prefix}_{name}").replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}

/// The host name, or else the serial without the characters that host patterns give a meaning.
fn host(machine: &Machine) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    machine
        .name
        .clone()
        .unwrap_or_else(|| machine.serial.replace(|letter| !is_plain(letter), "_"))
}

fn variables(machine: &Machine) -> Value {
    let addresses = Vec::from_iter(
        super::shown::addresses(machine)
            .iter()
            .map(|address| address.ip.to_string()),
    );
    let notes = Map::from_iter(
        machine
            .notes
            .iter()
            .map(|(title, text)| (title.replace(['{', '}'], "_"), literal(text))),
    );
    let mut variables = json!({
        "onward_serial": literal(&machine.serial),
        "onward_rack": machine.rack,
        "onward_index": machine.index,
        "onward_role": machine.role,
        "onward_state": machine.state,
        "onward_labels": machine.labels,
        "onward_notes": notes,
        "onward_macs": machine.macs,
        "onward_addresses": addresses,
        "onward_bmc_address": machine.bmc.as_ref().and_then(|bmc| bmc.address),
    });
    if let Some(address) = addresses.first() {
        variables["ansible_host"] = address.as_str().into();
    }
    variables
}

fn groups(machine: &Machine) -> Vec<String> {
    let labels = machine
        .labels
        .iter()
        .map(|(key, value)| group("label", format!("{key}_{value}").trim_end_matches('_')));
    let networks = machine
        .assigned
        .iter()
        .filter_map(|address| Some(group("network", address.network.as_ref()?)));
    let fields = [
        group("role", &machine.role),
        group("rack", &machine.rack.to_string()),
        group("state", &machine.state),
    ];
    fields.into_iter().chain(labels).chain(networks).collect()
}

/// The JSON that an inventory script prints for `--list`.
pub(super) fn inventory(machines: &[Machine]) -> Value {
    let (mut hosts, mut members) = (Map::new(), BTreeMap::<String, BTreeSet<String>>::new());
    for machine in machines {
        let mut name = host(machine);
        while hosts.contains_key(&name) {
            name.push('_');
        }
        for group in groups(machine) {
            members.entry(group).or_default().insert(name.clone());
        }
        hosts.insert(name, variables(machine));
    }
    let mut inventory =
        json!({"_meta": {"hostvars": hosts}, "all": {"children": Vec::from_iter(members.keys())}});
    for (group, hosts) in members {
        inventory[group] = json!({"hosts": hosts});
    }
    inventory
}

//! The reservations of Kea's DHCP servers: in their configuration, or in the answer to `config-get`.

use super::hosts::{Host, Lines, items, padded, text};
use super::places::Address;
use serde_json::Value;

/// The JSON in a text that may have Kea's comments and trailing commas, line for line; `None` if it is not JSON.
pub(super) fn without_comments(text: &str) -> Option<String> {
    let (mut json, mut rest) = (String::new(), text);
    while let Some(letter) = rest.chars().next() {
        let behind = |end: &str| rest[1..].find(end).map_or(rest.len(), |at| 1 + at + end.len());
        let (length, is_comment) = match letter {
            '"' => (string_length(rest), false),
            '#' => (behind("\n"), true),
            '/' if rest.starts_with("//") => (behind("\n"), true),
            '/' if rest.starts_with("/*") => (behind("*/"), true),
            _ => (letter.len_utf8(), false),
        };
        if matches!(letter, '}' | ']') && json.trim_end().ends_with(',') {
            // A space keeps the column numbers in error messages correct.
            let end = json.trim_end().len();
            json.replace_range(end - 1..end, " ");
        }
        let (piece, tail) = rest.split_at(length);
        match is_comment {
            true => json.extend(piece.matches('\n')),
            false => json.push_str(piece),
        }
        if !json.trim_start().is_empty() && !json.trim_start().starts_with(['{', '[']) {
            return None;
        }
        rest = tail;
    }
    Some(json).filter(|json| !json.trim().is_empty())
}

/// The bytes of the string with which `text` begins, with its quotation marks.
fn string_length(text: &str) -> usize {
    let mut bytes = text.bytes().enumerate().skip(1);
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// The sections for DHCPv4 and DHCPv6.
pub(super) fn servers(value: &Value) -> impl Iterator<Item = &Value> {
    let roots = ["", "/arguments", "/0/arguments"]
        .into_iter()
        .filter_map(|path| value.pointer(path));
    roots
        .flat_map(|root| [root.get("Dhcp4"), root.get("Dhcp6")])
        .flatten()
}

pub(super) fn is_configuration(value: &Value) -> bool {
    servers(value).next().is_some()
}

pub(super) fn read(value: &Value, json: &str) -> Vec<Host> {
    let (lines, mut hosts) = (Lines::of(json), Vec::new());
    for server in servers(value) {
        let networks = [server].into_iter().chain(items(&server["shared-networks"]));
        let subnets =
            networks.flat_map(|network| items(&network["subnet4"]).chain(items(&network["subnet6"])));
        for scope in subnets.chain([server]) {
            let mask_bits = scope["subnet"]
                .as_str()
                .and_then(|subnet| Address::parse(subnet)?.mask_bits);
            hosts.extend(
                items(&scope["reservations"]).map(|reservation| host(reservation, mask_bits, &lines)),
            );
        }
    }
    hosts
}

fn host(reservation: &Value, mask_bits: Option<u8>, lines: &Lines<'_>) -> Host {
    let mut host = Host {
        line: lines.find(&["hw-address", "ip-address", "duid", "hostname"].map(|key| &reservation[key])),
        name: text(&reservation["hostname"]).map(|name| name.trim_end_matches('.').to_owned()),
        macs: reservation["hw-address"]
            .as_str()
            .map(padded)
            .into_iter()
            .collect(),
        client_id: reservation["client-id"]
            .as_str()
            .or(reservation["duid"].as_str())
            .map(identifier),
        switch_port: reservation["circuit-id"].as_str().map(identifier),
        ..Host::default()
    };
    let addresses = [&reservation["ip-address"]]
        .into_iter()
        .chain(items(&reservation["ip-addresses"]));
    for address in addresses.filter_map(Value::as_str) {
        host.add_address(address);
    }
    host.address = host.address.map(|address| Address { mask_bits, ..address });
    host
}

/// Kea writes an identifier as `'text'`, or as hexadecimal digits with or without colons.
fn identifier(written: &str) -> String {
    if let Some(text) = written
        .strip_prefix('\'')
        .and_then(|rest| rest.strip_suffix('\''))
    {
        return text.to_owned();
    }
    if written.contains([':', ' ']) {
        return written.replace(' ', ":");
    }
    let digits = written.trim_start_matches("0x").as_bytes();
    digits
        .chunks(2)
        .map(String::from_utf8_lossy)
        .collect::<Vec<_>>()
        .join(":")
}

//! Machines as dnsmasq has them: `dhcp-host=` lines of its configuration, or the lines of a `dhcp-hostsfile`.
//!
//! These lines have no serials or racks. A machine is named after its host name, and placed where the address plan
//! yields its address.

use super::cells::canonical;
use super::{Defaults, Machine};
use onward_api::wire::ipam::AddressPlan;
use onward_api::wire::latest::machines::Spec;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Whether a text is such a configuration and not a table.
pub(super) fn is_hosts(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    let first = lines
        .clone()
        .find(|line| !line.is_empty() && !line.starts_with('#'));
    let begins_with_mac = |line: &str| {
        let cells = line.split(',').map(str::trim);
        let mut cells = cells.skip_while(|cell| cell.starts_with("set:"));
        cells.next().is_some_and(|cell| hardware_address(cell).is_some())
    };
    first.is_some_and(begins_with_mac) || lines.any(|line| host(line).is_some())
}

/// The value of a `dhcp-host` line.
fn host(line: &str) -> Option<&str> {
    let line = line.strip_prefix("--").unwrap_or(line);
    line.strip_prefix("dhcp-host")?.trim_start().strip_prefix('=')
}

/// A hardware address without the type that may stand before it, `1-52:54:00:00:00:01`.
fn hardware_address(cell: &str) -> Option<&str> {
    let bare = cell
        .split_once('-')
        .filter(|(kind, rest)| kind.len() <= 2 && rest.contains(':'));
    let cell = bare.map_or(cell, |(_, rest)| rest);
    (cell.contains(':') && canonical(cell).is_some()).then_some(cell)
}

/// Reads the machines, and warnings for the file's author.
pub(super) fn read(text: &str, defaults: &Defaults) -> Result<(Vec<Machine>, Vec<String>), String> {
    let is_configuration = text.lines().any(|line| host(line.trim()).is_some());
    let (mut machines, mut warnings) = (Vec::new(), Vec::new());
    for (line, number) in text.lines().zip(1..) {
        let line = line.split('#').next().unwrap_or_default().trim();
        let said = match is_configuration {
            true => host(line),
            false => Some(line).filter(|line| !line.is_empty()),
        };
        let Some(said) = said else {
            continue;
        };
        match machine(said, number, defaults) {
            Ok(machine) => machines.push(machine),
            Err(Out::Left(why)) => warnings.push(format!("line {number} is left out: {why}")),
            Err(Out::Wrong(why)) => return Err(format!("line {number}: {why}")),
        }
    }
    Ok((machines, warnings))
}

/// Why a line yields no machine.
enum Out {
    /// The line is skipped; the other lines are still imported.
    Left(&'static str),
    Wrong(String),
}

fn machine(said: &str, line: u64, defaults: &Defaults) -> Result<Machine, Out> {
    let (mut macs, mut name, mut address) = (Vec::new(), None, None);
    let mut labels: BTreeMap<String, String> = defaults.labels.clone();
    for cell in said.split(',').map(str::trim).filter(|cell| !cell.is_empty()) {
        if let Some(mac) = hardware_address(cell) {
            macs.push(mac.to_owned());
        } else if let Ok(found) = cell.parse::<Ipv4Addr>() {
            address = Some(found);
        } else if let Some(tag) = cell.strip_prefix("set:").or_else(|| cell.strip_prefix("net:")) {
            labels.entry(tag.to_owned()).or_default();
        } else if cell == "ignore" {
            return Err(Out::Left("dnsmasq ignores it"));
        } else if cell.contains('*') && cell.contains(':') {
            return Err(Out::Left("it is for many machines"));
        } else if !is_other(cell) {
            name = Some(cell.to_owned());
        }
    }
    let Some(first) = macs.first() else {
        return Err(Out::Left("it names no hardware address"));
    };
    let serial = name.unwrap_or_else(|| canonical(first).unwrap_or_default());
    let place = address.and_then(|address| place(defaults.plan.as_ref()?, address));
    let (rack, index) = match (place, defaults.rack) {
        (Some((rack, index)), _) => (rack, Some(index)),
        (None, Some(rack)) => (rack, None),
        (None, None) => {
            let address = address.map_or_else(|| "no address".to_owned(), |address| address.to_string());
            return Err(Out::Wrong(format!(
                "machine `{serial}` has {address}, which the address plan gives to no place: set the plan first (`onward machine \
                 plan --help`), or name the rack with `--rack`, where it gets another address"
            )));
        }
    };
    let role = defaults.role.clone();
    let role = role.ok_or_else(|| Out::Wrong("dnsmasq knows no roles: name one with `--role`".to_owned()))?;
    let mut spec = Spec::new(serial, rack, role);
    (spec.index, spec.labels, spec.macs) = (index, labels, macs);
    Ok(Machine { line, spec })
}

/// Whether a field is irrelevant here: a client identifier, a selecting tag, a DHCP lease time, or IPv6.
fn is_other(cell: &str) -> bool {
    let digits = cell.trim_end_matches(['s', 'm', 'h', 'd', 'w']);
    let is_time = !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && cell.len() - digits.len() <= 1;
    is_time
        || cell == "infinite"
        || cell.starts_with("id:")
        || cell.starts_with("tag:")
        || cell.starts_with('[')
}

/// The rack and index at which the plan gives a machine this address, as its first or a further one.
fn place(plan: &AddressPlan, address: Ipv4Addr) -> Option<(u32, u32)> {
    let (network, length) = plan.machines.cidr.split_once('/')?;
    let network = u32::from(network.parse::<Ipv4Addr>().ok()?);
    let size = 1u64 << 32u32.checked_sub(length.parse().ok()?)?;
    let far = u32::from(address).checked_sub(network)?;
    let far = far
        .checked_sub(plan.machines.offset)
        .filter(|_| u64::from(far) < size)?;
    let rack = (far >> plan.machines.range_bits) / plan.addresses_per_machine.max(1);
    let index = far & ((1 << plan.machines.range_bits) - 1);
    let last = plan.index_offset + plan.machines_per_rack_max;
    (plan.index_offset..=last)
        .contains(&index)
        .then_some((rack, index))
}

//! Machines as dnsmasq has them: `dhcp-host=` lines of its configuration, or the lines of a `dhcp-hostsfile`.

use super::Report;
use super::cells::canonical;
use super::hosts::Host;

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
    first.is_some_and(begins_with_mac) || lines.any(is_setting)
}

/// Whether a line belongs to a configuration, as opposed to a hosts file.
fn is_setting(line: &str) -> bool {
    host(line).is_some() || line.starts_with("dhcp-range=")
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

pub(super) fn read(text: &str, report: &mut Report) -> Vec<Host> {
    let is_configuration = text.lines().any(|line| is_setting(line.trim()));
    let mut hosts = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let line = line.split('#').next().unwrap_or_default().trim();
        let said = match is_configuration {
            true => host(line),
            false => Some(line).filter(|line| !line.is_empty()),
        };
        match said.map(|said| described(said, number)) {
            Some(Ok(host)) => hosts.push(host),
            Some(Err(why)) => report.warnings.push(format!(" line {number} skipped: {why}")),
            None => {}
        }
    }
    hosts
}

/// The host of a line, or why it has none.
fn described(said: &str, line: u64) -> Result<Host, &'static str> {
    let mut host = Host {
        line,
        ..Host::default()
    };
    for cell in said.split(',').map(str::trim).filter(|cell| !cell.is_empty()) {
        if let Some(mac) = hardware_address(cell) {
            host.macs.push(mac.to_owned());
        } else if host.add_address(cell) {
            continue;
        } else if let Some(tag) = cell.strip_prefix("set:").or_else(|| cell.strip_prefix("net:")) {
            host.labels.entry(tag.to_owned()).or_default();
        } else if let Some(id) = cell.strip_prefix("id:") {
            host.client_id = (id != "*").then(|| id.to_owned());
        } else if cell == "ignore" {
            return Err("the host is marked `ignore`");
        } else if cell.contains('*') && cell.contains(':') {
            return Err("wildcard MAC addresses are not supported");
        } else if !is_other(cell) {
            host.name = Some(cell.to_owned());
        }
    }
    Ok(host)
}

/// Whether a field is irrelevant here: a selecting tag, a DHCP lease time, or IPv6.
fn is_other(cell: &str) -> bool {
    let digits = cell.trim_end_matches(['s', 'm', 'h', 'd', 'w']);
    let is_time = !digits.is_empty()
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && cell.len() - digits.len() <= 1;
    is_time || cell == "infinite" || cell.starts_with("tag:") || cell.starts_with('[')
}

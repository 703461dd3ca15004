//! The `host` blocks of ISC's `dhcpd.conf` (dhcpd.conf(5)).

use super::Report;
use super::hosts::{Host, padded};
use super::subnets::Subnet;
use std::net::IpAddr;

/// The words up to `;`, `{` or `}`.
pub(super) struct Statement {
    pub(super) line: u64,
    pub(super) words: Vec<String>,
    pub(super) end: char,
}

pub(super) fn statements(text: &str) -> Vec<Statement> {
    let (mut all, mut words, mut first) = (Vec::new(), Vec::new(), 0);
    for (line, number) in text.lines().zip(1..) {
        let mut rest = line.trim_start();
        while let Some(letter) = rest.chars().next().filter(|letter| *letter != '#') {
            if words.is_empty() {
                first = number;
            }
            let (word, tail) = match letter {
                '"' => rest[1..].split_once('"').unwrap_or((&rest[1..], "")),
                ';' | '{' | '}' | ',' => ("", &rest[1..]),
                _ => rest.split_at(
                    rest.find(|next: char| next.is_whitespace() || ";{},#\"".contains(next))
                        .unwrap_or(rest.len()),
                ),
            };
            match letter {
                ';' | '{' | '}' => all.push(Statement {
                    line: first,
                    words: std::mem::take(&mut words),
                    end: letter,
                }),
                ',' => {}
                _ => words.push(word.to_owned()),
            }
            rest = tail.trim_start();
        }
    }
    all
}

/// Whether a text is such a configuration and not a table.
pub(super) fn is_configuration(text: &str) -> bool {
    let opens = |statement: &Statement| match &statement.words[..] {
        [keyword, _, mask, _] if keyword == "subnet" => mask == "netmask",
        [.., keyword, _] => keyword == "host" || keyword == "subnet6",
        _ => false,
    };
    // The default configuration file has global parameters but no blocks.
    let sets_lease_time = |line: &str| {
        let mut words = line.split_whitespace();
        words.next() == Some("default-lease-time") && words.next().is_some_and(|time| time.ends_with(';'))
    };
    text.lines().any(sets_lease_time)
        || (text.contains('{')
            && statements(text)
                .iter()
                .any(|statement| statement.end == '{' && opens(statement)))
}

pub(super) fn read(text: &str, subnets: &[Subnet], report: &mut Report) -> Vec<Host> {
    let mut hosts = Vec::new();
    // The host whose block is open, and how many blocks are open inside of it.
    let (mut open, mut depth) = (None::<Host>, 0);
    for Statement { line, words, end } in statements(text) {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match (&mut open, &words[..], end) {
            (None, ["host", name], '{') => {
                open = Some(Host {
                    line,
                    name: Some((*name).to_owned()),
                    ..Host::default()
                });
            }
            (_, [first, .., "host", name], '{') => {
                report.refuse(
                    line,
                    format!("unexpected `{first}` before `host {name}`; is a `;` missing?"),
                );
            }
            (_, ["include", file], _) => {
                report.warn(
                    line,
                    format!("skipped included file `{file}`; import it separately"),
                );
            }
            (Some(_), _, '{') => depth += 1,
            (Some(_), _, '}') if depth > 0 => depth -= 1,
            (Some(_), _, '}') => hosts.extend(open.take()),
            (Some(host), words, _) => describe(host, words, report),
            (None, ..) => {}
        }
    }
    if let Some(host) = open {
        report.refuse(host.line, "unclosed `host` block");
    }
    if hosts.is_empty() && subnets.is_empty() && report.errors.is_empty() {
        report.refuse(0, "the ISC DHCP configuration has no `host` blocks");
        // The hosts may be in an included file, so show the warnings about those files too.
        report.errors.append(&mut report.warnings);
    }
    for address in hosts.iter_mut().filter_map(|host| host.address.as_mut()) {
        let subnet = subnets
            .iter()
            .find(|subnet| subnet.cidr.contains(&IpAddr::V4(address.ip)));
        address.mask_bits = subnet.map(|subnet| subnet.cidr.prefix_len());
    }
    hosts
}

fn describe(host: &mut Host, statement: &[&str], report: &mut Report) {
    match statement {
        ["hardware", "ethernet", mac] => host.macs.push(padded(mac)),
        ["fixed-address" | "fixed-address6", addresses @ ..] => {
            for address in addresses {
                if !host.add_address(address) {
                    report.refuse(
                        host.line,
                        format!("fixed-address `{address}` is a host name; replace it with an IP address"),
                    );
                }
            }
        }
        ["host-identifier", "option", "dhcp6.client-id", duid] => host.client_id = Some((*duid).to_owned()),
        ["option", "host-name", name] | ["ddns-hostname", name] => host.name = Some((*name).to_owned()),
        ["option", "dhcp-client-identifier", id] => {
            host.client_id = Some(id.trim_start_matches("\\000").to_owned());
        }
        ["host-identifier", "option", "agent.circuit-id", port] => {
            host.switch_port = Some((*port).to_owned());
        }
        _ => {}
    }
}

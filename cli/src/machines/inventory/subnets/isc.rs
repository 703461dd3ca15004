//! The `subnet` and `subnet6` blocks of ISC's `dhcpd.conf`, with what they inherit from the blocks around them.

use super::super::Report;
use super::super::isc::{Statement, statements};
use super::{BOOT_SKIPPED, Subnet};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The file, or a block in it.
struct Scope {
    parent: Option<usize>,
    line: u64,
    header: Vec<String>,
    statements: Vec<Vec<String>>,
}

fn scopes(text: &str) -> Vec<Scope> {
    let mut scopes = vec![Scope {
        parent: None,
        line: 0,
        header: Vec::new(),
        statements: Vec::new(),
    }];
    let mut current = 0;
    for Statement { line, words, end } in statements(text) {
        match end {
            '{' => {
                scopes.push(Scope {
                    parent: Some(current),
                    line,
                    header: words,
                    statements: Vec::new(),
                });
                current = scopes.len() - 1;
            }
            '}' => current = scopes[current].parent.unwrap_or_default(),
            _ => scopes[current].statements.push(words),
        }
    }
    scopes
}

fn texts(words: &[String]) -> Vec<&str> {
    words.iter().map(String::as_str).collect()
}

/// A scope and the scopes around it, outermost first.
fn lineage<'a>(scopes: &'a [Scope], scope: &'a Scope) -> Vec<&'a Scope> {
    let mut all = Vec::from_iter(std::iter::successors(Some(scope), |scope| {
        Some(&scopes[scope.parent?])
    }));
    all.reverse();
    all
}

fn cidr(scope: &Scope) -> Option<IpNet> {
    match texts(&scope.header)[..] {
        ["subnet", network, "netmask", mask] => {
            IpNet::with_netmask(network.parse().ok()?, mask.parse().ok()?).ok()
        }
        ["subnet6", cidr] => cidr.parse().ok(),
        _ => None,
    }
}

fn range(words: &[&str]) -> Option<(IpAddr, IpAddr)> {
    match words {
        ["range6", cidr] if let Ok(cidr) = cidr.parse::<IpNet>() => Some((cidr.network(), cidr.broadcast())),
        ["range", "dynamic-bootp", ends @ ..] | ["range" | "range6", ends @ ..] => {
            Some((ends.first()?.parse().ok()?, ends.last()?.parse().ok()?))
        }
        _ => None,
    }
}

/// Whether a statement keeps unregistered clients from getting addresses.
fn restricts(words: &[&str]) -> bool {
    matches!(
        words,
        ["deny" | "ignore", "unknown-clients" | "booting"]
            | ["deny" | "ignore", "unknown" | "all", "clients"]
            | ["allow", "known-clients"]
            | ["allow", "known" | "members", ..]
    )
}

fn inherit(subnet: &mut Subnet, scope: &Scope) {
    if let ["shared-network", name] = texts(&scope.header)[..] {
        subnet.set_shared_network(name);
    }
    let is_ipv6 = subnet.cidr.addr().is_ipv6();
    for statement in &scope.statements {
        match texts(statement)[..] {
            ["default-lease-time", seconds] if let Ok(seconds) = seconds.parse() => subnet.set_lease(seconds),
            // These define options, and do not set them.
            ["option", "space", ..] | ["option", _, "code", ..] => {}
            ["option", name, ref values @ ..] if name.starts_with("dhcp6.") == is_ipv6 => {
                subnet.set_option(name.trim_start_matches("dhcp6."), values);
            }
            _ => {}
        }
    }
}

/// Warns of the settings that no network gets. `inherited` are the lines of the scopes that networks take options from.
fn warn_of_skipped(scopes: &[Scope], inherited: &BTreeSet<u64>, report: &mut Report) {
    let has = |scope: &Scope, matches: fn(&[&str]) -> bool| {
        scope.statements.iter().any(|words| matches(&texts(words)))
    };
    let is_boot: fn(&[&str]) -> bool = |words| matches!(words, ["next-server" | "filename", ..]);
    if let Some(scope) = scopes.iter().find(|scope| has(scope, is_boot)) {
        report.warn(scope.line, BOOT_SKIPPED);
    }
    let is_option: fn(&[&str]) -> bool = |words| matches!(words, ["option", name, ..] if !["host-name", "dhcp-client-identifier"].contains(name));
    let skipped = scopes
        .iter()
        .filter(|scope| !inherited.contains(&scope.line) && has(scope, is_option));
    let warnings = skipped.map(|scope| {
        let block = scope.header.join(" ");
        (
            scope.line,
            format!(
                "the options in `{block}` are not imported; set them for its machines with `dhcp.options`"
            ),
        )
    });
    report.warn_once(Vec::from_iter(warnings).into_iter());
}

pub(in crate::machines::inventory) fn read(text: &str, report: &mut Report) -> Vec<Subnet> {
    let scopes = scopes(text);
    let mut inherited = BTreeSet::new();
    let mut subnets = Vec::new();
    for scope in &scopes {
        let Some(cidr) = cidr(scope) else { continue };
        let mut subnet = Subnet::new(scope.line, cidr);
        for scope in lineage(&scopes, scope) {
            inherit(&mut subnet, scope);
            inherited.insert(scope.line);
        }
        subnets.push(subnet);
    }
    if !subnets.is_empty() {
        warn_of_skipped(&scopes, &inherited, report);
    }
    // A pool may be outside its subnet's block, in the shared network.
    for scope in &scopes {
        for (first, last) in scope.statements.iter().filter_map(|words| range(&texts(words))) {
            let mut around = lineage(&scopes, scope)
                .into_iter()
                .flat_map(|scope| &scope.statements);
            if let Some(subnet) = subnets.iter_mut().find(|subnet| subnet.cidr.contains(&first)) {
                subnet.add_pool(first, last, around.any(|words| restricts(&texts(words))));
            }
        }
    }
    subnets
}

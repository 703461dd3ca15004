//! The `dhcp-range` lines of dnsmasq, with the `dhcp-option` lines that apply to them.

use super::super::Report;
use super::{BOOT_SKIPPED, Subnet};
use ipnet::IpNet;
use std::net::IpAddr;

/// The fields of each line that sets `key`, with the line's number.
fn settings<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = (u64, Vec<&'a str>)> {
    (1..).zip(text.lines()).filter_map(move |(number, line)| {
        let line = line.split('#').next()?.trim().trim_start_matches("--");
        let value = line
            .strip_prefix(key)?
            .trim_start_matches("-force")
            .trim_start()
            .strip_prefix('=')?;
        Some((
            number,
            value
                .split(',')
                .map(|field| field.trim().trim_matches(['"', '[', ']']))
                .collect(),
        ))
    })
}

fn seconds(text: &str) -> Option<u64> {
    if text == "infinite" {
        return Some(u64::MAX);
    }
    let units = [
        ("s", 1),
        ("m", 60),
        ("h", 3600),
        ("d", 86_400),
        ("w", 604_800),
        ("", 1),
    ];
    units
        .into_iter()
        .find_map(|(unit, size)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(size))
}

/// The subnet of a range, and the tags that its clients get.
fn subnet(line: u64, fields: &[&str], subnets: &mut Vec<Subnet>) -> Option<(usize, Vec<String>)> {
    let start = fields.iter().position(|field| field.parse::<IpAddr>().is_ok())?;
    let (tags, rest) = fields.split_at(start);
    let first: IpAddr = rest[0].parse().ok()?;
    let cidr = match first {
        IpAddr::V4(_) => IpNet::with_netmask(first, rest.get(2)?.parse().ok()?).ok()?,
        // The rest of the prefix comes from an interface.
        IpAddr::V6(_) if rest[0].starts_with("::") => return None,
        IpAddr::V6(_) => IpNet::new(
            first,
            rest.iter()
                .find_map(|field| field.parse().ok().filter(|length| *length <= 128))
                .unwrap_or(64),
        )
        .ok()?,
    };
    let position = subnets
        .iter()
        .position(|subnet| subnet.cidr == cidr.trunc())
        .unwrap_or_else(|| {
            subnets.push(Subnet::new(line, cidr));
            subnets.len() - 1
        });
    let subnet = &mut subnets[position];
    if let Some(Ok(last)) = rest.get(1).map(|field| field.parse()) {
        subnet.add_pool(first, last, tags.iter().any(|tag| tag.starts_with("tag:")));
    }
    // A small bare number is a prefix length.
    let lease = rest
        .last()
        .filter(|field| !field.parse::<u8>().is_ok_and(|number| number <= 128));
    if let Some(lease) = lease.and_then(|field| seconds(field)) {
        subnet.set_lease(lease);
    }
    let set = tags.iter().filter(|tag| !tag.starts_with("tag:"));
    Some((
        position,
        set.map(|tag| tag.trim_start_matches("set:").to_owned()).collect(),
    ))
}

/// The name that ISC DHCP has for an option.
fn option_name(name: &str) -> &str {
    match name {
        "router" | "3" => "routers",
        "dns-server" | "6" => "domain-name-servers",
        "ntp-server" | "42" => "ntp-servers",
        "mtu" | "26" => "interface-mtu",
        "netmask" | "1" => "subnet-mask",
        "15" => "domain-name",
        "119" => "domain-search",
        other => other,
    }
}

pub(in crate::machines::inventory) fn read(text: &str, report: &mut Report) -> Vec<Subnet> {
    let (mut subnets, mut tagged) = (Vec::new(), Vec::new());
    for (line, fields) in settings(text, "dhcp-range") {
        match subnet(line, &fields, &mut subnets) {
            Some(found) => tagged.push(found),
            None => report.warn_of_cause(line, "skipped a `dhcp-range` that does not specify its subnet; add the netmask, or declare the network"),
        }
    }
    for (line, fields) in settings(text, "domain") {
        let [domain] = fields[..] else {
            report.warn(
                line,
                "skipped a `domain` for a range; set the network's option `domain-name`",
            );
            continue;
        };
        for subnet in subnets.iter_mut().filter(|subnet| subnet.cidr.addr().is_ipv4()) {
            subnet.set_option("domain-name", &[domain]);
        }
    }
    if let Some((line, _)) = settings(text, "dhcp-boot").next() {
        report.warn(line, BOOT_SKIPPED);
    }
    set_options(text, &mut subnets, &tagged, report);
    subnets
}

/// `tagged` has the position of each range's subnet, and the tags that the range sets.
fn set_options(text: &str, subnets: &mut [Subnet], tagged: &[(usize, Vec<String>)], report: &mut Report) {
    let mut options = Vec::from_iter(settings(text, "dhcp-option"));
    let is_option = |field: &&str| field.starts_with("option") || field.parse::<u16>().is_ok();
    // Options with tags override those without.
    options.sort_by_key(|(_, fields)| fields.iter().position(is_option));
    let mut unused = Vec::new();
    for (line, fields) in options {
        let Some(start) = fields.iter().position(is_option) else {
            continue;
        };
        let (tags, name, values) = (&fields[..start], fields[start], &fields[start + 1..]);
        let mut is_used = subnets.is_empty();
        for (position, own) in tagged {
            let subnet = &mut subnets[*position];
            let applies = tags.iter().all(|tag| {
                let tag = tag.trim_start_matches("tag:");
                own.iter().any(|own| own == tag.trim_start_matches('!')) != tag.starts_with('!')
            });
            if applies && name.starts_with("option6:") == subnet.cidr.addr().is_ipv6() {
                subnet.set_option(option_name(name.rsplit(':').next().unwrap_or(name)), values);
                is_used = true;
            }
        }
        if !is_used {
            unused.push((
                line,
                format!("skipped option `{name}`, which does not apply to a whole `dhcp-range`"),
            ));
        }
    }
    report.warn_once(unused.into_iter());
}

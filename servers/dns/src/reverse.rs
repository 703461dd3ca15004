//! Reverse names: the cluster is the authority of those of its address plan, where no zone of the log has them.

use crate::answer::{Resolution, Rrset, one};
use crate::{TTL_SECONDS, zone::Zone};
use domain::base::iana::OptRcode;
use onward_statemachine::dns::zones::{Name, Set, kind};
use onward_statemachine::machines::ipam;
use onward_statemachine::{Fault, View};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The labels of `in-addr.arpa`.
const ARPA_DEPTH: usize = 2;

/// The `PTR` record of the machine or the client that has the address which `name` is about.
pub(crate) fn pointer(view: &dyn View, zone: &Zone, name: &Name) -> Result<Option<Set>, Fault> {
    let target = address_of(name)
        .map(|address| zone.name_of(view, address))
        .transpose()?;
    Ok(target.flatten().map(|target| one(TTL_SECONDS, target.wire())))
}

/// The answer for a reverse name that no zone of the log has; `None` unless it is of a machine, a client or the plan.
pub(crate) fn answer(
    view: &dyn View,
    zone: &Zone,
    name: &Name,
    kind: u16,
) -> Result<Option<Resolution>, Fault> {
    let mut found = Resolution::new(OptRcode::NOERROR);
    found.is_authoritative = true;
    let pointer = pointer(view, zone, name)?;
    if let (Some(pointer), kind::PTR) = (&pointer, kind) {
        found.answers.push(Rrset::new(name, kind, pointer));
        return Ok(Some(found));
    }
    let Some(apex) = apex_of(view, name)? else {
        return Ok(None);
    };
    let soa = Rrset::new(&apex, kind::SOA, &zone.soa(view)?.set);
    match kind {
        kind::SOA if *name == apex => found.answers.push(soa),
        kind::NS if *name == apex => found.answers.push(Rrset::new(name, kind, &zone.name_server())),
        _ => found.authorities.push(soa),
    }
    if pointer.is_none() && address_of(name).is_some() {
        found.code = OptRcode::NXDOMAIN;
    }
    Ok(Some(found))
}

/// Whether a name stands for a network in which the plan has addresses, so that there may be names below it.
pub(crate) fn is_above_machines(view: &dyn View, name: &Name) -> Result<bool, Fault> {
    Ok(address_of(name).is_none() && planned(view, name)?.is_some())
}

/// The reverse zone of the plan that has a name: that of the next whole octet, so a /21 is eight zones.
fn apex_of(view: &dyn View, name: &Name) -> Result<Option<Name>, Fault> {
    let depth = planned(view, name)?.map(|bits| ARPA_DEPTH + usize::from(bits).div_ceil(8).clamp(1, 3));
    Ok(depth
        .filter(|depth| *depth <= name.depth())
        .map(|depth| name.up_to(depth)))
}

/// The prefix length of the pool of the plan that shares addresses with what a name stands for.
fn planned(view: &dyn View, name: &Name) -> Result<Option<u8>, Fault> {
    let mut labels = name.labels();
    if labels.next() != Some(b"arpa") || labels.next() != Some(b"in-addr") {
        return Ok(None);
    }
    let octets: Option<Vec<u8>> = labels
        .map(|label| std::str::from_utf8(label).ok()?.parse().ok())
        .collect();
    let (Some(octets), Some(stored)) = (octets.filter(|octets| octets.len() <= 4), ipam::plan(view)?) else {
        return Ok(None);
    };
    let filled = |rest: u8| Ipv4Addr::from([0, 1, 2, 3].map(|at| octets.get(at).copied().unwrap_or(rest)));
    let pools = std::iter::once(stored.plan.machines).chain(stored.plan.bmcs);
    let mut networks = pools.map(|pool| pool.cidr);
    let shared =
        networks.find(|network| filled(0) <= network.broadcast() && network.network() <= filled(255));
    Ok(shared.map(|network| network.prefix_len()))
}

/// Whether a name is below `arpa`.
pub(crate) fn is_reverse(name: &Name) -> bool {
    name.labels().next() == Some(b"arpa")
}

/// The address that a name of `in-addr.arpa` (RFC 1035, 3.5) or `ip6.arpa` (RFC 3596, 2.5) is about.
fn address_of(name: &Name) -> Option<IpAddr> {
    let labels: Vec<&str> = name
        .labels()
        .map(std::str::from_utf8)
        .collect::<Result<_, _>>()
        .ok()?;
    match labels[..] {
        ["arpa", "in-addr", a, b, c, d] => format!("{a}.{b}.{c}.{d}").parse().ok().map(IpAddr::V4),
        ["arpa", "ip6", ref digits @ ..] if digits.len() == 32 => {
            let mut number = 0u128;
            for digit in digits {
                let value = u8::from_str_radix(digit, 16).ok().filter(|_| digit.len() == 1)?;
                number = (number << 4) | u128::from(value);
            }
            Some(IpAddr::V6(Ipv6Addr::from(number)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_back() {
        let of = |text: &str| address_of(&text.parse().expect("a name")).map(|ip| ip.to_string());
        assert_eq!(of("7.0.0.10.in-addr.arpa").as_deref(), Some("10.0.0.7"));
        let zeros = "0.".repeat(23);
        assert_eq!(
            of(&format!("1.{zeros}8.b.d.0.1.0.0.2.ip6.arpa")).as_deref(),
            Some("2001:db8::1")
        );
        for other in [
            "0.0.10.in-addr.arpa",
            "x.0.0.10.in-addr.arpa",
            "1.ip6.arpa",
            "example.org",
        ] {
            assert_eq!(of(other), None, "{other}");
        }
    }
}

//! Reverse lookups of machine addresses that no zone covers.

use crate::answer::{Notes, Resolution, Rrset, one};
use crate::{TTL_SECONDS, zone};
use domain::base::iana::OptRcode;
use onward_statemachine::dns::zones::{Name, kind};
use onward_statemachine::machines::registry;
use onward_statemachine::{Fault, View};
use std::net::{IpAddr, Ipv6Addr};

/// The machine that has an address, by the name below `zone` that leads back to it.
pub(crate) fn answer(
    view: &dyn View,
    zone: &zone::Zone,
    name: &Name,
    kind: u16,
    notes: Notes<'_>,
) -> Result<Option<Resolution>, Fault> {
    let Some(address) = address_of(name).filter(|_| kind == kind::PTR) else {
        return Ok(None);
    };
    let Some(machine) = registry::by_address(view, address)? else {
        return Ok(None);
    };
    let Some(target) = zone.machine(&machine.serial) else {
        return Ok(None);
    };
    notes.add(|| format!("machine {} has the address {address}", machine.serial));
    let mut found = Resolution::new(OptRcode::NOERROR);
    found.is_authoritative = true;
    found
        .answers
        .push(Rrset::new(name, kind::PTR, &one(TTL_SECONDS, target.wire())));
    Ok(Some(found))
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

//! Names that the root servers of the internet are not asked for: they mean something inside a site alone (RFC 6303, 6761, 6762,
//! 7686, 8375).

use super::Question;
use crate::answer::{Resolution, Rrset, one};
use domain::base::iana::OptRcode;
use onward_statemachine::dns::zones::kind;
use std::net::{Ipv4Addr, Ipv6Addr};

const TTL: u32 = 10_800;

/// The answer for such a name; `None` for others.
pub(super) fn answer(question: &Question) -> Option<Resolution> {
    let labels = question.name.labels().take(5);
    let labels: Vec<&str> = labels
        .map(|label| std::str::from_utf8(label).unwrap_or_default())
        .collect();
    let is_among =
        |label: &str, first: u8, last: u8| label.parse().is_ok_and(|number| (first..=last).contains(&number));
    let is_local = match labels[..] {
        ["localhost", ..] => return Some(loopback(question)),
        ["local" | "invalid" | "test" | "onion" | "internal", ..]
        | ["arpa", "home", ..]
        | ["arpa", "in-addr", "0" | "10" | "127", ..]
        | ["arpa", "in-addr", "192", "168", ..]
        | ["arpa", "in-addr", "169", "254", ..]
        | ["arpa", "ip6", "f", "d", ..]
        | ["arpa", "ip6", "f", "e", "8" | "9" | "a" | "b"] => true,
        ["arpa", "in-addr", "172", second, ..] => is_among(second, 16, 31),
        ["arpa", "in-addr", "100", second, ..] => is_among(second, 64, 127),
        _ => false,
    };
    is_local.then(|| Resolution::resolved(OptRcode::NXDOMAIN))
}

fn loopback(Question { name, kind, .. }: &Question) -> Resolution {
    let mut found = Resolution::resolved(OptRcode::NOERROR);
    let address = match *kind {
        kind::A => Ipv4Addr::LOCALHOST.octets().to_vec(),
        kind::AAAA => Ipv6Addr::LOCALHOST.octets().to_vec(),
        _ => return found,
    };
    found.answers.push(Rrset::new(name, *kind, &one(TTL, address)));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_names_stay_in_the_site() {
        let ask = |name: &str| {
            let found = answer(&Question {
                name: name.parse().unwrap(),
                kind: kind::A,
                wants_signatures: false,
                is_unchecked: false,
            });
            found.map(|found| (found.code, found.answers.len()))
        };
        assert_eq!(ask("app.localhost"), Some((OptRcode::NOERROR, 1)));
        for name in [
            "printer.local",
            "7.0.0.10.in-addr.arpa",
            "1.0.31.172.in-addr.arpa",
            "1.0.8.e.f.ip6.arpa",
        ] {
            assert_eq!(ask(name), Some((OptRcode::NXDOMAIN, 0)), "{name}");
        }
        for name in [
            "local.example.org",
            "1.0.32.172.in-addr.arpa",
            "in-addr.arpa",
            ".",
        ] {
            assert_eq!(ask(name), None, "{name}");
        }
    }
}

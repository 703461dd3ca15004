//! The options that a site gives its clients: `dhcp.options`, by subnet, selector or machine.

use crate::registered::Registered;
use ipnet::Ipv4Net;
use onward_statemachine::dns::zones::Name;
use onward_statemachine::machines::networks;
use onward_statemachine::machines::registry::{Selector, Serial, hexadecimal};
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// The longest value of an option, in bytes: more fits into no packet.
const VALUE_BYTES_MAX: usize = 1024;
/// The options that the protocol itself needs.
const RESERVED: [u8; 12] = [0, 50, 51, 52, 53, 54, 55, 57, 61, 82, 118, 255];

/// How the value of an option is written.
#[derive(Debug, Clone, Copy)]
enum Form {
    Addresses,
    Text,
    /// A number of so many bytes.
    Number(usize),
    Domains,
    Routes,
    /// Addresses, bytes or text, by what it looks like.
    Any,
}

/// The options with names: those of ISC's and Kea's servers.
const NAMED: [(&str, u8, Form); 24] = [
    ("subnet-mask", 1, Form::Addresses),
    ("time-offset", 2, Form::Number(4)),
    ("routers", 3, Form::Addresses),
    ("time-servers", 4, Form::Addresses),
    ("domain-name-servers", 6, Form::Addresses),
    ("log-servers", 7, Form::Addresses),
    ("host-name", 12, Form::Text),
    ("domain-name", 15, Form::Text),
    ("root-path", 17, Form::Text),
    ("default-ip-ttl", 23, Form::Number(1)),
    ("interface-mtu", 26, Form::Number(2)),
    ("broadcast-address", 28, Form::Addresses),
    ("nis-domain", 40, Form::Text),
    ("nis-servers", 41, Form::Addresses),
    ("ntp-servers", 42, Form::Addresses),
    ("vendor-encapsulated-options", 43, Form::Any),
    ("netbios-name-servers", 44, Form::Addresses),
    ("netbios-node-type", 46, Form::Number(1)),
    ("dhcp-renewal-time", 58, Form::Number(4)),
    ("dhcp-rebinding-time", 59, Form::Number(4)),
    ("tftp-server-name", 66, Form::Text),
    ("bootfile-name", 67, Form::Text),
    ("domain-search", 119, Form::Domains),
    ("classless-static-route", 121, Form::Routes),
];

/// The clients that a rule is for.
#[derive(Debug, Clone)]
enum Clients {
    All,
    Subnet(Ipv4Net),
    Selected(Selector),
    /// By host name or serial, in lower case.
    Machine(String),
}

impl Clients {
    fn read(text: &str) -> Result<Self, String> {
        if let Some(machine) = text.strip_prefix("machine/") {
            return Ok(Clients::Machine(Serial::new(machine).folded()));
        }
        Ok(match text.parse() {
            _ if text == "*" => Clients::All,
            Ok(subnet) => Clients::Subnet(subnet),
            Err(_) => Clients::Selected(Selector::parse(text).map_err(|error| {
                format!("expected `*`, a subnet, `machine/NAME` or a label selector: {error}")
            })?),
        })
    }

    /// The more exact, the higher.
    fn rank(&self) -> (u8, usize) {
        match self {
            Clients::All => (0, 0),
            Clients::Subnet(subnet) => (1, subnet.prefix_len().into()),
            Clients::Selected(selector) => {
                let names = |field: &str| selector.requirements().iter().any(|it| it.name == field);
                let count = selector.requirements().len();
                match (names("serial"), names("rack") && count == 1) {
                    (true, _) => (4, count),
                    (false, true) => (2, count),
                    (false, false) => (3, count),
                }
            }
            Clients::Machine(_) => (5, 0),
        }
    }

    fn have(&self, address: Ipv4Addr, known: Option<&Registered>) -> bool {
        match (self, known) {
            (Clients::All, _) => true,
            (Clients::Subnet(subnet), _) => subnet.contains(&address),
            (_, None) => false,
            (Clients::Selected(selector), Some(known)) => selector.matches(&known.machine),
            (Clients::Machine(name), Some(known)) => {
                known.name.as_ref() == Some(name) || known.machine.serial.folded() == *name
            }
        }
    }
}

/// The options of a site, the most general first.
#[derive(Debug, Default)]
pub(crate) struct Rules(Vec<(Clients, u8, Vec<u8>)>);

impl Rules {
    /// Adds an option, by name or number, which replaces those that were added for the same clients.
    pub(crate) fn add(&mut self, clients: &str, option: &str, value: &Value) -> Result<(), String> {
        let clients = Clients::read(clients)?;
        let (code, form) = find(option)?;
        let value = encode(form, value)
            .map_err(|form| format!("invalid value {value} for `{option}`: expected {form}"))?;
        if value.len() > VALUE_BYTES_MAX {
            return Err(format!(
                "value of `{option}` is too long (maximum {VALUE_BYTES_MAX} bytes)"
            ));
        }
        self.0.push((clients, code, value));
        self.0.sort_by_key(|(clients, ..)| clients.rank());
        Ok(())
    }

    /// The options of the client with this address: of each, the most exact one. The options of its network override only
    /// the rules for all clients.
    pub(crate) fn of(
        &self,
        address: Ipv4Addr,
        known: Option<&Registered>,
        network: Option<&networks::Spec>,
    ) -> BTreeMap<u8, Vec<u8>> {
        // The API has validated the network's options.
        let of_network = network
            .and_then(|network| Rules::of_network(network).ok())
            .unwrap_or_default();
        let (general, specific) = self.0.split_at(
            self.0
                .partition_point(|(clients, ..)| matches!(clients, Clients::All)),
        );
        let all = general.iter().chain(&of_network.0).chain(specific);
        let own = all.filter(|(clients, ..)| clients.have(address, known));
        own.map(|(_, code, value)| (*code, value.clone())).collect()
    }

    pub(crate) fn of_network(network: &networks::Spec) -> Result<Rules, String> {
        let mut rules = Rules::default();
        for (option, json) in &network.options {
            rules.add("*", option, &serde_json::from_str(json).unwrap_or_default())?;
        }
        Ok(rules)
    }
}

fn find(option: &str) -> Result<(u8, Form), String> {
    let number = option.parse::<u8>().ok();
    let named = NAMED
        .iter()
        .find(|(name, code, _)| *name == option || Some(*code) == number);
    match (named, number) {
        (Some((_, code, form)), _) => Ok((*code, *form)),
        (None, Some(code)) if RESERVED.contains(&code) => Err(format!(
            "option {code} is managed by the DHCP server and cannot be set"
        )),
        (None, Some(code)) => Ok((code, Form::Any)),
        (None, None) => {
            let names = NAMED.map(|(name, ..)| name).join(", ");
            Err(format!(
                "unknown option `{option}`: use an option number or one of {names}"
            ))
        }
    }
}

/// The bytes of a value; the error says how it is written.
fn encode(form: Form, value: &Value) -> Result<Vec<u8>, String> {
    let address = |text: &str| Some(text.parse::<Ipv4Addr>().ok()?.octets().to_vec());
    let text = || value.as_str().filter(|text| !text.is_empty()).map(Vec::from);
    let (bytes, wanted) = match form {
        Form::Addresses => (each(value, address), "IP addresses, such as [\"10.0.0.1\"]"),
        Form::Text => (text(), "a non-empty string"),
        Form::Number(size) => (number(value, size), "an integer within the option's range"),
        Form::Domains => {
            let domain = |text: &str| Some(text.parse::<Name>().ok()?.wire());
            (each(value, domain), "domain names, such as [\"example.org\"]")
        }
        Form::Routes => (
            each(value, route),
            "routes, such as [\"10.1.0.0/16 via 10.0.0.1\"]",
        ),
        Form::Any => {
            let bytes = value.as_str().and_then(hexadecimal);
            let one = value
                .as_bool()
                .map(|yes| vec![u8::from(yes)])
                .or_else(|| number(value, 1));
            let any = each(value, address).or(bytes).or(one).or_else(text);
            (
                any,
                "IP addresses, a string, a one-byte integer, or hex bytes such as \"00:00:0e:10\"",
            )
        }
    };
    bytes.ok_or_else(|| wanted.to_owned())
}

/// The bytes of each text of a list, or of one text with commas.
pub(crate) fn each(value: &Value, bytes: impl Fn(&str) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let texts: Vec<&str> = match value {
        Value::Array(values) => values.iter().map(Value::as_str).collect::<Option<_>>()?,
        value => value.as_str()?.split(',').collect(),
    };
    let all: Vec<_> = texts
        .iter()
        .map(|text| bytes(text.trim()))
        .collect::<Option<_>>()?;
    Some(all.concat()).filter(|bytes| !bytes.is_empty())
}

fn number(value: &Value, size: usize) -> Option<Vec<u8>> {
    let number = value.as_i64()?;
    // Only the offset of time is signed.
    let least = if size == 4 { i32::MIN.into() } else { 0 };
    (least..1 << (8 * size))
        .contains(&number)
        .then(|| number.to_be_bytes()[8 - size..].to_vec())
}

/// `10.1.0.0/16 via 10.0.0.1` (RFC 3442).
fn route(text: &str) -> Option<Vec<u8>> {
    let (subnet, router) = text.split_once(" via ")?;
    let (subnet, router): (Ipv4Net, Ipv4Addr) = (subnet.trim().parse().ok()?, router.trim().parse().ok()?);
    let significant = &subnet.network().octets()[..usize::from(subnet.prefix_len()).div_ceil(8)];
    Some([&[subnet.prefix_len()], significant, &router.octets()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn encoded(option: &str, value: &Value) -> Result<Vec<u8>, String> {
        let mut rules = Rules::default();
        rules.add("*", option, value)?;
        Ok(rules.0.remove(0).2)
    }

    #[test]
    fn values_are_written_by_the_form_of_their_option() {
        for (option, value, bytes) in [
            (
                "ntp-servers",
                json!("10.0.0.1, 10.0.0.2"),
                &[10, 0, 0, 1, 10, 0, 0, 2][..],
            ),
            ("26", json!(9000), &[0x23, 0x28]),
            ("time-offset", json!(-1), &[255; 4]),
            ("domain-search", json!(["a.b", "c"]), b"\x01a\x01b\0\x01c\0"),
            (
                "121",
                json!(["10.1.0.0/16 via 10.0.0.1", "0.0.0.0/0 via 10.0.0.2"]),
                &[16, 10, 1, 10, 0, 0, 1, 0, 10, 0, 0, 2],
            ),
            ("224", json!("http://a/b"), b"http://a/b"),
            ("224", json!("01:ff"), &[1, 255]),
            ("150", json!(["10.0.0.9"]), &[10, 0, 0, 9]),
        ] {
            assert_eq!(encoded(option, &value).as_deref(), Ok(bytes), "{option}");
        }
        for (option, value, said) in [
            ("ntp-servers", json!("ntp.example.org"), "expected IP addresses"),
            (
                "interface-mtu",
                json!(70_000),
                "an integer within the option's range",
            ),
            ("224", json!(3600), "hex bytes such as"),
            ("53", json!(1), "managed by the DHCP server"),
            ("ntp", json!(1), "ntp-servers"),
        ] {
            assert!(encoded(option, &value).unwrap_err().contains(said), "{option}");
        }
    }
}

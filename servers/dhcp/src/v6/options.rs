//! The DHCPv6 options of networks.

use super::message::code;
use crate::options::each;
use onward_statemachine::dns::zones::Name;
use onward_statemachine::machines::networks;
use onward_statemachine::machines::registry::hexadecimal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

/// Options up to this code belong to the protocol itself.
const RESERVED_MAX: u16 = 14;
/// Replies must not be fragmented.
const BYTES_MAX: usize = 1024;

fn address(text: &str) -> Option<Vec<u8>> {
    Some(text.parse::<Ipv6Addr>().ok()?.octets().to_vec())
}

pub(super) fn domains(value: &Value) -> Option<Vec<u8>> {
    each(value, |text| Some(text.parse::<Name>().ok()?.wire()))
}

fn encode(name: &str, value: &Value) -> Result<(u16, Vec<u8>), String> {
    const ADDRESSES: &str = "IPv6 addresses, such as [\"2001:db8::53\"]";
    let text = || value.as_str().filter(|text| !text.is_empty()).map(Vec::from);
    let (code, bytes, expected) = match (name, name.parse()) {
        ("domain-name-servers", _) => (23, each(value, address), ADDRESSES),
        ("domain-search", _) => (
            code::DOMAIN_SEARCH,
            domains(value),
            "domain names, such as [\"example.org\"]",
        ),
        ("sntp-servers", _) => (31, each(value, address), ADDRESSES),
        // Each server is a suboption (RFC 5908).
        ("ntp-servers", _) => (
            56,
            each(value, |text| Some([vec![0, 1, 0, 16], address(text)?].concat())),
            ADDRESSES,
        ),
        ("bootfile-url", _) => (59, text(), "a URL"),
        (_, Ok(code)) if code > RESERVED_MAX => {
            let bytes = each(value, address)
                .or_else(|| hexadecimal(value.as_str()?))
                .or_else(text);
            (
                code,
                bytes,
                "IPv6 addresses, a string, or hex bytes such as \"00:00:0e:10\"",
            )
        }
        _ => {
            return Err(format!(
                "unknown DHCPv6 option `{name}`: use an option number above {RESERVED_MAX} or one of domain-name-servers, \
                 domain-search, ntp-servers, sntp-servers, bootfile-url"
            ));
        }
    };
    let bytes = bytes.ok_or_else(|| format!("invalid value {value} for `{name}`: expected {expected}"))?;
    Ok((code, bytes))
}

/// The options of an IPv6 network by their codes.
pub(crate) fn of_network(network: &networks::Spec) -> Result<BTreeMap<u16, Vec<u8>>, String> {
    let options = network
        .options
        .iter()
        .map(|(name, json)| encode(name, &serde_json::from_str(json).unwrap_or_default()));
    let options: BTreeMap<_, _> = options.collect::<Result<_, _>>()?;
    match options.values().map(Vec::len).sum() {
        ..=BYTES_MAX => Ok(options),
        bytes => Err(format!(
            "the DHCPv6 options are too large: {bytes} bytes (maximum {BYTES_MAX})"
        )),
    }
}

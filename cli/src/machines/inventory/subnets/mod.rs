//! The subnets that DHCP configurations declare, as networks.

pub(super) mod dnsmasq;
pub(super) mod isc;
pub(super) mod kea;

use super::Report;
use ipnet::IpNet;
use onward_api_client::wire::networks::Spec;
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

const BOOT_SKIPPED: &str =
    "boot settings are not imported; configure network boot with `onward boot template set`";
const LEASE_S: RangeInclusive<u32> = 60..=2_591_940;

/// A subnet in a file.
#[derive(Debug, Clone)]
pub(super) struct Subnet {
    pub(super) line: u64,
    pub(super) cidr: IpNet,
    pub(super) spec: Spec,
    /// What cannot be imported.
    skipped: Vec<String>,
}

impl Subnet {
    /// A subnet with a name such as `net-10-20-0-0-24`.
    pub(super) fn new(line: u64, cidr: IpNet) -> Self {
        let cidr = cidr.trunc();
        let spec = Spec::new(label(&format!("net-{cidr}")), cidr.to_string());
        Subnet {
            line,
            cidr,
            spec,
            skipped: Vec::new(),
        }
    }

    fn set_shared_network(&mut self, name: &str) {
        self.spec.shared_network = Some(label(name)).filter(|name| !name.is_empty());
    }

    fn set_lease(&mut self, seconds: u64) {
        let seconds = u32::try_from(seconds).unwrap_or(u32::MAX);
        self.spec.lease_s = Some(seconds.clamp(*LEASE_S.start(), *LEASE_S.end()));
    }

    /// Onward's pools serve every client, so a pool for only some clients must not become one.
    fn add_pool(&mut self, first: IpAddr, last: IpAddr, is_restricted: bool) {
        let range = format!("{}-{}", first.min(last), first.max(last));
        if is_restricted || first.is_ipv6() {
            let why = if first.is_ipv6() {
                "DHCPv6 serves only registered machines"
            } else {
                "it is restricted to some clients"
            };
            self.skipped.push(format!("pool {range} ({why})"));
            self.spec.reserved.push(range);
        } else {
            self.spec.pools.push(range);
        }
    }

    /// Sets an option by the name that ISC DHCP or Kea has for it.
    fn set_option(&mut self, name: &str, values: &[&str]) {
        let is_here = |text: &&str| {
            text.parse::<IpAddr>().is_ok_and(|address| {
                !address.is_unspecified() && address.is_ipv4() == self.cidr.addr().is_ipv4()
            })
        };
        let are_addresses = !values.is_empty() && values.iter().all(is_here);
        let is_ipv4 = self.cidr.addr().is_ipv4();
        let name = if ["dns-servers", "name-servers"].contains(&name) {
            "domain-name-servers"
        } else {
            name
        };
        let value = match (name, values) {
            // These follow from the subnet.
            ("subnet-mask" | "broadcast-address", _) => return,
            ("routers", [first, ..]) if are_addresses => {
                // A gateway that is inherited from an outer scope may belong to another subnet.
                self.spec.gateway = first.parse().ok().filter(|gateway| self.cidr.contains(gateway));
                return;
            }
            ("domain-name-servers" | "ntp-servers", _) if are_addresses => values.into(),
            ("log-servers" | "time-servers" | "netbios-name-servers" | "nis-servers", _)
                if are_addresses && is_ipv4 =>
            {
                values.into()
            }
            ("sntp-servers", _) if are_addresses && !is_ipv4 => values.into(),
            ("domain-search", [_, ..]) => values.into(),
            ("domain-name" | "nis-domain" | "root-path", [text]) if is_ipv4 => Value::from(*text),
            ("interface-mtu", [text])
                if let Ok(mtu) = text.parse::<u16>()
                    && is_ipv4 =>
            {
                mtu.into()
            }
            _ => {
                // The value from an outer scope is not the one that clients got.
                self.spec.options.remove(name);
                self.spec.gateway.take_if(|_| name == "routers");
                let shown = if values.is_empty() {
                    String::new()
                } else {
                    format!(" ({})", values.join(", "))
                };
                return self.skipped.push(format!("option `{name}`{shown}"));
            }
        };
        self.spec.options.insert(name.to_owned(), value);
    }

    /// Warns if the file contradicts the existing network for this subnet.
    pub(super) fn compare(&self, existing: &Spec, report: &mut Report) {
        let Spec {
            gateway,
            pools,
            lease_s,
            options,
            ..
        } = &self.spec;
        let fields = [
            ("gateway", gateway.is_some() && *gateway != existing.gateway),
            (
                "pools",
                !pools.is_empty() && BTreeSet::from_iter(pools) != BTreeSet::from_iter(&existing.pools),
            ),
            ("lease time", lease_s.is_some() && *lease_s != existing.lease_s),
            (
                "options",
                options
                    .iter()
                    .any(|(name, value)| existing.options.get(name) != Some(value)),
            ),
        ];
        let differing = Vec::from_iter(
            fields
                .into_iter()
                .filter(|(_, differs)| *differs)
                .map(|(field, _)| field),
        );
        if !differing.is_empty() {
            let (name, fields) = (&existing.name, differing.join(", "));
            report.warn(self.line, format!("network `{name}` differs from the file ({fields}) and is left unchanged; change it with `onward network set`"));
        }
    }

    /// Warns of what the network lacks.
    pub(super) fn warn(&self, report: &mut Report) {
        let Spec { name, gateway, .. } = &self.spec;
        if !self.skipped.is_empty() {
            report.warn(
                self.line,
                format!(
                    "not imported for subnet {}: {}",
                    self.cidr,
                    self.skipped.join(", ")
                ),
            );
        }
        if gateway.is_none() && self.cidr.addr().is_ipv4() {
            let remedy = format!("set it with `onward network set {name} --gateway ADDRESS`");
            report.warn(
                self.line,
                format!("the file has no gateway for subnet {}; {remedy}", self.cidr),
            );
        }
    }
}

/// A text as a DNS label.
fn label(text: &str) -> String {
    let words = text
        .split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let label = Vec::from_iter(words).join("-").to_ascii_lowercase();
    label[..label.len().min(63)].trim_end_matches('-').to_owned()
}

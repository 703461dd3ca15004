//! Gives machines interfaces with the addresses of their inventory, and finds the networks that these need.

use super::places::{self, PlaceBy};
use super::subnets::Subnet;
use super::{Defaults, Machine, Report, proposal};
use ipnet::IpNet;
use onward_api_client::spelling::mac_address;
use onward_api_client::wire::interfaces::{Interface, PLAN};
use onward_api_client::wire::networks::Spec;
use std::net::IpAddr;

/// The addresses that a file lists for one network card, or for a machine as a whole.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) name: Option<String>,
    pub(super) mac: Option<String>,
    /// Each with its prefix length, if the file has it.
    pub(super) addresses: Vec<(IpAddr, Option<u8>)>,
}

impl Link {
    /// Adds `ADDRESS` or `ADDRESS/LENGTH`. Returns whether the text is one.
    pub(super) fn add(&mut self, text: &str) -> bool {
        let (address, length) = text.split_once('/').unwrap_or((text, ""));
        let Ok(address) = address.trim_matches(['[', ']']).parse() else {
            return false;
        };
        if self.addresses.iter().all(|(other, _)| *other != address) {
            self.addresses.push((address, length.parse().ok()));
        }
        true
    }
}

/// The networks of the cluster, and the subnets that the import may add to them.
struct Networks {
    declared: Vec<IpNet>,
    candidates: Vec<Subnet>,
    /// Whether an address with a prefix length is enough to make a subnet.
    derives: bool,
}

fn overlap(one: IpNet, other: IpNet) -> bool {
    one.contains(&other) || other.contains(&one)
}

impl Networks {
    fn all(&self) -> impl Iterator<Item = IpNet> {
        self.declared
            .iter()
            .copied()
            .chain(self.candidates.iter().map(|subnet| subnet.cidr))
    }

    fn containing(&self, address: IpAddr) -> Option<IpNet> {
        self.all().find(|cidr| cidr.contains(&address))
    }

    /// Whether an address is in a network, which this may add.
    fn admit(&mut self, line: u64, (address, length): (IpAddr, Option<u8>)) -> bool {
        let own = length
            .filter(|_| self.derives)
            .and_then(|length| IpNet::new(address, length).ok());
        if let Some(cidr) = own.filter(|cidr| self.all().all(|other| !overlap(other, *cidr))) {
            self.candidates.push(Subnet::new(line, cidr));
        }
        self.containing(address).is_some()
    }
}

/// Sets the interfaces of the machines whose addresses are in networks, and returns the networks to create.
pub(super) fn settle(
    machines: &mut [Machine],
    subnets: Vec<Subnet>,
    defaults: &Defaults,
    report: &mut Report,
) -> Vec<Spec> {
    if matches!(defaults.place_by, PlaceBy::Address | PlaceBy::Rack) {
        for subnet in &subnets {
            subnet.skip("placing machines by address or rack creates no networks", report);
        }
        if defaults.place_by == PlaceBy::Address {
            warn_of_unplanned(machines, defaults, report);
        }
        return Vec::new();
    }
    // A table whose addresses follow its racks is better served by an address plan.
    let suits_plan = defaults.plan.is_none()
        && defaults.networks.is_empty()
        && subnets.is_empty()
        && proposal::keeping_places(machines).is_some();
    // A DHCP server cannot serve an address outside its subnets, so such an address is no reason to suggest a plan.
    let is_complete = defaults.plan.is_none() && !subnets.is_empty();
    let mut networks = Networks {
        declared: defaults
            .networks
            .iter()
            .filter_map(|network| network.cidr.parse().ok())
            .collect(),
        candidates: Vec::new(),
        derives: defaults.place_by == PlaceBy::Network || !suits_plan,
    };
    for subnet in subnets {
        let other = networks.all().find(|other| overlap(*other, subnet.cidr));
        match other {
            None => networks.candidates.push(subnet),
            Some(other) if other == subnet.cidr => {
                if let Some(existing) = defaults
                    .networks
                    .iter()
                    .find(|network| network.cidr.parse() == Ok(other))
                {
                    subnet.compare(existing, report);
                } else {
                    subnet.skip("it is declared twice", report);
                }
            }
            Some(other) => report.warn(
                subnet.line,
                format!("skipped subnet {}, which overlaps {other}", subnet.cidr),
            ),
        }
    }
    let mut ignored = Vec::new();
    for machine in machines.iter_mut() {
        if is_complete {
            machine.said.address = None;
        }
        ignored.extend(connect(machine, &mut networks, defaults));
        if is_complete && !machine.is_registered {
            machine.spec.interfaces.get_or_insert_default();
        }
    }
    if defaults.place_by == PlaceBy::Network {
        ignored
            .into_iter()
            .for_each(|(line, why)| report.refuse(line, why));
    } else {
        for (line, why) in ignored {
            report.warn(line, format!("ignoring an address: {why}"));
        }
    }
    let mut created = Vec::new();
    for subnet in networks.candidates {
        if is_needed(&subnet, machines, defaults) {
            subnet.warn(report);
            created.push(subnet.spec);
        } else {
            subnet.skip(
                "it overlaps the address plan; set `dhcp.pools` and `dhcp.options`",
                report,
            );
        }
    }
    created
}

/// Reports the addresses that a machine does not get from the slot of its first address.
fn warn_of_unplanned(machines: &[Machine], defaults: &Defaults, report: &mut Report) {
    let slot_of = |address| match address {
        IpAddr::V4(address) => places::place(defaults.plan.as_ref()?, address),
        IpAddr::V6(_) => None,
    };
    for machine in machines {
        let first = machine.said.address.map(|address| IpAddr::V4(address.ip));
        for &(address, _) in machine.links.iter().flat_map(|link| &link.addresses) {
            if Some(address) != first
                && slot_of(address).is_none_or(|slot| Some(slot) != first.and_then(slot_of))
            {
                let serial = &machine.spec.serial;
                report.warn(
                    machine.line,
                    format!(
                        "ignoring {address} of machine `{serial}`, which the address plan does not give it"
                    ),
                );
            }
        }
    }
}

/// Whether a machine with these interfaces gets addresses from the plan.
pub(super) fn uses_plan(interfaces: &[Interface]) -> bool {
    interfaces.is_empty()
        || interfaces
            .iter()
            .any(|it| it.addresses.iter().any(|text| text == PLAN))
}

/// A subnet of the address plan becomes a network only for the interfaces in it.
fn is_needed(subnet: &Subnet, machines: &[Machine], defaults: &Defaults) -> bool {
    let planned = defaults
        .plan
        .as_ref()
        .and_then(|plan| plan.machines.cidr.parse().ok());
    let interfaces = machines
        .iter()
        .flat_map(|machine| machine.spec.interfaces.iter().flatten());
    let mut addresses = interfaces
        .flat_map(|interface| &interface.addresses)
        .filter_map(|text| text.parse::<IpAddr>().ok());
    planned.is_none_or(|planned| !overlap(planned, subnet.cidr))
        || addresses.any(|address| subnet.cidr.contains(&address))
}

/// Returns the addresses that are in no network, apart from the one that is left to the address plan.
fn connect(machine: &mut Machine, networks: &mut Networks, defaults: &Defaults) -> Vec<(u64, String)> {
    let present = defaults.registered.get(&machine.spec.serial);
    let mut interfaces = present
        .map(|present| present.interfaces.clone())
        .unwrap_or_default();
    let was_planned = uses_plan(&interfaces);
    let plan = defaults
        .plan
        .as_ref()
        .filter(|_| was_planned && defaults.place_by == PlaceBy::Auto);
    let slot_of = |address| match address {
        IpAddr::V4(address) => places::place(plan?, address),
        IpAddr::V6(_) => None,
    };
    let first = machine.said.address.map(|address| IpAddr::V4(address.ip));
    let slot = first.and_then(slot_of);
    let (mut links, mut ignored, mut has_fixed, mut is_first_fixed) = (Vec::new(), Vec::new(), false, false);
    for link in &machine.links {
        let mut addresses = Vec::new();
        for &(address, length) in &link.addresses {
            if slot.is_some() && slot_of(address) == slot {
                addresses.push(PLAN.to_owned());
            } else if networks.admit(machine.line, (address, length)) {
                addresses.push(address.to_string());
                has_fixed = true;
                is_first_fixed |= Some(address) == first;
            } else if Some(address) == first && defaults.place_by == PlaceBy::Auto {
                addresses.push(PLAN.to_owned());
            } else {
                let serial = &machine.spec.serial;
                ignored.push((machine.line, format!("no network contains {address} of machine `{serial}`; declare its subnet with `onward network create NAME CIDR`")));
            }
        }
        links.push((link, addresses));
    }
    if !has_fixed {
        return ignored;
    }
    // A file with only IPv6 addresses does not take a machine off the address plan.
    if first.is_none()
        && interfaces.is_empty()
        && present.is_some_and(|present| !present.addresses.is_empty())
    {
        interfaces.push(Interface {
            name: free_name(&[]),
            mac: None,
            addresses: vec![PLAN.to_owned()],
        });
    }
    let mut claimed = Vec::new();
    for (link, addresses) in links.into_iter().filter(|(_, addresses)| !addresses.is_empty()) {
        merge(&mut interfaces, &mut claimed, link, addresses, networks);
    }
    // The cluster adds the MAC addresses of interfaces, and the import must report what it will do.
    for mac in interfaces.iter().filter_map(|interface| interface.mac.as_ref()) {
        if machine
            .spec
            .macs
            .iter()
            .all(|own| mac_address(own).as_ref() != Some(mac))
        {
            machine.spec.macs.push(mac.clone());
        }
    }
    machine.spec.interfaces = Some(interfaces);
    if is_first_fixed {
        machine.said.address = None;
    }
    ignored
}

fn free_name(interfaces: &[Interface]) -> String {
    let mut names = (0..).map(|number| format!("eth{number}"));
    names
        .find(|name| interfaces.iter().all(|interface| interface.name != *name))
        .unwrap_or_default()
}

/// Puts addresses on the interface that a link describes. They replace its earlier addresses in the same networks.
/// `claimed` lists the interfaces that earlier links of the same file have set.
fn merge(
    interfaces: &mut Vec<Interface>,
    claimed: &mut Vec<usize>,
    link: &Link,
    addresses: Vec<String>,
    networks: &Networks,
) {
    let network = |text: &String| text.parse().ok().and_then(|address| networks.containing(address));
    let is_replaced = |text: &String| addresses.iter().any(|new| network(new) == network(text));
    let mac = link.mac.as_deref().and_then(mac_address);
    let is_ipv6_only = link.addresses.iter().all(|(address, _)| address.is_ipv6());
    let find = |matches: &dyn Fn(usize, &Interface) -> bool| {
        interfaces.iter().enumerate().position(|(at, it)| matches(at, it))
    };
    let found = find(&|_, it| Some(&it.name) == link.name.as_ref())
        .or_else(|| find(&|_, it| link.name.is_none() && mac.is_some() && it.mac == mac))
        .or_else(|| find(&|at, it| !claimed.contains(&at) && it.addresses.iter().any(is_replaced)))
        .or_else(|| {
            find(&|_, it| is_ipv6_only && link.name.is_none() && (mac.is_none() || it.mac.is_none()))
        });
    let position = found.unwrap_or_else(|| {
        let name = link.name.clone().unwrap_or_else(|| free_name(interfaces));
        interfaces.push(Interface {
            name,
            ..Interface::default()
        });
        interfaces.len() - 1
    });
    let interface = &mut interfaces[position];
    let kept = |text: &String| claimed.contains(&position) || !is_replaced(text);
    let at = interface
        .addresses
        .iter()
        .position(|text| !kept(text))
        .unwrap_or(interface.addresses.len());
    interface
        .addresses
        .retain(|text| kept(text) && (text == PLAN || !addresses.contains(text)));
    let at = at.min(interface.addresses.len());
    interface.addresses.splice(at..at, addresses);
    interface.mac = mac.or(interface.mac.take());
    claimed.push(position);
}

use super::rules::check_spec;
use super::types::*;
use crate::core::{Fault, Order, Page, Range, View, Violation};
use ipnet::IpNet;
use std::net::IpAddr;

pub fn get(view: &dyn View, name: &str) -> Result<Option<Network>, Fault> {
    NETWORKS.get(view, &name.to_owned())
}

/// The networks after `after`, in order of name.
pub fn list(view: &dyn View, after: Option<&String>, limit: usize) -> Result<Page<Network, String>, Fault> {
    let page = NETWORKS.page(view, Range::all(), Order::Ascending, after, limit)?;
    Ok(page.map(|(_, network)| network, |name| name))
}

/// The network that an address is in.
pub fn containing(view: &dyn View, address: IpAddr) -> Result<Option<Spec>, Fault> {
    let name = match STARTS.get(view, &address)? {
        Some(name) => Some(name),
        None => STARTS
            .last(view, &Range::all().below(&address))?
            .map(|(_, name)| name),
    };
    let network = name.map(|name| NETWORKS.expect(view, &name)).transpose()?;
    Ok(network
        .map(|network| network.spec)
        .filter(|spec| spec.cidr.contains(&address)))
}

/// The first networks that share addresses with a subnet: any that contains its start, and up to `limit` inside it.
pub fn overlapping(view: &dyn View, cidr: IpNet, limit: usize) -> Result<Vec<Spec>, Fault> {
    let mut found = Vec::from_iter(containing(view, cidr.network())?);
    for (start, name) in STARTS.list(view, &Range::all().after(&cidr.network()), limit)? {
        if cidr.contains(&start) {
            found.push(NETWORKS.expect(view, &name)?.spec);
        }
    }
    Ok(found)
}

/// The network that an address is in, followed by the other networks of its shared network.
pub fn on_link(view: &dyn View, address: IpAddr) -> Result<Vec<Spec>, Fault> {
    let Some(first) = containing(view, address)? else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    if first.shared_network.is_some() {
        found = list(view, None, usize::MAX)?.items;
        found.retain(|it| it.spec.shared_network == first.shared_network && it.spec.name != first.name);
    }
    Ok([first]
        .into_iter()
        .chain(found.into_iter().map(|network| network.spec))
        .collect())
}

/// Networks are valid, disjoint and indexed.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut networks = list(view, None, usize::MAX)?.items;
    networks.sort_by_key(|network| network.spec.cidr.network());
    let mut broken = |what: String| violations.push(Violation::new("networks", what));
    for network in &networks {
        if let Err(reason) = check_spec(&network.spec) {
            broken(format!("network `{}` is invalid: {reason}", network.spec.name));
        }
    }
    for pair in networks.windows(2) {
        if pair[0].spec.cidr.contains(&pair[1].spec.cidr.network()) {
            broken(format!(
                "network `{}` overlaps another network",
                pair[0].spec.name
            ));
        }
    }
    let starts = networks
        .into_iter()
        .map(|it| (it.spec.cidr.network(), it.spec.name));
    if !starts.eq(STARTS.list(view, &Range::all(), usize::MAX)?) {
        broken("the index of networks by address does not match the networks".to_owned());
    }
    Ok(())
}

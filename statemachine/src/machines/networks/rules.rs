//! The rules of a network's declaration that do not depend on the state.

use super::types::*;
use crate::core::check_label;
use crate::machines::leases::DURATION_MS_MAX;
use std::net::IpAddr;

/// The first rule that a declaration breaks.
pub(super) fn check_spec(spec: &Spec) -> Result<(), String> {
    check_label("name", &spec.name).map_err(|error| error.to_string())?;
    if spec.name == PLAN {
        return Err(format!("the name `{PLAN}` is reserved for the address plan"));
    }
    if let Some(name) = &spec.shared_network {
        check_label("shared_network", name).map_err(|error| error.to_string())?;
    }
    check_subnet(spec)?;
    check_ranges(spec)?;
    if spec.vlan.is_some_and(|vlan| !(1..=4094).contains(&vlan)) {
        return Err("`vlan` must be between 1 and 4094".to_owned());
    }
    let longest = DURATION_MS_MAX / 1000 - 60;
    if spec
        .lease_s
        .is_some_and(|seconds| !(60..=longest).contains(&seconds.into()))
    {
        return Err(format!("`lease_s` must be between 60 and {longest}"));
    }
    let bytes: usize = spec
        .options
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if bytes > OPTIONS_BYTES_MAX {
        return Err(format!(
            "the options are too large: {bytes} bytes (maximum {OPTIONS_BYTES_MAX})"
        ));
    }
    Ok(())
}

fn check_subnet(&Spec { cidr, gateway, .. }: &Spec) -> Result<(), String> {
    if cidr != cidr.trunc() {
        return Err(format!("{cidr} has host bits set; use {}", cidr.trunc()));
    }
    if cidr.prefix_len() < 8 || cidr.network().is_multicast() || cidr.network().is_unspecified() {
        return Err(format!(
            "{cidr} is not a unicast subnet with a prefix length of at least 8"
        ));
    }
    let is_reachable = |gateway: &IpAddr| {
        let is_link_local = matches!(gateway, IpAddr::V6(gateway) if gateway.is_unicast_link_local());
        cidr.contains(gateway) || (is_link_local && cidr.network().is_ipv6())
    };
    match gateway {
        Some(gateway) if !is_reachable(&gateway) => Err(format!("gateway {gateway} is outside {cidr}")),
        _ => Ok(()),
    }
}

fn check_ranges(
    Spec {
        cidr,
        pools,
        reserved,
        ..
    }: &Spec,
) -> Result<(), String> {
    if pools.len().max(reserved.len()) > RANGES_MAX {
        return Err(format!(
            "too many pools or reserved ranges (maximum {RANGES_MAX} of each)"
        ));
    }
    for range in pools.iter().chain(reserved) {
        if !cidr.contains(&range.first) || !cidr.contains(&range.last) {
            return Err(format!("range {range} is outside {cidr}"));
        }
        if range.first > range.last {
            return Err(format!("range {range} ends before it starts"));
        }
    }
    for (position, pool) in pools.iter().enumerate() {
        if pool.first.is_ipv6() {
            return Err("IPv6 networks cannot have pools, because DHCPv6 serves only registered machines; use SLAAC for \
                        other clients"
                .to_owned());
        }
        if pool.size() > POOL_ADDRESSES_MAX {
            return Err(format!(
                "pool {pool} is too large (maximum {POOL_ADDRESSES_MAX} addresses)"
            ));
        }
        let mut others = pools[..position].iter().chain(reserved);
        if let Some(other) = others.find(|other| other.first <= pool.last && pool.first <= other.last) {
            return Err(format!("pool {pool} overlaps {other}"));
        }
    }
    Ok(())
}

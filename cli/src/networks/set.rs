//! `onward network set`: changes the given fields, and keeps the others.

use crate::shell::{Failure, Kind, Result, Session, check_name, duration, pair};
use clap::Args;
use onward_api_client::wire::networks::Spec;
use serde_json::Value;
use std::net::IpAddr;
use std::time::Duration;

/// Arguments of `network set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the network
    name: String,
    /// The subnet, such as 10.20.0.0/24 or 2001:db8:20::/64; required for a new network
    #[arg(value_name = "CIDR")]
    cidr: Option<String>,
    /// The default gateway
    #[arg(long, value_name = "ADDRESS")]
    gateway: Option<IpAddr>,
    /// The VLAN ID
    #[arg(long, value_name = "ID")]
    vlan: Option<u16>,
    /// A name that all networks on the same link share
    #[arg(long, value_name = "NAME")]
    shared_network: Option<String>,
    /// A range that DHCP leases to unregistered clients; may be repeated. Replaces all current pools
    #[arg(long, value_name = "FIRST-LAST", value_delimiter = ',')]
    pool: Vec<String>,
    /// An address or range that is never chosen as the next free address; may be repeated. Replaces all current ones
    #[arg(long, value_name = "FIRST-LAST", value_delimiter = ',')]
    reserved: Vec<String>,
    /// The DHCP lease time, such as 12h [default: the setting dhcp.lease_s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    lease: Option<Duration>,
    /// Set a DHCP option; may be repeated. Separate several values with commas; an empty value removes the option
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    option: Vec<(String, String)>,
    /// Remove a field; may be repeated
    #[arg(long, value_name = "FIELD", value_parser = ["gateway", "vlan", "shared_network", "pools", "reserved", "lease_s", "options"])]
    unset: Vec<String>,
}

pub(super) async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    check_name(session, Kind::Network, &arguments.name).await?;
    let name = arguments.name.clone();
    let (spec, modified) = match session.client.network_get(&name).await {
        Ok(found) => (found.value.spec, found.value.modified),
        Err(error) if error.is_not_found() && arguments.cidr.is_some() => {
            (Spec::new(name.clone(), String::new()), 0)
        }
        Err(error) if error.is_not_found() => {
            return Err(Failure::usage(format!(
                "network `{name}` does not exist; to create it, run `onward network set {name} CIDR`"
            )));
        }
        Err(error) => return Err(error.into()),
    };
    let done = session
        .client
        .network_set(&changed(spec, arguments), Some(modified))
        .await?;
    let verb = if modified == 0 { "created" } else { "set" };
    session.output.done(&done, |done| {
        format!("network {name} {verb} at revision {}", done.revision)
    })
}

fn changed(mut spec: Spec, set: Set) -> Spec {
    for field in &set.unset {
        match field.as_str() {
            "gateway" => spec.gateway = None,
            "vlan" => spec.vlan = None,
            "shared_network" => spec.shared_network = None,
            "pools" => spec.pools.clear(),
            "reserved" => spec.reserved.clear(),
            "lease_s" => spec.lease_s = None,
            _ => spec.options.clear(),
        }
    }
    spec.cidr = set.cidr.unwrap_or(spec.cidr);
    spec.gateway = set.gateway.or(spec.gateway);
    spec.vlan = set.vlan.or(spec.vlan);
    spec.shared_network = set.shared_network.or(spec.shared_network);
    spec.lease_s = set
        .lease
        .map(|lease| u32::try_from(lease.as_secs()).unwrap_or(u32::MAX))
        .or(spec.lease_s);
    for (ranges, given) in [(&mut spec.pools, set.pool), (&mut spec.reserved, set.reserved)] {
        if !given.is_empty() {
            *ranges = given;
        }
    }
    for (name, text) in set.option {
        if text.is_empty() {
            spec.options.remove(&name);
        } else {
            spec.options
                .insert(name, text.parse::<i64>().map_or(Value::from(text), Value::from));
        }
    }
    spec
}

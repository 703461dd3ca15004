use super::types::*;
use crate::core::{Context, Fault, Millis, Txn};
use crate::log::system;
use crate::machines::registry::MacAddress;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Events of DHCP leases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A client leased the address, or extended its DHCP lease.
    Taken {
        address: IpAddr,
        client: MacAddress,
        host: Option<String>,
        until: Millis,
    },
    /// The client released the address.
    Released { address: IpAddr },
    /// A host uses the address without a DHCP lease; it is withheld until `until`.
    Declined { address: IpAddr, until: Millis },
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    let (Event::Taken { address, .. } | Event::Released { address } | Event::Declined { address, .. }) =
        event;
    let address = *address;
    let before = LEASES.get(txn, &address)?;
    if let Some(client) = before.as_ref().and_then(|lease| lease.client) {
        CLIENTS.delete(txn, &(client, address));
    }
    if let Some(name) = before.as_ref().and_then(Lease::name)
        && HOSTS.contains(txn, &(name.clone(), address))?
    {
        HOSTS.delete(txn, &(name, address));
    }
    let after = match event {
        Event::Taken {
            client, host, until, ..
        } => {
            CLIENTS.put(txn, &(*client, address), &());
            let held = before.as_ref().filter(|lease| lease.client == Some(*client));
            Some(Lease {
                client: Some(*client),
                host: host.clone(),
                until: *until,
                since: held.map_or(ctx.now, |lease| lease.since),
                modified: ctx.revision,
            })
        }
        Event::Declined { until, .. } => Some(Lease {
            client: None,
            host: None,
            until: *until,
            since: ctx.now,
            modified: ctx.revision,
        }),
        Event::Released { .. } => None,
    };
    if let Some(name) = after.as_ref().and_then(Lease::name)
        && system::gate(txn)?.feature_level >= HOSTS_FEATURE_LEVEL
    {
        HOSTS.put(txn, &(name, address), &());
    }
    let count = COUNT.get(txn, &())?.unwrap_or(0);
    match (&before, &after) {
        (None, Some(_)) => COUNT.put(txn, &(), &(count + 1)),
        (Some(_), None) => COUNT.put(txn, &(), &count.saturating_sub(1)),
        _ => {}
    }
    match after {
        Some(lease) => LEASES.put(txn, &address, &lease),
        None => LEASES.delete(txn, &address),
    }
    Ok(())
}

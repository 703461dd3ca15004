use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View};
use crate::machines::registry::MacAddress;
use std::net::IpAddr;
use std::ops::{ControlFlow, RangeInclusive};

/// The lease of an address, also one that has run out.
pub fn get(view: &dyn View, address: IpAddr) -> Result<Option<Lease>, Fault> {
    LEASES.get(view, &address)
}

/// The addresses that a client has, or had last.
pub fn held_by(view: &dyn View, client: MacAddress) -> Result<Vec<IpAddr>, Fault> {
    let rows = CLIENTS.list(view, &Range::within(&client), usize::MAX)?;
    Ok(rows.into_iter().map(|((_, address), ())| address).collect())
}

/// The address of the client that calls itself `name` at `now`; of several, that with the oldest lease.
pub fn address_of(view: &dyn View, name: &str, now: Millis) -> Result<Option<IpAddr>, Fault> {
    let mut holders = Vec::new();
    for ((_, address), ()) in HOSTS.list(view, &Range::within(&name.to_owned()), usize::MAX)? {
        let lease = LEASES.expect(view, &address)?;
        holders.extend((lease.until > now).then_some((lease.since, address)));
    }
    Ok(holders.into_iter().min().map(|(_, address)| address))
}

/// The leases after `after`, at most `limit`.
pub fn list(
    view: &dyn View,
    after: Option<IpAddr>,
    limit: usize,
) -> Result<Page<(IpAddr, Lease), IpAddr>, Fault> {
    LEASES.page(view, Range::all(), Order::Ascending, after.as_ref(), limit)
}

/// The addresses of a range whose leases have not run out at `now`.
pub fn held_within(
    view: &dyn View,
    range: &RangeInclusive<IpAddr>,
    now: Millis,
) -> Result<Vec<IpAddr>, Fault> {
    let mut held = Vec::new();
    LEASES.scan(
        view,
        &Range::all().at_least(range.start()),
        Order::Ascending,
        |address, lease| {
            if !range.contains(&address) {
                return Ok(ControlFlow::Break(()));
            }
            held.extend((lease.until > now).then_some(address));
            Ok(ControlFlow::Continue(()))
        },
    )?;
    Ok(held)
}

pub(super) fn count(view: &dyn View) -> Result<u64, Fault> {
    Ok(COUNT.get(view, &())?.unwrap_or(0))
}

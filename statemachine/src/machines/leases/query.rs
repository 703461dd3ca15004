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

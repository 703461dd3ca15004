use super::aliases::{self, Alias};
use super::selector::Selector;
use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};
use std::net::IpAddr;
use std::ops::ControlFlow;

/// The most machines that one page looks at, however few of them match.
const SCAN_MACHINES_MAX: usize = 10_000;

/// The machine with this serial.
pub fn get(view: &dyn View, serial: &Serial) -> Result<Option<Machine>, Fault> {
    MACHINES.get(view, &serial.0)
}

/// The machine that `serial` means however it is spelled: the one of exactly this serial, without its padding, or else the
/// only one whose serial is [folded](Serial::folded) alike.
pub fn by_serial(view: &dyn View, serial: &Serial) -> Result<Option<Machine>, Fault> {
    if let Some(machine) = get(view, &Serial::unpadded(&serial.0))? {
        return Ok(Some(machine));
    }
    match alike(view, serial)?.as_slice() {
        [one] => follow(view, Some(one.clone())),
        _ => Ok(None),
    }
}

/// The serials that are folded as `serial` is; of more than two, the first two.
pub(super) fn alike(view: &dyn View, serial: &Serial) -> Result<Vec<Serial>, Fault> {
    let names = NAMES.list(view, &Range::within(&serial.folded()), 2)?;
    Ok(names
        .into_iter()
        .map(|((_, serial), ())| Serial(serial))
        .collect())
}

/// The machine whose host name this is, or whose serial in lower case; of several, the first in order of serial.
pub fn by_name(view: &dyn View, name: &str) -> Result<Option<Machine>, Fault> {
    match NAMES.list(view, &Range::within(&name.to_owned()), 1)?.pop() {
        Some(((_, serial), ())) => follow(view, Some(Serial(serial))),
        None => by_alias(view, Alias::Name, name),
    }
}

/// The machine with this serial, or else with this host name, in any letter case.
pub fn by_serial_or_name(view: &dyn View, word: &Serial) -> Result<Option<Machine>, Fault> {
    match by_serial(view, word)? {
        Some(machine) => Ok(Some(machine)),
        None => by_alias(view, Alias::Name, &word.folded()),
    }
}

/// The machine that has this alias, in its [stored spelling](Alias::spelled).
pub fn by_alias(view: &dyn View, alias: Alias, text: &str) -> Result<Option<Machine>, Fault> {
    follow(view, aliases::owner(view, alias, text)?)
}

/// The machine that has this hardware address.
pub fn by_mac(view: &dyn View, mac: MacAddress) -> Result<Option<Machine>, Fault> {
    follow(view, MACS.get(view, &mac)?)
}

/// The machine whose own or whose BMC's address this is.
pub fn by_address(view: &dyn View, address: IpAddr) -> Result<Option<Machine>, Fault> {
    follow(view, ADDRESSES.get(view, &address)?)
}

fn follow(view: &dyn View, serial: Option<Serial>) -> Result<Option<Machine>, Fault> {
    serial.map(|serial| MACHINES.expect(view, &serial.0)).transpose()
}

/// The machines that `selector` chooses, after `after`, at most `limit`. A page may be short, even empty, and not be the
/// last.
pub fn list(
    view: &dyn View,
    selector: &Selector,
    after: Option<&Serial>,
    limit: usize,
) -> Result<Page<Machine, Serial>, Fault> {
    let mut page = Page {
        items: Vec::new(),
        next: None,
    };
    if let Some(serial) = selector.serial() {
        if limit > 0 && after.is_none_or(|after| *after < serial) {
            let machine = get(view, &serial)?.filter(|machine| selector.matches(machine));
            page.items.extend(machine);
        }
        return Ok(page);
    }
    let mut range = Range::all();
    if let Some(after) = after {
        range = range.after(&after.0);
    }
    let mut seen = 0;
    let mut last = after.cloned();
    MACHINES.scan(view, &range, Order::Ascending, |_, machine| {
        if page.items.len() == limit || seen == SCAN_MACHINES_MAX {
            page.next = last.take();
            return Ok(ControlFlow::Break(()));
        }
        seen += 1;
        last = Some(machine.serial.clone());
        if selector.matches(&machine) {
            page.items.push(machine);
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(page)
}

/// Whether there is any machine.
pub(crate) fn exists_any(view: &dyn View) -> Result<bool, Fault> {
    Ok(!MACHINES.list(view, &Range::all(), 1)?.is_empty())
}

/// The indices in use in `rack`.
pub(super) fn indices(view: &dyn View, rack: u32) -> Result<Vec<(u32, Serial)>, Fault> {
    let mut indices = Vec::new();
    let range = Range::within(&rack);
    SLOTS.scan(view, &range, Order::Ascending, |(_, index), serial| {
        indices.push((index, serial));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(indices)
}

/// The machine that has this hardware address, by serial.
pub(super) fn mac_owner(view: &dyn View, mac: MacAddress) -> Result<Option<Serial>, Fault> {
    MACS.get(view, &mac)
}

pub(super) fn address_owner(view: &dyn View, address: IpAddr) -> Result<Option<Serial>, Fault> {
    ADDRESSES.get(view, &address)
}

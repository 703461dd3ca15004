//! Invariants of machines.

use super::aliases::{ALIASES, OWNERS};
use super::connect;
use super::interfaces::{INTERFACES, Interface, uses_plan};
use super::locks::LOCKS;
use super::notes::{NOTES, check_notes};
use super::rules::check_spec;
use super::types::*;
use crate::core::{Fault, Order, Range, Stop, View, Violation};
use crate::machines::ipam;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Machines have valid declarations, have the addresses of their slot, and are indexed exactly once.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("registry", what));
    let plan = ipam::plan(view)?.map(|stored| stored.plan);
    let mut names = BTreeSet::new();
    let mut slots = BTreeMap::new();
    let mut macs = BTreeMap::new();
    let mut addresses = BTreeMap::new();
    MACHINES.scan(view, &Range::all(), Order::Ascending, |key, machine| {
        let serial = &machine.serial;
        if serial.0 != key || machine.created > machine.modified {
            broken(format!("machine `{key}` has inconsistent fields: {machine:?}"));
        }
        match check_spec(&machine.spec()) {
            Ok(()) => {}
            Err(Stop::Refuse(refusal)) => broken(refusal.to_string()),
            Err(Stop::Fault(fault)) => return Err(fault),
        }
        let status = &machine.status;
        if status
            .from
            .is_some_and(|from| !from.successors().contains(&status.state))
        {
            broken(format!(
                "machine `{serial}` made an invalid state transition: {status:?}"
            ));
        }
        let interfaces = super::interfaces(view, serial)?;
        let fixed = Vec::from_iter(interfaces.iter().flat_map(Interface::fixed));
        for address in &fixed {
            if let Some(reason) = connect::objection(view, *address)? {
                broken(format!("machine `{serial}`: {reason}"));
            }
        }
        let planned = plan
            .as_ref()
            .filter(|_| uses_plan(&interfaces))
            .map(|plan| plan.addresses(machine.rack, machine.index));
        if planned.unwrap_or(Some(Vec::new())).as_ref() != Some(&machine.addresses) {
            broken(format!(
                "the addresses of machine `{serial}` do not match the address plan"
            ));
        }
        names.insert(name_key(serial));
        let slot = (machine.rack, machine.index);
        let twice = slots.insert(slot, serial.clone()).is_some()
            | machine
                .macs
                .iter()
                .any(|mac| macs.insert(*mac, serial.clone()).is_some())
            | machine
                .all_addresses()
                .chain(fixed)
                .any(|address| addresses.insert(address, serial.clone()).is_some());
        if twice {
            broken(format!(
                "machine `{serial}` shares a rack slot or an address with another machine"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let listed = NAMES.list(view, &Range::all(), usize::MAX)?;
    let same_names = listed.into_iter().map(|(name, ())| name).eq(names);
    let same = SLOTS.list(view, &Range::all(), usize::MAX)?.into_iter().eq(slots)
        && MACS.list(view, &Range::all(), usize::MAX)?.into_iter().eq(macs)
        && ADDRESSES
            .list(view, &Range::all(), usize::MAX)?
            .into_iter()
            .eq(addresses);
    NOTES.scan(view, &Range::all(), Order::Ascending, |serial, notes| {
        if notes.is_empty() || check_notes(&notes).is_err() || !MACHINES.contains(view, &serial)? {
            broken(format!(
                "the stored notes for machine `{serial}` are invalid, or the machine does not exist"
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let connected = INTERFACES
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .map(|(serial, _)| serial);
    let locked = LOCKS
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .map(|(serial, _)| serial);
    for serial in connected.chain(locked) {
        if !MACHINES.contains(view, &serial)? {
            broken(format!(
                "machine `{serial}` has interfaces or a lock, but does not exist"
            ));
        }
    }
    let mut owners = Vec::new();
    for (serial, aliases) in ALIASES.list(view, &Range::all(), usize::MAX)? {
        let is_sound = aliases.iter().all(|(alias, text)| alias.check(text).is_ok());
        if aliases.is_empty() || !is_sound || !MACHINES.contains(view, &serial)? {
            broken(format!(
                "the stored aliases for machine `{serial}` are invalid, or the machine does not exist"
            ));
        }
        let owned = |(alias, text)| ((alias as u8, text), Serial::new(&serial));
        owners.extend(aliases.into_iter().map(owned));
    }
    owners.sort();
    if !same || !same_names || OWNERS.list(view, &Range::all(), usize::MAX)? != owners {
        broken(
            "stored machine data is inconsistent: the tables for finding machines by name, alias, rack \
             slot, MAC address or IP address do not match the registered machines"
                .to_owned(),
        );
    }
    Ok(())
}

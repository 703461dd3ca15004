//! The effect of a new address plan on existing machines: those with addresses keep them, and the others are given
//! theirs.

use super::interfaces::{Interface, interfaces, uses_plan};
use super::refusal::Refusal;
use super::types::*;
use crate::core::{Context, Fault, Range, Stop, Txn, View};
use crate::log::system;
use crate::machines::ipam::{self, AddressPlan, Slots};
use crate::services::addresses as service_addresses;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

/// Checks that `plan` suits the existing machines.
pub(crate) fn check_plan(view: &dyn View, plan: &AddressPlan) -> Result<(), Stop<ipam::Refusal>> {
    follow(view, plan).map(drop)
}

/// The machines that `plan` would give another index, before and after; none where it would be refused.
pub fn moves(view: &dyn View, plan: &AddressPlan) -> Result<Vec<(Machine, Machine)>, Fault> {
    if plan.check().is_err() {
        return Ok(Vec::new());
    }
    let mut changed = match follow(view, plan) {
        Ok(changed) => changed,
        Err(Stop::Fault(fault)) => return Err(fault),
        Err(Stop::Refuse(_)) => Vec::new(),
    };
    changed.retain(|(before, after)| before.index != after.index);
    Ok(changed)
}

/// Gives the machines their addresses under `plan`, which `decide` has checked. Without machines, as always before
/// feature level 4, nothing is done.
pub(crate) fn readdress(txn: &mut Txn<'_>, ctx: &Context, plan: &AddressPlan) -> Result<(), Fault> {
    let changed = match follow(txn, plan) {
        Ok(changed) => changed,
        Err(Stop::Fault(fault)) => return Err(fault),
        Err(Stop::Refuse(refusal)) => return Err(Fault::invariant(refusal.to_string())),
    };
    for (before, _) in &changed {
        super::event::remove(txn, before)?;
    }
    for (_, mut after) in changed {
        after.modified = ctx.revision;
        super::event::insert(txn, &after);
    }
    Ok(())
}

/// The machines that change, before and after.
///
/// A machine that was registered without a plan keeps its index where the plan has it for its role, and is otherwise
/// given the lowest that is free, as when it is registered.
fn follow(view: &dyn View, plan: &AddressPlan) -> Result<Vec<(Machine, Machine)>, Stop<ipam::Refusal>> {
    let machines = MACHINES.list(view, &Range::all(), usize::MAX)?;
    let machines: Vec<Machine> = machines.into_iter().map(|(_, machine)| machine).collect();
    let slots = plan.slots();
    let boots = machines.iter().filter(|machine| machine.role == ROLE_BOOT);
    let with_boot: BTreeSet<u32> = boots.map(|machine| machine.rack).collect();
    let first_is_free = system::gate(view)?.feature_level >= ARRANGE_FEATURE_LEVEL;
    let mut connections = BTreeMap::new();
    for machine in &machines {
        connections.insert(machine.serial.clone(), interfaces(view, &machine.serial)?);
    }
    let is_planned = |machine: &Machine| uses_plan(&connections[&machine.serial]);
    let suits = |machine: &Machine| {
        !is_planned(machine)
            || indices(machine, slots).contains(&machine.index)
            || first_is_free && machine.index == slots.boot && !with_boot.contains(&machine.rack)
    };
    let mut racks: BTreeMap<u32, BTreeMap<u32, Serial>> = BTreeMap::new();
    for machine in machines.iter().filter(|machine| suits(machine)) {
        let rack = racks.entry(machine.rack).or_default();
        rack.insert(machine.index, machine.serial.clone());
    }
    let mut addresses = BTreeMap::new();
    let mut changed = Vec::new();
    for before in machines {
        let mut after = before.clone();
        if !suits(&before) {
            after.index = place(&before, slots, racks.entry(before.rack).or_default())?;
        }
        if is_planned(&before) {
            address(&before, &mut after, plan)?;
        }
        address_bmc(&mut after, plan)?;
        let fixed = connections[&before.serial].iter().flat_map(Interface::fixed);
        for address in after.all_addresses().chain(fixed) {
            if service_addresses::get(view, address)?.is_some() {
                let serial = after.serial.clone();
                return unsuited(Refusal::ServiceAddress { serial, address });
            }
            if let Some(owner) = addresses.insert(address, after.serial.clone()) {
                let serial = after.serial.clone();
                return unsuited(Refusal::AddressTaken {
                    serial,
                    address,
                    owner,
                });
            }
        }
        if after != before {
            changed.push((before, after));
        }
    }
    Ok(changed)
}

fn unsuited<T>(refusal: Refusal) -> Result<T, Stop<ipam::Refusal>> {
    Err(Stop::Refuse(ipam::Refusal::Unsuited(Box::new(refusal))))
}

/// The indices that a machine of its role is given.
fn indices(machine: &Machine, Slots { boot, last }: Slots) -> RangeInclusive<u32> {
    match machine.role.as_str() {
        ROLE_BOOT => boot..=boot,
        _ => boot + 1..=last,
    }
}

/// Finds an index in the rack, apart from those in `taken`. A machine that has addresses keeps its index, since they
/// follow from it.
fn place(
    machine: &Machine,
    slots: Slots,
    taken: &mut BTreeMap<u32, Serial>,
) -> Result<u32, Stop<ipam::Refusal>> {
    let (serial, rack) = (machine.serial.clone(), machine.rack);
    let indices = indices(machine, slots);
    if !machine.addresses.is_empty() {
        return unsuited(Refusal::SlotOutside {
            serial,
            role: machine.role.clone(),
            index: machine.index,
            first: *indices.start(),
            last: *indices.end(),
        });
    }
    let Some(index) = indices.clone().find(|index| !taken.contains_key(index)) else {
        let capacity = slots.last - slots.boot;
        return unsuited(Refusal::RackFull {
            serial,
            rack,
            capacity,
        });
    };
    taken.insert(index, serial);
    Ok(index)
}

/// Gives `after` the addresses of its index; those that `before` has must be the same.
fn address(before: &Machine, after: &mut Machine, plan: &AddressPlan) -> Result<(), Stop<ipam::Refusal>> {
    let planned = plan.addresses(after.rack, after.index);
    match (before.addresses.first(), planned) {
        (None, Some(planned)) => after.addresses = planned,
        (Some(_), Some(planned)) if planned == before.addresses => {}
        (Some(own), _) => return renumbered(&before.serial, own.ip.into()),
        (None, None) => {
            let (serial, rack, last) = (before.serial.clone(), before.rack, plan.racks() - 1);
            return unsuited(Refusal::RackOutsidePlan { serial, rack, last });
        }
    }
    Ok(())
}

fn renumbered(serial: &Serial, address: IpAddr) -> Result<(), Stop<ipam::Refusal>> {
    let serial = serial.clone();
    Err(Stop::Refuse(ipam::Refusal::Renumbers { serial, address }))
}

/// Gives a BMC without an address the address of its slot.
fn address_bmc(after: &mut Machine, plan: &AddressPlan) -> Result<(), Stop<ipam::Refusal>> {
    let Some(bmc) = &mut after.bmc else { return Ok(()) };
    let planned = plan.bmc_address(after.rack, after.index);
    let planned = planned.map(|address| IpAddr::from(address.ip));
    match bmc.address {
        Some(own) if bmc.planned && planned != Some(own) => return renumbered(&after.serial, own),
        Some(_) => {}
        None => (bmc.address, bmc.planned) = (planned, planned.is_some()),
    }
    Ok(())
}

//! Puts machines where they keep the addresses that their inventory gives them.

use super::{Defaults, Machine, Report, proposal};
use clap::ValueEnum;
use onward_api_client::wire::ipam::AddressPlan;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// What decides the place of a machine that has both an address and a rack.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PlaceBy {
    /// Keep the address: with the address plan if it fits there, and otherwise on an interface in a network
    #[default]
    Auto,
    /// Keep the address on an interface in a network, and keep the rack
    Network,
    /// Keep the address, and derive the rack and index from it with the address plan
    Address,
    /// Keep the rack, and assign an address from the address plan
    Rack,
}

impl PlaceBy {
    /// Whether an address can decide a machine's rack and index.
    pub(super) fn uses_plan(self) -> bool {
        matches!(self, PlaceBy::Auto | PlaceBy::Address)
    }
}

/// What a file says of where a machine is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Whereabouts {
    pub(super) rack: Option<u32>,
    /// The unit of the rack.
    pub(super) position: Option<u32>,
    pub(super) address: Option<Address>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) ip: Ipv4Addr,
    /// The prefix length of its subnet.
    pub(super) mask_bits: Option<u8>,
}

impl Address {
    /// `10.0.0.7` or `10.0.0.7/24`.
    pub(super) fn parse(text: &str) -> Option<Address> {
        let (ip, bits) = text.split_once('/').unwrap_or((text, ""));
        Some(Address {
            ip: ip.parse().ok()?,
            mask_bits: bits.parse().ok(),
        })
    }
}

/// The rack and index at which a plan gives a machine this address, as its first or a further one.
pub(super) fn place(plan: &AddressPlan, address: Ipv4Addr) -> Option<(u32, u32)> {
    let Address { ip, mask_bits } = Address::parse(&plan.machines.cidr)?;
    let size = 1u64 << 32u8.checked_sub(mask_bits?)?;
    let far = address
        .to_bits()
        .checked_sub(ip.to_bits())
        .filter(|far| u64::from(*far) < size)?;
    let far = far.checked_sub(plan.machines.offset)?;
    let block = 1u32.checked_shl(plan.machines.range_bits.into())?;
    let (rack, index) = (far / block / plan.addresses_per_machine.max(1), far % block);
    has_index(plan, index).then_some((rack, index))
}

fn has_index(plan: &AddressPlan, index: u32) -> bool {
    index
        .checked_sub(plan.index_offset)
        .is_some_and(|nth| nth <= plan.machines_per_rack_max)
}

/// Gives each machine its rack, and its index where the file says something of it.
pub(super) fn settle(machines: &mut [Machine], defaults: &Defaults, report: &mut Report) {
    let has_addresses = machines.iter().any(|machine| machine.said.address.is_some());
    let is_by_address = has_addresses && defaults.place_by.uses_plan();
    match (&defaults.plan, is_by_address) {
        (Some(plan), true) => by_address(machines, plan, defaults, report),
        (None, true) => without_plan(machines, defaults, report),
        (plan, false) => by_position(machines, plan.as_ref(), report),
    }
    for machine in machines.iter().filter(|machine| !machine.has_rack(defaults)) {
        if !is_by_address || machine.said.address.is_none() {
            let serial = &machine.spec.serial;
            report.refuse(
                machine.line,
                format!("cannot determine the rack of machine `{serial}`; specify one with `--rack`"),
            );
        }
    }
    let mut units = BTreeMap::new();
    let shared = machines.iter().filter_map(|machine| {
        let (rack, unit) = (machine.said.rack?, machine.said.position?);
        let before = units.insert((rack, unit), machine.line)?;
        Some((
            machine.line,
            format!("unit {unit} of rack {rack} is already used on line {before}"),
        ))
    });
    report.warn_once(shared.collect::<Vec<_>>().into_iter());
}

fn by_address(machines: &mut [Machine], plan: &AddressPlan, defaults: &Defaults, report: &mut Report) {
    let remedy = proposal::remedy(machines);
    let (mut renumbered, mut readdressed, mut taken) = (Vec::new(), Vec::new(), BTreeMap::new());
    for Machine { line, spec, said, .. } in machines {
        let Some(Address { ip, .. }) = said.address else {
            continue;
        };
        let has = format!("machine `{}` has address {ip}", spec.serial);
        if spec.interfaces.is_none()
            && let Some(present) = defaults.registered.get(&spec.serial)
            && !super::connect::uses_plan(&present.interfaces)
        {
            report.refuse(*line, format!("{has}, which is in no network, but the machine has only fixed addresses; declare the subnet with `onward network set`, or change the machine's interfaces"));
            continue;
        }
        let why = match place(plan, ip) {
            Some((rack, index)) if spec.index.is_none_or(|said| said == index) => {
                if let Some(before) = taken.insert((rack, index), *line) {
                    report.refuse(
                        *line,
                        format!(
                            "{has}, which maps to the same rack and index as the machine on {}",
                            report.sources.mention(before)
                        ),
                    );
                }
                if let Some(said) = said.rack.filter(|said| *said != rack) {
                    renumbered.push((
                        *line,
                        format!("{has}, so the address plan places it in rack {rack} instead of rack {said}"),
                    ));
                }
                (spec.rack, spec.index) = (rack, Some(index));
                continue;
            }
            Some((_, index)) => {
                format!(
                    "{has}, which the address plan assigns to index {index} in the rack, but the file \
                     gives this machine a different index"
                )
            }
            None => format!("{has}, which is outside the address plan"),
        };
        match defaults.rack.filter(|_| said.rack.is_none()) {
            Some(_) => readdressed.push((
                *line,
                format!("{why}; assigning a new address in rack {}", spec.rack),
            )),
            None => {
                report.refuse(*line, why);
                report.remedy = Some(remedy.clone());
            }
        }
    }
    report.warn_once(renumbered.into_iter());
    report.warn_once(readdressed.into_iter());
}

/// Machines get no addresses yet. They are put where the proposed plan will give them theirs.
fn without_plan(machines: &mut [Machine], defaults: &Defaults, report: &mut Report) {
    let remedy = proposal::remedy(machines);
    let is_lost = |machine: &&Machine| machine.said.address.is_some() && !machine.has_rack(defaults);
    if let Some(lost) = machines.iter().find(is_lost) {
        report.refuse(
            lost.line,
            format!(
                "machine `{}` has an address but no rack, and there is no address plan to derive the rack \
                 from",
                lost.spec.serial
            ),
        );
        report.remedy = Some(remedy);
        return;
    }
    let has_racks = machines.iter().all(|machine| machine.said.rack.is_some());
    match proposal::keeping_places(machines).filter(|_| has_racks) {
        Some(plan) => {
            by_address(machines, &plan, defaults, report);
            report.warn(0, format!("no address plan is set (or you lack permission to read it)\n\
                 machines have no addresses until a plan is set\n{remedy}"));
        }
        None => report.warn(0, format!("ignoring the addresses in the file because no address plan is set (or you lack permission to \
             read it)\nset a plan and import again with `--update`\n{remedy}")),
    }
}

/// The unit of a machine is its index, where all units can be.
fn by_position(machines: &mut [Machine], plan: Option<&AddressPlan>, report: &mut Report) {
    let mut taken = BTreeSet::new();
    for Machine { line, spec, said, .. } in machines.iter() {
        let Some(index) = spec.index.or(said.position) else {
            continue;
        };
        let is_free = taken.insert((spec.rack, index));
        if spec.index.is_none()
            && (index == 0
                || !is_free
                || plan.is_some_and(|plan| spec.interfaces.is_none() && !has_index(plan, index)))
        {
            let why = format!(
                "position {index} in rack {} is already taken or out of range for a machine index, so \
                 machines are numbered in file order",
                spec.rack
            );
            return report.warn(*line, why);
        }
    }
    // A boot machine has an index of its own.
    for machine in machines.iter_mut().filter(|machine| machine.spec.role != "boot") {
        machine.spec.index = machine.spec.index.or(machine.said.position);
    }
}

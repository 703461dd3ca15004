//! Many machines declared at once: they may exchange places, hardware addresses and aliases among themselves.

use super::aliases::{self, Alias, Aliases};
use super::command::{annotate, check_count, check_expected, check_stays};
use super::connect::{self, check_interfaces, keep_addresses};
use super::draft::Draft;
use super::interfaces::{self, Interface, uses_plan};
use super::refusal::{Refusal, refuse};
use super::rules::check_serial;
use super::types::*;
use super::{Event, Notes, query};
use crate::core::{Accepted, Decision, Fault, Revision, Stop, View};
use crate::machines::{ipam, networks};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// All that can be declared of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    pub spec: Spec,
    /// All its notes; `None` keeps them.
    pub notes: Option<Notes>,
    /// The aliases to set; an empty one is removed, and the others stay.
    pub aliases: Aliases,
    /// Only if the machine's modified revision is this; 0 for "is new".
    pub expect: Option<Revision>,
    /// All its interfaces; `None` keeps them.
    pub interfaces: Option<Vec<Interface>>,
}

pub(super) fn arrange(
    view: &dyn View,
    declarations: &[Declaration],
    may_move: bool,
) -> Decision<Event, Refusal, Reply> {
    check_count(declarations.len())?;
    let (mut specs, mut present) = (Vec::new(), BTreeMap::new());
    let mut connections = Vec::new();
    for Declaration {
        spec,
        expect,
        interfaces,
        ..
    } in declarations
    {
        check_serial(&spec.serial)?;
        let mut spec = spec.clone();
        // The draft refuses a new machine whose serial is taken.
        let found = query::by_serial(view, &spec.serial)?.filter(|_| *expect != Some(Revision(0)));
        check_expected(&spec.serial, found.as_ref(), *expect)?;
        if let Some(machine) = found {
            if !may_move {
                check_stays(&machine, &spec)?;
            }
            let becomes_boot = spec.role == ROLE_BOOT && machine.role != ROLE_BOOT;
            if spec.rack == machine.rack && !becomes_boot {
                spec.index = spec.index.or(Some(machine.index));
            }
            spec.serial = machine.serial.clone();
            present.insert(machine.serial.clone(), machine);
        }
        connections.push(wanted_interfaces(view, &mut spec, interfaces.as_deref())?);
        specs.push(spec);
    }
    let unplanned = specs
        .iter()
        .zip(&connections)
        .filter(|(_, interfaces)| !uses_plan(interfaces));
    let mut draft = Draft::new(view)?
        .without(present.keys().cloned().collect())
        .outside_plan(unplanned.map(|(spec, _)| spec.serial.clone()).collect());
    let (placed, mut placements) = draft.place(&specs)?;
    connect::assign(view, &mut draft, &specs, &mut connections)?;
    let mut connected = Vec::new();
    for (placement, wanted) in placements.iter_mut().zip(connections) {
        add_addresses(view, placement, &wanted)?;
        let serial = placement.serial.clone();
        if wanted != interfaces::interfaces(view, &serial)? {
            connected.push(Event::Connected {
                serial,
                interfaces: wanted,
            });
        }
    }
    let events = placed
        .into_iter()
        .filter_map(|event| match present.get(event.serial()) {
            Some(machine) => change(machine, event),
            None => Some(event),
        });
    let mut accepted = Accepted {
        events: events.chain(connected).collect(),
        reply: Some(Reply::Registered(placements)),
    };
    let serials = || specs.iter().map(|spec| &spec.serial).zip(declarations);
    for (serial, declaration) in serials() {
        if let Some(notes) = &declaration.notes {
            annotate(view, serial, notes, &mut accepted)?;
        }
    }
    let changes = serials().map(|(serial, declaration)| (serial, &declaration.aliases));
    accepted
        .events
        .extend(rename(view, &changes.collect::<Vec<_>>())?);
    Ok(accepted)
}

/// The interfaces that a machine is to have. Their MAC addresses are added to the machine's.
fn wanted_interfaces(
    view: &dyn View,
    spec: &mut Spec,
    declared: Option<&[Interface]>,
) -> Result<Vec<Interface>, Stop<Refusal>> {
    let Some(declared) = declared else {
        let mut present = interfaces::interfaces(view, &spec.serial)?;
        interfaces::detach(&mut present, &spec.macs);
        return Ok(present);
    };
    check_interfaces(&spec.serial, declared)?;
    spec.add_macs(declared);
    let mut wanted = declared.to_vec();
    keep_addresses(view, &spec.serial, &mut wanted)?;
    Ok(wanted)
}

/// Adds the IPv4 addresses of interfaces to a reply, whose stored format has no place for IPv6 addresses.
fn add_addresses(view: &dyn View, placement: &mut Placement, interfaces: &[Interface]) -> Result<(), Fault> {
    for address in interfaces.iter().flat_map(Interface::fixed) {
        let network = networks::containing(view, address)?;
        placement
            .addresses
            .extend(network.and_then(|it| ipam::Address::of(address, it.cidr, it.gateway)));
    }
    Ok(())
}

/// The event that makes `machine` what the event `registered` would make a new one; none where it is so.
fn change(machine: &Machine, registered: Event) -> Option<Event> {
    let Event::Registered {
        serial,
        rack,
        index,
        role,
        labels,
        macs,
        bmc,
        addresses,
    } = registered
    else {
        return None;
    };
    if (rack, index, &addresses) != (machine.rack, machine.index, &machine.addresses) {
        return Some(Event::Moved {
            serial,
            rack,
            index,
            role,
            labels,
            macs,
            bmc,
            addresses,
        });
    }
    let before = (&machine.role, &machine.labels, &machine.macs, &machine.bmc);
    ((&role, &labels, &macs, &bmc) != before).then_some(Event::Redeclared {
        serial,
        role,
        labels,
        macs,
        bmc,
    })
}

/// The events that change the aliases of these machines.
fn rename(view: &dyn View, changes: &[(&Serial, &Aliases)]) -> Result<Vec<Event>, Stop<Refusal>> {
    let declared: BTreeSet<&Serial> = changes.iter().map(|(serial, _)| *serial).collect();
    // Serials and host names are labels of one domain in DNS.
    let serial_as_name = |serial: &&Serial| ((Alias::Name, serial.folded()), (*serial).clone());
    let mut taken: BTreeMap<_, _> = declared.iter().map(serial_as_name).collect();
    let mut events = Vec::new();
    for (serial, change) in changes {
        let before = aliases::aliases(view, serial)?;
        let mut after = before.clone();
        after.extend((*change).clone());
        after.retain(|_, text| !text.is_empty());
        for (alias, text) in after.clone() {
            let serial = (*serial).clone();
            if let Err(error) = alias.check(&text) {
                return refuse(Refusal::Field { serial, error });
            }
            let mut stored = Vec::from_iter(aliases::owner(view, alias, &text)?);
            if alias == Alias::Name {
                stored.extend(query::alike(view, &Serial::new(&text))?);
            }
            let stored = stored.into_iter().find(|owner| !declared.contains(owner));
            let earlier = taken.insert((alias, text.clone()), serial.clone());
            if let Some(owner) = stored.or(earlier.filter(|owner| *owner != serial)) {
                return refuse(Refusal::AliasTaken {
                    serial,
                    alias,
                    text,
                    owner,
                });
            }
        }
        if after != before {
            let (serial, aliases) = ((*serial).clone(), after);
            events.push(Event::Aliased { serial, aliases });
        }
    }
    Ok(events)
}

use super::aliases::{self, Aliases};
use super::interfaces::{self, INTERFACES, Interface};
use super::locks::{LOCKS, Lock};
use super::notes::{NOTES, Notes};
use super::types::*;
use crate::core::{Context, Fault, Generation, Key, Table, Txn};
use crate::machines::ipam;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A machine was registered, and put into a slot.
    Registered {
        serial: Serial,
        rack: u32,
        /// Its index in the rack.
        index: u32,
        role: String,
        labels: Labels,
        macs: Vec<MacAddress>,
        bmc: Option<Bmc>,
        addresses: Vec<ipam::Address>,
    },
    /// The declaration of a machine changed.
    Redeclared {
        serial: Serial,
        /// The machine's new role.
        role: String,
        /// All its labels.
        labels: Labels,
        /// All its network interfaces.
        macs: Vec<MacAddress>,
        bmc: Option<Bmc>,
    },
    /// The labels of a machine changed.
    Relabelled {
        serial: Serial,
        /// All its labels from now on.
        labels: Labels,
    },
    /// A machine went from one state to another.
    StateChanged {
        serial: Serial,
        /// The state that it left.
        from: State,
        /// The state that it is in.
        to: State,
        reason: String,
    },
    /// A machine was deleted; its slot, addresses and hardware addresses are free.
    Deleted {
        serial: Serial,
    },
    /// The notes of a machine changed.
    Annotated {
        serial: Serial,
        /// All its notes from now on.
        notes: Notes,
    },
    /// A machine was put into another slot, with this declaration.
    Moved {
        serial: Serial,
        rack: u32,
        /// Its index in the rack.
        index: u32,
        role: String,
        labels: Labels,
        macs: Vec<MacAddress>,
        bmc: Option<Bmc>,
        addresses: Vec<ipam::Address>,
    },
    /// The aliases of a machine changed.
    Aliased {
        serial: Serial,
        /// All its aliases from now on.
        aliases: Aliases,
    },
    /// The interfaces of a machine were replaced.
    Connected {
        serial: Serial,
        interfaces: Vec<Interface>,
    },
    /// A machine gets no disk keys from now on.
    Locked {
        serial: Serial,
        reason: String,
    },
    Unlocked {
        serial: Serial,
    },
}

impl Event {
    /// The machine that the event is about.
    pub fn serial(&self) -> &Serial {
        match self {
            Event::Registered { serial, .. }
            | Event::Redeclared { serial, .. }
            | Event::Relabelled { serial, .. }
            | Event::StateChanged { serial, .. }
            | Event::Deleted { serial }
            | Event::Annotated { serial, .. }
            | Event::Moved { serial, .. }
            | Event::Aliased { serial, .. }
            | Event::Connected { serial, .. }
            | Event::Locked { serial, .. }
            | Event::Unlocked { serial } => serial,
        }
    }
}

pub(crate) fn evolve(txn: &mut Txn<'_>, ctx: &Context, event: &Event) -> Result<(), Fault> {
    if let Event::Registered {
        serial,
        rack,
        index,
        role,
        labels,
        macs,
        bmc,
        addresses,
    } = event
    {
        let machine = Machine {
            serial: serial.clone(),
            rack: *rack,
            index: *index,
            role: role.clone(),
            labels: labels.clone(),
            macs: macs.clone(),
            bmc: bmc.clone(),
            addresses: addresses.clone(),
            status: Status {
                state: State::Uninitialized,
                since: ctx.now,
                from: None,
                reason: "registered".to_owned(),
                by: ctx.actor.clone(),
            },
            registered_at: ctx.now,
            generation: Generation(1),
            created: ctx.revision,
            modified: ctx.revision,
        };
        insert(txn, &machine);
        return Ok(());
    }
    let mut machine = MACHINES.expect(txn, &event.serial().0)?;
    remove(txn, &machine)?;
    match event {
        Event::Registered { .. } => unreachable!("returned above"),
        Event::Deleted { serial } => {
            // A member that does not know notes writes no deletion either, and all members must write the same.
            if NOTES.contains(txn, &serial.0)? {
                NOTES.delete(txn, &serial.0);
            }
            if LOCKS.contains(txn, &serial.0)? {
                LOCKS.delete(txn, &serial.0);
            }
            interfaces::replace(txn, serial, &Vec::new())?;
            return aliases::replace(txn, serial, &Aliases::new());
        }
        Event::Annotated { serial, notes } if notes.is_empty() => NOTES.delete(txn, &serial.0),
        Event::Annotated { serial, notes } => NOTES.put(txn, &serial.0, notes),
        Event::Redeclared {
            role,
            labels,
            macs,
            bmc,
            ..
        }
        | Event::Moved {
            role,
            labels,
            macs,
            bmc,
            ..
        } => {
            if let Event::Moved {
                rack,
                index,
                addresses,
                ..
            } = event
            {
                (machine.rack, machine.index) = (*rack, *index);
                machine.addresses.clone_from(addresses);
            }
            machine.role.clone_from(role);
            machine.labels.clone_from(labels);
            machine.macs.clone_from(macs);
            machine.bmc.clone_from(bmc);
            let mut interfaces = interfaces::interfaces(txn, &machine.serial)?;
            if interfaces::detach(&mut interfaces, macs) {
                INTERFACES.put(txn, &machine.serial.0, &interfaces);
            }
            machine.generation = machine.generation.next();
        }
        Event::Aliased { serial, aliases } => {
            aliases::replace(txn, serial, aliases)?;
            machine.generation = machine.generation.next();
        }
        Event::Connected { serial, interfaces } => {
            interfaces::replace(txn, serial, interfaces)?;
            machine.generation = machine.generation.next();
        }
        Event::Locked { serial, reason } => {
            let lock = Lock {
                reason: reason.clone(),
                at: ctx.now,
                by: ctx.actor.clone(),
            };
            LOCKS.put(txn, &serial.0, &lock);
        }
        Event::Unlocked { serial } => LOCKS.delete(txn, &serial.0),
        Event::Relabelled { labels, .. } => {
            machine.labels.clone_from(labels);
            machine.generation = machine.generation.next();
        }
        Event::StateChanged { from, to, reason, .. } => {
            machine.status = Status {
                state: *to,
                since: ctx.now,
                from: Some(*from),
                reason: reason.clone(),
                by: ctx.actor.clone(),
            };
        }
    }
    machine.modified = ctx.revision;
    insert(txn, &machine);
    Ok(())
}

/// Writes a machine and its index rows.
pub(super) fn insert(txn: &mut Txn<'_>, machine: &Machine) {
    let serial = &machine.serial;
    MACHINES.put(txn, &serial.0, machine);
    NAMES.put(txn, &name_key(serial), &());
    SLOTS.put(txn, &(machine.rack, machine.index), serial);
    for mac in &machine.macs {
        MACS.put(txn, mac, serial);
    }
    for address in machine.all_addresses() {
        ADDRESSES.put(txn, &address, serial);
    }
}

/// Takes a machine and its index rows away.
pub(super) fn remove(txn: &mut Txn<'_>, machine: &Machine) -> Result<(), Fault> {
    let serial = &machine.serial;
    MACHINES.delete(txn, &serial.0);
    NAMES.delete(txn, &name_key(serial));
    release(txn, &SLOTS, &(machine.rack, machine.index), serial)?;
    for mac in &machine.macs {
        release(txn, &MACS, mac, serial)?;
    }
    for address in machine.all_addresses() {
        release(txn, &ADDRESSES, &address, serial)?;
    }
    Ok(())
}

/// Deletes a row of an index, unless an earlier event of the same command gave it to another machine.
pub(super) fn release<K: Key>(
    txn: &mut Txn<'_>,
    index: &Table<K, Serial>,
    key: &K,
    serial: &Serial,
) -> Result<(), Fault> {
    if index.get(txn, key)?.is_none_or(|owner| owner == *serial) {
        index.delete(txn, key);
    }
    Ok(())
}

//! Assigning slots to machines, given the free slots in the state and those taken earlier in the same command.

use super::aliases::{self, Alias};
use super::refusal::{Refusal, refuse};
use super::rules::check_spec;
use super::types::*;
use super::{Event, query};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, Stop, View};
use crate::log::system;
use crate::machines::ipam::{self, AddressPlan, Slots};
use crate::services::addresses;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The working state of a command that is being decided.
pub(super) struct Draft<'a> {
    view: &'a dyn View,
    plan: Option<AddressPlan>,
    slots: Slots,
    /// The feature level in force.
    level: u32,
    /// The registered machines that are placed anew: what they have in the state counts as free.
    leaving: BTreeSet<Serial>,
    /// The machines whose interfaces do not use the address plan.
    unplanned: BTreeSet<Serial>,
    racks: BTreeMap<u32, Rack>,
    /// The boot machines of this command, by rack, where there is no plan.
    boots: BTreeMap<u32, (u32, Serial)>,
    macs: BTreeMap<MacAddress, Serial>,
    addresses: BTreeMap<IpAddr, Serial>,
}

/// The slots of a rack that are taken.
struct Rack {
    taken: BTreeMap<u32, Serial>,
    /// No index from the first up to here is free.
    full_below: u32,
}

impl<'a> Draft<'a> {
    pub(super) fn new(view: &'a dyn View) -> Result<Self, Fault> {
        Ok(Draft {
            view,
            plan: ipam::plan(view)?.map(|stored| stored.plan),
            slots: ipam::slots(view)?,
            level: system::gate(view)?.feature_level,
            leaving: BTreeSet::new(),
            unplanned: BTreeSet::new(),
            racks: BTreeMap::new(),
            boots: BTreeMap::new(),
            macs: BTreeMap::new(),
            addresses: BTreeMap::new(),
        })
    }

    /// Takes these machines out, to place them anew.
    pub(super) fn without(self, leaving: BTreeSet<Serial>) -> Self {
        Draft { leaving, ..self }
    }

    /// Places these machines as if there were no address plan, except for their BMCs.
    pub(super) fn outside_plan(self, unplanned: BTreeSet<Serial>) -> Self {
        Draft { unplanned, ..self }
    }

    fn plan_of(&self, spec: &Spec) -> Option<&AddressPlan> {
        self.plan
            .as_ref()
            .filter(|_| !self.unplanned.contains(&spec.serial))
    }

    fn slots_of(&self, spec: &Spec) -> Slots {
        self.plan_of(spec).map_or(
            Slots {
                boot: 0,
                last: INDEX_MAX,
            },
            AddressPlan::slots,
        )
    }

    /// Whether an interface can get an address as the next free one.
    pub(super) fn is_free(&self, address: IpAddr) -> Result<bool, Fault> {
        Ok(!self.addresses.contains_key(&address)
            && !self.plan.as_ref().is_some_and(|plan| plan.covers(address))
            && query::address_owner(self.view, address)?.is_none()
            && addresses::get(self.view, address)?.is_none())
    }

    fn stays(&self, serial: &Serial) -> bool {
        !self.leaving.contains(serial)
    }

    /// Finds a slot for every machine. Machines that ask for an index go first, so that no other machine takes it.
    pub(super) fn place(&mut self, specs: &[Spec]) -> Result<(Vec<Event>, Vec<Placement>), Stop<Refusal>> {
        self.check_serials(specs)?;
        let mut indices = Vec::with_capacity(specs.len());
        for spec in specs {
            let wanted = spec
                .index
                .or_else(|| (spec.role == ROLE_BOOT).then_some(self.slots.boot));
            if let Some(index) = wanted {
                self.take_slot(spec, index)?;
            }
            indices.push(wanted);
        }
        let mut events = Vec::with_capacity(specs.len());
        let mut placements = Vec::with_capacity(specs.len());
        for (spec, wanted) in specs.iter().zip(indices) {
            let index = match wanted {
                Some(index) => index,
                None => self.take_lowest_slot(spec)?,
            };
            let (event, placement) = self.settle(spec, index)?;
            events.push(event);
            placements.push(placement);
        }
        Ok((events, placements))
    }

    /// Checks the declarations, and that the serial of each new machine is new.
    fn check_serials(&self, specs: &[Spec]) -> Result<(), Stop<Refusal>> {
        let mut serials = BTreeSet::new();
        let mut folded = BTreeMap::new();
        for spec in specs {
            check_spec(spec)?;
            let (serial, is_new) = (spec.serial.clone(), self.stays(&spec.serial));
            if !serials.insert(&spec.serial) || is_new && query::get(self.view, &serial)?.is_some() {
                return refuse(Refusal::SerialTaken { serial });
            }
            if self.level < FEATURE_LEVEL || !is_new {
                continue;
            }
            let before = folded.insert(serial.folded(), &spec.serial).cloned();
            let stored = query::alike(self.view, &serial)?.into_iter().next();
            if let Some(owner) = before.or(stored) {
                return refuse(Refusal::SerialAlike { serial, owner });
            }
            let (alias, text) = (Alias::Name, serial.folded());
            if let Some(owner) = aliases::owner(self.view, alias, &text)?.filter(|owner| self.stays(owner)) {
                return refuse(Refusal::AliasTaken {
                    serial,
                    alias,
                    text,
                    owner,
                });
            }
        }
        Ok(())
    }

    /// The BMC of a registered machine at `index`, once `spec` is applied.
    pub(super) fn redeclare(mut self, spec: &Spec, index: u32) -> Result<Option<Bmc>, Stop<Refusal>> {
        self.take_macs(spec)?;
        let bmc = self.bmc(spec, index);
        self.take_address(spec, bmc.as_ref().and_then(|bmc| bmc.address))?;
        Ok(bmc)
    }

    fn settle(&mut self, spec: &Spec, index: u32) -> Result<(Event, Placement), Stop<Refusal>> {
        let (serial, rack) = (spec.serial.clone(), spec.rack);
        self.take_macs(spec)?;
        let addresses = match self.plan_of(spec) {
            None => Vec::new(),
            Some(plan) => match plan.addresses(rack, index) {
                Some(addresses) => addresses,
                None => {
                    let last = plan.racks() - 1;
                    return refuse(Refusal::RackOutsidePlan { serial, rack, last });
                }
            },
        };
        let bmc = self.bmc(spec, index);
        let bmc_address = bmc.as_ref().and_then(|bmc| bmc.address);
        let own = addresses.iter().map(|address| IpAddr::from(address.ip));
        for address in own.chain(bmc_address) {
            self.take_address(spec, Some(address))?;
        }
        let placement = Placement {
            serial: serial.clone(),
            rack,
            index,
            addresses: addresses.clone(),
            bmc_address,
        };
        let event = Event::Registered {
            serial,
            rack,
            index,
            role: spec.role.clone(),
            labels: spec.labels.clone(),
            macs: spec.macs.clone(),
            bmc,
            addresses,
        };
        Ok((event, placement))
    }

    fn bmc(&self, spec: &Spec, index: u32) -> Option<Bmc> {
        let declared = spec.bmc.as_ref()?;
        let planned = || self.plan.as_ref()?.bmc_address(spec.rack, index);
        let computed = declared.address.is_none().then(planned).flatten();
        Some(Bmc {
            kind: declared.kind.clone(),
            address: declared.address.or(computed.map(|address| address.ip.into())),
            planned: computed.is_some(),
        })
    }

    fn rack(&mut self, number: u32) -> Result<&mut Rack, Fault> {
        if !self.racks.contains_key(&number) {
            let mut taken = query::indices(self.view, number)?;
            taken.retain(|(_, serial)| self.stays(serial));
            if mutant::on(Mutant::IpamNotUnique) {
                taken.clear();
            }
            let rack = Rack {
                taken: taken.into_iter().collect(),
                full_below: self.slots.boot + 1,
            };
            self.racks.insert(number, rack);
        }
        Ok(self.racks.get_mut(&number).expect("it was put there"))
    }

    fn take_slot(&mut self, spec: &Spec, index: u32) -> Result<(), Stop<Refusal>> {
        let (serial, rack) = (spec.serial.clone(), spec.rack);
        let Slots { boot, last } = self.slots_of(spec);
        let (first, last) = match spec.role.as_str() {
            // Its required index depends on a plan, which may come later.
            ROLE_BOOT if self.plan_of(spec).is_none() && self.level >= FEATURE_LEVEL => {
                self.take_boot(spec)?;
                (boot, last)
            }
            ROLE_BOOT => (boot, boot),
            _ if self.level >= ARRANGE_FEATURE_LEVEL => (boot, last),
            _ => (boot + 1, last),
        };
        if !(first..=last).contains(&index) {
            let role = spec.role.clone();
            return refuse(Refusal::SlotOutside {
                serial,
                role,
                index,
                first,
                last,
            });
        }
        match self.rack(rack)?.taken.entry(index) {
            std::collections::btree_map::Entry::Vacant(slot) => {
                slot.insert(serial);
                Ok(())
            }
            std::collections::btree_map::Entry::Occupied(slot) => refuse(Refusal::SlotTaken {
                serial,
                rack,
                index,
                owner: slot.get().clone(),
            }),
        }
    }

    /// Makes this the boot machine of its rack, of which there is one.
    fn take_boot(&mut self, spec: &Spec) -> Result<(), Stop<Refusal>> {
        let mut boot = None;
        for (index, serial) in self.rack(spec.rack)?.taken.clone() {
            let stored = query::get(self.view, &serial)?;
            if self.stays(&serial) && stored.is_some_and(|machine| machine.role == ROLE_BOOT) {
                boot = Some((index, serial));
            }
        }
        let boot = boot.or_else(|| self.boots.get(&spec.rack).cloned());
        if let Some((index, owner)) = boot {
            let (serial, rack) = (spec.serial.clone(), spec.rack);
            return refuse(Refusal::SlotTaken {
                serial,
                rack,
                index,
                owner,
            });
        }
        let index = spec.index.unwrap_or(self.slots.boot);
        self.boots.insert(spec.rack, (index, spec.serial.clone()));
        Ok(())
    }

    fn take_lowest_slot(&mut self, spec: &Spec) -> Result<u32, Stop<Refusal>> {
        let (serial, number) = (spec.serial.clone(), spec.rack);
        let Slots { boot, last } = self.slots_of(spec);
        let rack = self.rack(number)?;
        let Some(index) = (rack.full_below..=last).find(|index| !rack.taken.contains_key(index)) else {
            return refuse(Refusal::RackFull {
                serial,
                rack: number,
                capacity: last - boot,
            });
        };
        rack.full_below = index + 1;
        rack.taken.insert(index, serial);
        Ok(index)
    }

    fn take_macs(&mut self, spec: &Spec) -> Result<(), Stop<Refusal>> {
        let mut own = BTreeSet::new();
        for &mac in &spec.macs {
            let stored = query::mac_owner(self.view, mac)?;
            let stored = stored.filter(|owner| *owner != spec.serial && self.stays(owner));
            let twice = (!own.insert(mac)).then(|| spec.serial.clone());
            if let Some(owner) = stored.or(twice).or_else(|| self.macs.get(&mac).cloned()) {
                let serial = spec.serial.clone();
                return refuse(Refusal::MacTaken { serial, mac, owner });
            }
            self.macs.insert(mac, spec.serial.clone());
        }
        Ok(())
    }

    pub(super) fn take_address(&mut self, spec: &Spec, address: Option<IpAddr>) -> Result<(), Stop<Refusal>> {
        let Some(address) = address.filter(|_| !mutant::on(Mutant::IpamNotUnique)) else {
            return Ok(());
        };
        let serial = spec.serial.clone();
        if addresses::get(self.view, address)?.is_some() {
            return refuse(Refusal::ServiceAddress { serial, address });
        }
        let stored = query::address_owner(self.view, address)?.filter(|owner| self.stays(owner));
        // A registered machine may keep its BMC's address, but not give its BMC one of its own.
        let kept = stored.as_ref() == Some(&serial) && !self.is_own(spec, address)?;
        if let Some(owner) = stored
            .filter(|_| !kept)
            .or_else(|| self.addresses.get(&address).cloned())
        {
            return refuse(Refusal::AddressTaken {
                serial,
                address,
                owner,
            });
        }
        self.addresses.insert(address, serial);
        Ok(())
    }

    /// Whether `address` is one of the machine's own in the state, not its BMC's.
    fn is_own(&self, spec: &Spec, address: IpAddr) -> Result<bool, Fault> {
        let machine = query::get(self.view, &spec.serial)?;
        let own = machine
            .map(|machine| super::ips(self.view, &machine))
            .transpose()?;
        Ok(own.is_some_and(|own| own.contains(&address)))
    }
}

//! Merges the entries of a file into the registered machines, so that an import changes only the fields that its file has.
//!
//! Each field comes from the file, else from the registered machine, else from the [`Defaults`].

use super::cells::canonical;
use super::connect::Link;
use super::places::Whereabouts;
use super::{Defaults, Machine};
use onward_api_client::wire::latest::machines::{self as wire, BmcSpec, Spec};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

/// The registered machines, indexed by what a file can identify them by.
#[derive(Debug, Default)]
pub(crate) struct Registered {
    machines: Vec<wire::Machine>,
    by_serial: HashMap<String, usize>,
    by_name: HashMap<String, usize>,
    by_mac: HashMap<String, usize>,
}

impl Registered {
    pub(crate) fn new(machines: Vec<wire::Machine>) -> Self {
        let mut registered = Registered::default();
        for (place, machine) in machines.iter().enumerate() {
            registered
                .by_serial
                .insert(machine.serial.to_ascii_lowercase(), place);
            registered
                .by_name
                .extend(machine.name.clone().map(|name| (name, place)));
            let macs = machine.macs.iter().filter_map(|mac| canonical(mac));
            registered.by_mac.extend(macs.map(|mac| (mac, place)));
        }
        registered.machines = machines;
        registered
    }

    pub(super) fn is_empty(&self) -> bool {
        self.machines.is_empty()
    }

    /// The machine with this serial, in any letter case.
    pub(crate) fn get(&self, serial: &str) -> Option<&wire::Machine> {
        let place = self.by_serial.get(&serial.trim().to_ascii_lowercase())?;
        Some(&self.machines[*place])
    }

    fn named(&self, name: &str) -> Option<&wire::Machine> {
        let place = self.by_name.get(&name.to_ascii_lowercase())?;
        Some(&self.machines[*place])
    }

    /// The machine that an entry describes.
    pub(super) fn find(&self, entry: &Entry) -> Option<&wire::Machine> {
        if let Some(machine) = self.get(&entry.serial).or_else(|| self.named(&entry.serial)) {
            return Some(machine);
        }
        let name = entry.name.as_deref().and_then(|name| name.split('.').next());
        if entry.has_serial {
            // A machine that was imported without a serial is registered under its host name.
            let name = name?;
            return self.named(name).filter(|machine| {
                let first_label = machine.serial.split('.').next().unwrap_or_default();
                first_label.eq_ignore_ascii_case(name)
            });
        }
        if let Some(machine) = name.and_then(|name| self.named(name).or_else(|| self.get(name))) {
            return Some(machine);
        }
        let mut macs = entry.macs.iter().filter_map(|mac| canonical(mac));
        let place = macs.find_map(|mac| self.by_mac.get(&mac))?;
        // Under another name, the entry is a new machine that takes over the network card.
        Some(&self.machines[*place]).filter(|machine| name.is_none() || machine.name.is_none())
    }
}

/// What a file specifies about one machine.
#[derive(Debug, Default)]
pub(super) struct Entry {
    pub(super) line: u64,
    /// The serial, or a substitute such as the host name.
    pub(super) serial: String,
    /// Whether `serial` is a real serial.
    pub(super) has_serial: bool,
    pub(super) name: Option<String>,
    pub(super) role: Option<String>,
    pub(super) index: Option<u32>,
    pub(super) said: Whereabouts,
    pub(super) links: Vec<Link>,
    pub(super) macs: Vec<String>,
    /// Whether `macs` lists all interfaces. A DHCP reservation lists only some.
    pub(super) has_all_macs: bool,
    /// Labels to set; `None` removes one.
    pub(super) labels: BTreeMap<String, Option<String>>,
    /// Whether `labels` replaces all labels.
    pub(super) has_all_labels: bool,
    /// Notes to set; `None` removes one.
    pub(super) notes: BTreeMap<String, Option<String>>,
    pub(super) bmc_kind: Option<String>,
    pub(super) bmc_address: Option<IpAddr>,
    pub(super) client_id: Option<String>,
    pub(super) switch_port: Option<String>,
}

impl Entry {
    /// The complete declaration of the machine; `None` if it is new and has no role.
    pub(super) fn merge(self, defaults: &Defaults) -> Option<Machine> {
        let present = defaults.registered.find(&self);
        let mut spec = match present {
            Some(present) => present.spec(),
            None => Spec::new(
                self.serial.clone(),
                defaults.rack.unwrap_or_default(),
                String::new(),
            ),
        };
        let present_role = present.map(|present| present.role.clone());
        spec.role = self
            .role
            .or(defaults.fill(present_role, defaults.role.as_ref()))?;
        spec.rack = self.said.rack.unwrap_or(spec.rack);
        // Without an index, a machine that stays in its rack keeps its place.
        spec.index = self.index;

        let is_listed = |mac: &String| spec.macs.iter().any(|own| canonical(own) == canonical(mac));
        let has_no_new_mac = self.macs.iter().all(is_listed);
        if !self.macs.is_empty() && (self.has_all_macs || !has_no_new_mac) {
            spec.macs = self.macs;
        }

        if self.has_all_labels {
            spec.labels.clear();
        }
        let mut labels = self.labels;
        for (key, value) in &defaults.labels {
            labels
                .entry(key.clone())
                .or_default()
                .get_or_insert_with(|| value.clone());
        }
        spec.labels = changed(spec.labels, labels);
        if !self.notes.is_empty() {
            let notes = present.map(|present| present.notes.clone());
            spec.notes = Some(changed(notes.unwrap_or_default(), self.notes));
        }

        let present_bmc = spec.bmc.take();
        let present_kind = present_bmc.as_ref().map(|bmc| bmc.kind.clone());
        let kind = self
            .bmc_kind
            .or(defaults.fill(present_kind, defaults.bmc_kind.as_ref()));
        // An address that the plan already gives to the BMC remains the plan's.
        let present_address = present.and_then(|present| present.bmc.as_ref()?.address);
        let new_address = self
            .bmc_address
            .filter(|address| Some(*address) != present_address);
        let address = new_address.or(present_bmc.and_then(|bmc| bmc.address));
        spec.bmc = kind.map(|kind| BmcSpec { kind, address });

        // A name that only identifies the machine does not rename it.
        if self.has_serial || present.is_none_or(|present| present.name.is_none()) {
            spec.name = self.name;
        }
        spec.client_id = self.client_id;
        spec.switch_port = self.switch_port;

        let is_other_serial = self.has_serial
            && !spec.serial.eq_ignore_ascii_case(self.serial.trim())
            && defaults.registered.named(&self.serial).is_none();
        Some(Machine {
            line: self.line,
            spec,
            said: self.said,
            links: self.links,
            is_registered: present.is_some(),
            ignored_serial: is_other_serial.then_some(self.serial),
        })
    }
}

impl Defaults {
    /// The value of a field that the file lacks.
    fn fill(&self, present: Option<String>, default: Option<&String>) -> Option<String> {
        if self.is_manifest {
            default.cloned().or(present)
        } else {
            present.or(default.cloned())
        }
    }
}

fn changed(
    mut values: BTreeMap<String, String>,
    changes: BTreeMap<String, Option<String>>,
) -> BTreeMap<String, String> {
    for (key, value) in changes {
        match value {
            Some(value) => values.insert(key, value),
            None => values.remove(&key),
        };
    }
    values
}

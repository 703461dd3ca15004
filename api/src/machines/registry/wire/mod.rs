//! Machines.

mod event;
mod placing;

use crate::machines::ipam::wire::Address;
use crate::machines::progress::wire::Progress;
use crate::wire::{Invalid, Time, time};
pub use event::Event;
use onward_statemachine::machines::progress;
use onward_statemachine::machines::registry::{self, Alias, Declaration, Serial};
use onward_statemachine::{Fault, Revision, View};
pub(crate) use placing::declarations;
pub use placing::{Arrange, Placement, Placements, Register, Rehearsal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The full declaration of a machine. It gains fields over time: start from the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineSpec)]
#[non_exhaustive]
pub struct Spec {
    /// The machine's identity: its SMBIOS serial, at most 64 bytes.
    pub serial: String,
    /// The number of its rack.
    pub rack: u32,
    /// The machine's index in the rack; given out where it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
    /// The machine's role, in the syntax of a label's name: `worker`, `boot`.
    pub role: String,
    /// Labels to select the machine by.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::wire::text::map"
    )]
    pub labels: BTreeMap<String, String>,
    /// The hardware addresses of its network interfaces, at most 16: `52:54:00:00:00:01`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub macs: Vec<String>,
    /// The machine's management controller, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bmc: Option<BmcSpec>,
    /// All notes of the machine: free text, by title. If missing, the machine keeps its current notes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<BTreeMap<String, String>>,
    /// The machine's host name, unique in the site: one label of DNS, as `hpc-08`.
    /// If missing, the machine keeps the one that it has; if empty, it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The identifier by which DHCP knows the machine (option 61): text, or bytes as `01:52:54:00:00:00:01`.
    /// Missing and empty as for `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The port by which DHCP knows the machine (option 82): `CIRCUIT`, or `CIRCUIT@SWITCH`.
    /// Missing and empty as for `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_port: Option<String>,
}

/// The declaration of a management controller.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BmcSpec {
    /// The controller's protocol, as `redfish` or `iDRAC-9`.
    pub kind: String,
    /// The controller's address; computed from the address plan where it is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
}

impl Spec {
    /// A machine with the fields that every machine has.
    pub fn new(serial: String, rack: u32, role: String) -> Self {
        Spec {
            serial,
            rack,
            role,
            ..Spec::default()
        }
    }

    /// This declaration with its MAC addresses and aliases spelled as the cluster stores them.
    #[must_use]
    pub fn normalized(mut self) -> Self {
        for mac in &mut self.macs {
            if let Ok(parsed) = mac.parse::<registry::MacAddress>() {
                *mac = parsed.to_string();
            }
        }
        self.name = self.name.map(|text| Alias::Name.spelled(&text));
        self.client_id = self.client_id.map(|text| Alias::ClientId.spelled(&text));
        self.switch_port = self.switch_port.map(|text| Alias::SwitchPort.spelled(&text));
        self
    }

    /// The declaration in the types of the log, on condition that the machine was last modified at `expect`.
    pub(crate) fn declaration(mut self, expect: Option<Revision>) -> Result<Declaration, Invalid> {
        let notes = self.notes.take();
        if let Some(notes) = &notes {
            registry::check_notes(notes).map_err(|error| Invalid::new("notes", error.to_string()))?;
        }
        let aliases = [
            (Alias::Name, &self.name),
            (Alias::ClientId, &self.client_id),
            (Alias::SwitchPort, &self.switch_port),
        ];
        let spelled = |(alias, text): (Alias, &Option<String>)| Some((alias, alias.spelled(text.as_ref()?)));
        Ok(Declaration {
            aliases: aliases.into_iter().filter_map(spelled).collect(),
            spec: self.declared()?,
            notes,
            expect,
        })
    }

    fn declared(self) -> Result<registry::Spec, Invalid> {
        let spec = self;
        let mac = |mac: &String| {
            mac.parse()
                .map_err(|error: registry::MacAddressError| Invalid::new("macs", error.to_string()))
        };
        Ok(registry::Spec {
            serial: Serial::unpadded(&spec.serial),
            rack: spec.rack,
            index: spec.index,
            role: spec.role,
            labels: spec.labels,
            macs: spec.macs.iter().map(mac).collect::<Result<_, _>>()?,
            bmc: spec.bmc.map(|bmc| registry::BmcSpec {
                kind: bmc.kind,
                address: bmc.address,
            }),
        })
    }
}

impl From<registry::Spec> for Spec {
    fn from(spec: registry::Spec) -> Self {
        Spec::from((spec, registry::Notes::new()))
    }
}

impl Spec {
    /// With these aliases in the place of those that it has; empty ones are left out.
    pub(crate) fn with_aliases(self, aliases: &registry::Aliases) -> Self {
        let text = |alias| aliases.get(&alias).filter(|text| !text.is_empty()).cloned();
        Spec {
            name: text(Alias::Name),
            client_id: text(Alias::ClientId),
            switch_port: text(Alias::SwitchPort),
            ..self
        }
    }
}

impl From<(registry::Spec, registry::Notes)> for Spec {
    fn from((spec, notes): (registry::Spec, registry::Notes)) -> Self {
        Spec {
            notes: Some(notes).filter(|notes| !notes.is_empty()),
            serial: spec.serial.0,
            rack: spec.rack,
            index: spec.index,
            role: spec.role,
            labels: spec.labels,
            macs: texts(&spec.macs),
            bmc: spec.bmc.map(|bmc| BmcSpec {
                kind: bmc.kind,
                address: bmc.address,
            }),
            ..Spec::default()
        }
    }
}

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(T::to_string).collect()
}

/// A machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Machine {
    /// The machine's identity: the SMBIOS serial.
    pub serial: String,
    /// The number of its rack.
    pub rack: u32,
    /// The machine's index in the rack.
    pub index: u32,
    /// The machine's role: `worker`.
    pub role: String,
    /// Names and values to select the machine by.
    pub labels: BTreeMap<String, String>,
    /// The hardware addresses of its network interfaces.
    pub macs: Vec<String>,
    /// The machine's management controller; null where it has none.
    pub bmc: Option<Bmc>,
    /// The machine's addresses by the plan of the time; empty where there was none.
    pub addresses: Vec<Address>,
    /// `uninitialized`, `healthy`, `unhealthy`, `unreachable`, `updating`, `retiring` or `retired`.
    pub state: String,
    /// How the machine came into that state.
    pub status: Status,
    /// When the machine was registered.
    pub registered_at: Time,
    /// The machine's notes: free text, by title.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, String>,
    /// The machine's host name, unique in the site: one label of DNS, as `hpc-08`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The identifier by which DHCP knows the machine (option 61): text, or bytes as `01:52:54:00:00:00:01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The port by which DHCP knows the machine (option 82): `CIRCUIT`, or `CIRCUIT@SWITCH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_port: Option<String>,
    /// The machine's last boot step, if it booted since it was registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// How often the declaration changed, from 1.
    pub generation: u64,
    /// The revision at which it was registered.
    pub created: u64,
    /// The revision at which anything about it last changed: what `If-Match` compares with.
    pub modified: u64,
}

/// The management controller of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Bmc {
    /// The controller's protocol: `redfish`, `iDRAC-9`.
    pub kind: String,
    /// The controller's address, unless none was declared and the plan has none.
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
    /// Whether the address comes from the plan.
    pub planned: bool,
}

/// How a machine came into its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineStatus)]
pub struct Status {
    /// Since when the machine has been in its state.
    pub since: Time,
    /// The state before, if there was one.
    pub from: Option<String>,
    /// The reason that the actor gave.
    pub reason: String,
    /// The actor who set the state: `cli:ops@desk`, `http:10.0.0.9`.
    pub by: String,
}

impl From<registry::Bmc> for Bmc {
    fn from(bmc: registry::Bmc) -> Self {
        Bmc {
            kind: bmc.kind,
            address: bmc.address,
            planned: bmc.planned,
        }
    }
}

impl From<(registry::Machine, registry::Notes)> for Machine {
    fn from((machine, notes): (registry::Machine, registry::Notes)) -> Self {
        let status = machine.status;
        Machine {
            serial: machine.serial.0,
            rack: machine.rack,
            index: machine.index,
            role: machine.role,
            labels: machine.labels,
            macs: texts(&machine.macs),
            bmc: machine.bmc.map(Bmc::from),
            addresses: machine.addresses.into_iter().map(Address::from).collect(),
            state: status.state.to_string(),
            status: Status {
                since: time(status.since),
                from: status.from.map(|state| state.to_string()),
                reason: status.reason,
                by: status.by.to_string(),
            },
            registered_at: time(machine.registered_at),
            notes,
            name: None,
            client_id: None,
            switch_port: None,
            progress: None,
            generation: machine.generation.0,
            created: machine.created.0,
            modified: machine.modified.0,
        }
    }
}

impl Machine {
    /// A machine with its notes and aliases.
    pub(crate) fn read(view: &dyn View, machine: registry::Machine) -> Result<Self, Fault> {
        let notes = registry::notes(view, &machine.serial)?;
        let mut aliases = registry::aliases(view, &machine.serial)?;
        Ok(Machine {
            name: aliases.remove(&Alias::Name),
            client_id: aliases.remove(&Alias::ClientId),
            switch_port: aliases.remove(&Alias::SwitchPort),
            ..Machine::from((machine, notes))
        })
    }

    /// The same with its last boot step.
    pub(crate) fn with_progress(view: &dyn View, machine: registry::Machine) -> Result<Self, Fault> {
        Ok(Machine {
            progress: progress::get(view, &machine)?.map(Progress::from),
            ..Machine::read(view, machine)?
        })
    }

    /// The declaration that leaves the machine as it is.
    pub fn spec(&self) -> Spec {
        Spec {
            index: Some(self.index),
            labels: self.labels.clone(),
            macs: self.macs.clone(),
            bmc: self.bmc.as_ref().map(|bmc| BmcSpec {
                kind: bmc.kind.clone(),
                address: bmc.address.filter(|_| !bmc.planned),
            }),
            ..Spec::new(self.serial.clone(), self.rack, self.role.clone())
        }
    }
}

/// Creates or updates a machine: registers it where it is missing, and otherwise changes role, labels, hardware
/// addresses and BMC.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DeclareMachine)]
pub struct Declare {
    /// The whole declaration.
    pub machine: Spec,
    /// Only if the machine's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl TryFrom<Declare> for registry::Command {
    type Error = Invalid;
    fn try_from(declare: Declare) -> Result<Self, Invalid> {
        let expect = declare.expect_revision.map(Revision);
        Ok(registry::Command::declare(declare.machine.declaration(expect)?))
    }
}

/// Sets some labels and removes others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Labels {
    /// Labels to add or change.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::wire::text::map"
    )]
    pub set: BTreeMap<String, String>,
    /// Names of labels to remove, whether they are there or not.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<String>,
}

/// As [`Labels`], of the machine that it names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetMachineLabels)]
pub struct SetLabels {
    /// The machine's serial.
    pub serial: String,
    /// Labels to add or change.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::wire::text::map"
    )]
    pub set: BTreeMap<String, String>,
    /// Names of labels to remove, whether they are there or not.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<String>,
    /// Only if the machine's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl From<SetLabels> for registry::Command {
    fn from(labels: SetLabels) -> Self {
        registry::Command::SetLabels {
            serial: Serial::unpadded(&labels.serial),
            set: labels.set,
            remove: labels.remove,
            expect: labels.expect_revision.map(Revision),
        }
    }
}

/// Sets the lifecycle state of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StateChange {
    /// `uninitialized`, `healthy`, `unhealthy`, `unreachable`, `updating`, `retiring` or `retired`.
    pub state: String,
    /// Why, at most 256 bytes.
    #[serde(default)]
    pub reason: String,
}

/// As [`StateChange`], of the machine that it names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetMachineState)]
pub struct SetState {
    /// The machine's serial.
    pub serial: String,
    /// The new state, as in `StateChange`.
    pub state: String,
    /// Why, at most 256 bytes.
    #[serde(default)]
    pub reason: String,
    /// Only if the machine's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl TryFrom<SetState> for registry::Command {
    type Error = Invalid;
    fn try_from(change: SetState) -> Result<Self, Invalid> {
        let state = change.state.parse();
        Ok(registry::Command::SetState {
            serial: Serial::unpadded(&change.serial),
            state: state.map_err(|error: registry::StateError| Invalid::new("state", error.to_string()))?,
            reason: change.reason,
            expect: change.expect_revision.map(Revision),
        })
    }
}

/// The reason for a change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reason {
    /// Why, at most 256 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Takes a machine out of service: to `retiring`, unless it is there or beyond.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RetireMachine)]
pub struct Retire {
    /// The machine's serial.
    pub serial: String,
    /// Why, at most 256 bytes.
    #[serde(default)]
    pub reason: String,
    /// Only if the machine's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl From<Retire> for registry::Command {
    fn from(retire: Retire) -> Self {
        registry::Command::Retire {
            serial: Serial::unpadded(&retire.serial),
            reason: retire.reason,
            expect: retire.expect_revision.map(Revision),
        }
    }
}

/// Deletes a retired machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DeleteMachine)]
pub struct Delete {
    /// The machine's serial.
    pub serial: String,
    /// Only if the machine's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

impl From<Delete> for registry::Command {
    fn from(delete: Delete) -> Self {
        registry::Command::Delete {
            serial: Serial::unpadded(&delete.serial),
            expect: delete.expect_revision.map(Revision),
        }
    }
}

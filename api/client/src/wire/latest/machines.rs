//! Machines.

use crate::spelling;
use crate::wire::common::Time;
use crate::wire::ipam::Address;
use crate::wire::progress::Progress;
use crate::wire::text;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The full declaration of a machine. It gains fields over time: start from the default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineSpec)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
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
        deserialize_with = "text::map"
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
            if let Some(spelled) = spelling::mac_address(mac) {
                *mac = spelled;
            }
        }
        self.name = self.name.map(|text| text.trim().to_ascii_lowercase());
        self.client_id = self.client_id.map(|text| spelling::dhcp_identifier(text.trim()));
        self.switch_port = self.switch_port.map(|text| spelling::switch_port(text.trim()));
        self
    }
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

impl Machine {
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

/// Sets some labels and removes others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Labels {
    /// Labels to add or change.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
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
        deserialize_with = "text::map"
    )]
    pub set: BTreeMap<String, String>,
    /// Names of labels to remove, whether they are there or not.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<String>,
    /// Only if the machine's `modified` is this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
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

/// Registers new machines: all of them or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RegisterMachines)]
pub struct Register {
    /// 1 to 4096 machines.
    pub machines: Vec<Spec>,
}

/// Where machines were put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placements {
    /// In the order of the request.
    pub placements: Vec<Placement>,
}

/// Where a machine was put.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placement {
    /// The machine's serial.
    pub serial: String,
    /// The number of its rack.
    pub rack: u32,
    /// The machine's index in the rack.
    pub index: u32,
    /// The machine's addresses by the address plan.
    pub addresses: Vec<Address>,
    /// The address of its management controller.
    #[schema(value_type = Option<String>)]
    pub bmc_address: Option<IpAddr>,
}

/// Creates, updates and moves machines: all of them or none. Each may take the place, the hardware addresses and the names
/// that another one gives up.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ArrangeMachines)]
pub struct Arrange {
    /// 1 to 4096 machines.
    pub machines: Vec<Declare>,
}

/// Machines that might be registered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineRehearsal)]
pub struct Rehearsal {
    /// The machines, in any number.
    pub machines: Vec<Spec>,
    /// Whether those that are registered already would be updated and moved; otherwise they are refused.
    #[serde(default)]
    pub update: bool,
}

/// An event of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = MachineEvent)]
pub enum Event {
    /// A machine was registered, and put into a slot.
    Registered {
        /// The machine's serial.
        serial: String,
        /// The number of its rack.
        rack: u32,
        /// The machine's index in the rack.
        index: u32,
        /// The machine's role.
        role: String,
        /// All labels of the machine from now on.
        labels: BTreeMap<String, String>,
        /// The hardware addresses of its network interfaces.
        macs: Vec<String>,
        /// The machine's management controller; null where it has none.
        bmc: Option<Bmc>,
        /// The machine's addresses by the address plan.
        addresses: Vec<Address>,
    },
    /// The declaration of a machine changed.
    Redeclared {
        /// The machine's serial.
        serial: String,
        /// The machine's role.
        role: String,
        /// All labels of the machine from now on.
        labels: BTreeMap<String, String>,
        /// The hardware addresses of its network interfaces.
        macs: Vec<String>,
        /// The machine's management controller; null where it has none.
        bmc: Option<Bmc>,
    },
    /// The labels of a machine changed.
    Relabelled {
        /// The machine's serial.
        serial: String,
        /// All labels of the machine from now on.
        labels: BTreeMap<String, String>,
    },
    /// A machine went from one state to another.
    StateChanged {
        /// The machine's serial.
        serial: String,
        /// The state that it left.
        from: String,
        /// The state that it is in.
        to: String,
        /// The reason that the actor gave.
        reason: String,
    },
    /// A machine was deleted.
    Deleted {
        /// The machine's serial.
        serial: String,
    },
    /// The notes of a machine changed.
    Annotated {
        /// The machine's serial.
        serial: String,
        /// All its notes from now on.
        notes: BTreeMap<String, String>,
    },
    /// A machine was put into another slot, with this declaration.
    Moved {
        /// The machine's serial.
        serial: String,
        /// The number of its rack.
        rack: u32,
        /// The machine's index in the rack.
        index: u32,
        /// The machine's role.
        role: String,
        /// All labels of the machine from now on.
        labels: BTreeMap<String, String>,
        /// The hardware addresses of its network interfaces.
        macs: Vec<String>,
        /// The machine's management controller; null where it has none.
        bmc: Option<Bmc>,
        /// The machine's addresses by the address plan.
        addresses: Vec<Address>,
    },
    /// The names of a machine changed.
    Named {
        /// The machine's serial.
        serial: String,
        /// Its host name from now on; null where it has none.
        name: Option<String>,
        /// Its DHCP client identifier.
        client_id: Option<String>,
        /// Its switch port.
        switch_port: Option<String>,
    },
}

//! Machines.

use crate::spelling;
use crate::wire::common::Time;
use crate::wire::disk_keys::Lock;
use crate::wire::interfaces::{AssignedAddress, Interface};
use crate::wire::ipam::Address;
use crate::wire::progress::Progress;
use crate::wire::text;
use crate::wire::{known, networks};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use utoipa::ToSchema;

/// The complete specification of a machine. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineSpec)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Spec {
    /// The SMBIOS serial number that identifies the machine. Maximum: 64 bytes.
    pub serial: String,
    /// The machine's rack number.
    pub rack: u32,
    /// The machine's index in the rack. Assigned automatically if omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u32>,
    /// The machine's role, such as `worker` or `boot`. Uses the same syntax as a label name.
    pub role: String,
    /// The machine's key-value labels, for use in selectors.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub labels: BTreeMap<String, String>,
    /// The MAC addresses of the machine's network interfaces, such as `52:54:00:00:00:01`. Maximum: 16 addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub macs: Vec<String>,
    /// The machine's BMC, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bmc: Option<BmcSpec>,
    /// Free-text notes, keyed by title. Replaces all of the machine's notes. If omitted, the current notes are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<BTreeMap<String, String>>,
    /// The machine's host name: a DNS label that is unique in the site, such as `hpc-08`. Omit to keep the current
    /// value, or use an empty string to clear it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The machine's DHCP client identifier (option 61), as text or as hexadecimal bytes such as
    /// `01:52:54:00:00:00:01`. Omit to keep the current value, or use an empty string to clear it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The switch port that identifies the machine in DHCP requests (option 82), as `CIRCUIT` or `CIRCUIT@SWITCH`. Omit
    /// to keep the current value, or use an empty string to clear it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_port: Option<String>,
    /// The machine's network interfaces. Omit to keep the current interfaces. A machine without interfaces gets its
    /// addresses from the address plan. Maximum: 32.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interfaces: Option<Vec<Interface>>,
}

/// The specification of a BMC.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BmcSpec {
    /// The BMC's protocol, such as `redfish` or `iDRAC-9`.
    pub kind: String,
    /// The BMC's IP address. Default: derived from the address plan.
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
    /// The SMBIOS serial number that identifies the machine.
    pub serial: String,
    /// The machine's rack number.
    pub rack: u32,
    /// The machine's index in the rack.
    pub index: u32,
    /// The machine's role, such as `worker`.
    pub role: String,
    /// The machine's key-value labels, for use in selectors.
    pub labels: BTreeMap<String, String>,
    /// The MAC addresses of the machine's network interfaces.
    pub macs: Vec<String>,
    /// The machine's BMC; null if it has none.
    pub bmc: Option<Bmc>,
    /// The machine's IPv4 addresses, from the address plan and from its interfaces. In a network without a gateway,
    /// `gateway` is `0.0.0.0`.
    pub addresses: Vec<Address>,
    /// The machine's network interfaces, if it declares any.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "known::fields"
    )]
    pub interfaces: Vec<Interface>,
    /// All IPv4 and IPv6 addresses of a machine that declares interfaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assigned: Vec<AssignedAddress>,
    /// Present while the machine's disk keys are withheld.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock: Option<Lock>,
    /// The lifecycle state: `uninitialized`, `healthy`, `unhealthy`, `unreachable`, `updating`, `retiring` or
    /// `retired`.
    pub state: String,
    /// Details of the machine's last state change.
    pub status: Status,
    /// When the machine was registered.
    pub registered_at: Time,
    /// Free-text notes about the machine, keyed by title.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, String>,
    /// The machine's host name: a DNS label that is unique in the site, such as `hpc-08`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The machine's DHCP client identifier (option 61), as text or as hexadecimal bytes such as
    /// `01:52:54:00:00:00:01`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The switch port that identifies the machine in DHCP requests (option 82), as `CIRCUIT` or `CIRCUIT@SWITCH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_port: Option<String>,
    /// The machine's last boot step, if it booted since it was registered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
    /// A counter that increases each time the desired state changes, starting at 1.
    pub generation: u64,
    /// The revision at which the machine was registered.
    pub created: u64,
    /// The revision of the last change. Use this value in `If-Match`.
    pub modified: u64,
}

/// The BMC of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Bmc {
    /// The BMC's protocol, such as `redfish` or `iDRAC-9`.
    pub kind: String,
    /// The BMC's IP address, if one was specified or derived from the address plan.
    #[schema(value_type = Option<String>)]
    pub address: Option<IpAddr>,
    /// Whether the address comes from the plan.
    pub planned: bool,
}

/// Details of the machine's last state change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MachineStatus)]
pub struct Status {
    /// When the machine entered its current state.
    pub since: Time,
    /// The previous state, if any.
    pub from: Option<String>,
    /// The reason given for the change.
    pub reason: String,
    /// The actor who set the state, such as `cli:ops@desk` or `http:10.0.0.9`.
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

/// Registers a machine, or updates its role, labels, MAC addresses and BMC if it is already registered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DeclareMachine)]
pub struct Declare {
    /// The machine's complete specification.
    pub machine: Spec,
    /// Precondition: the machine's `modified` revision must equal this value. Use 0 to require that the machine does
    /// not exist.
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
    /// The names of the labels to remove. Labels that do not exist are ignored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<String>,
}

/// Sets and removes a machine's labels, as part of a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetMachineLabels)]
pub struct SetLabels {
    /// The machine's serial number.
    pub serial: String,
    /// Labels to add or change.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub set: BTreeMap<String, String>,
    /// The names of the labels to remove. Labels that do not exist are ignored.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub remove: BTreeSet<String>,
    /// Precondition: the machine's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Sets the lifecycle state of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StateChange {
    /// The lifecycle state: `uninitialized`, `healthy`, `unhealthy`, `unreachable`, `updating`, `retiring` or
    /// `retired`.
    pub state: String,
    /// The reason for the change. Maximum: 256 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Sets the lifecycle state of a machine, as part of a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SetMachineState)]
pub struct SetState {
    /// The machine's serial number.
    pub serial: String,
    /// The lifecycle state: `uninitialized`, `healthy`, `unhealthy`, `unreachable`, `updating`, `retiring` or
    /// `retired`.
    pub state: String,
    /// The reason for the change. Maximum: 256 bytes.
    #[serde(default)]
    pub reason: String,
    /// Precondition: the machine's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// The reason for a change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reason {
    /// The reason for the change. Maximum: 256 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Takes a machine out of service by setting its state to `retiring`, unless it is already retiring or retired.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RetireMachine)]
pub struct Retire {
    /// The machine's serial number.
    pub serial: String,
    /// The reason for the change. Maximum: 256 bytes.
    #[serde(default)]
    pub reason: String,
    /// Precondition: the machine's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Deletes a retired machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = DeleteMachine)]
pub struct Delete {
    /// The machine's serial number.
    pub serial: String,
    /// Precondition: the machine's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// Registers several new machines atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RegisterMachines)]
pub struct Register {
    /// The machines (1 to 4096).
    pub machines: Vec<Spec>,
}

/// The rack positions and addresses assigned to machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placements {
    /// One placement per machine, in request order.
    pub placements: Vec<Placement>,
}

/// The rack position and addresses assigned to a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placement {
    /// The machine's serial number.
    pub serial: String,
    /// The machine's rack number.
    pub rack: u32,
    /// The machine's index in the rack.
    pub index: u32,
    /// The machine's IPv4 addresses, from the address plan and from its interfaces.
    pub addresses: Vec<Address>,
    /// The IP address of the machine's BMC.
    #[schema(value_type = Option<String>)]
    pub bmc_address: Option<IpAddr>,
}

/// Creates, updates and moves machines atomically. A machine can take over a rack position, MAC address or name that
/// another machine releases in the same request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ArrangeMachines)]
pub struct Arrange {
    /// The machines (1 to 4096).
    pub machines: Vec<Declare>,
}

/// A dry run of registering machines. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MachineRehearsal)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct FullRehearsal {
    /// The machines to check. There is no limit on their number.
    pub machines: Vec<Spec>,
    /// Whether machines that are already registered would be updated and moved instead of rejected.
    #[serde(default)]
    pub update: bool,
    /// Networks that would be created first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<networks::Spec>,
}

/// A dry run of registering machines. Fields are never added. See [`FullRehearsal`] for all fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rehearsal {
    /// The machines to check. There is no limit on their number.
    pub machines: Vec<Spec>,
    /// Whether machines that are already registered would be updated and moved instead of rejected.
    #[serde(default)]
    pub update: bool,
}

/// An event related to a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = MachineEvent)]
pub enum Event {
    /// A machine was registered and assigned a rack position.
    Registered {
        /// The machine's serial number.
        serial: String,
        /// The machine's rack number.
        rack: u32,
        /// The machine's index in the rack.
        index: u32,
        /// The machine's role.
        role: String,
        /// The complete new set of labels.
        labels: BTreeMap<String, String>,
        /// The MAC addresses of the machine's network interfaces.
        macs: Vec<String>,
        /// The machine's BMC; null if it has none.
        bmc: Option<Bmc>,
        /// The machine's IP addresses, derived from the address plan.
        addresses: Vec<Address>,
    },
    /// The specification of a machine changed.
    Redeclared {
        /// The machine's serial number.
        serial: String,
        /// The machine's role.
        role: String,
        /// The complete new set of labels.
        labels: BTreeMap<String, String>,
        /// The MAC addresses of the machine's network interfaces.
        macs: Vec<String>,
        /// The machine's BMC; null if it has none.
        bmc: Option<Bmc>,
    },
    /// The labels of a machine changed.
    Relabelled {
        /// The machine's serial number.
        serial: String,
        /// The complete new set of labels.
        labels: BTreeMap<String, String>,
    },
    /// A machine's lifecycle state changed.
    StateChanged {
        /// The machine's serial number.
        serial: String,
        /// The previous state.
        from: String,
        /// The new state.
        to: String,
        /// The reason given for the change.
        reason: String,
    },
    /// A machine was deleted.
    Deleted {
        /// The machine's serial number.
        serial: String,
    },
    /// The notes of a machine changed.
    Annotated {
        /// The machine's serial number.
        serial: String,
        /// The complete new set of notes.
        notes: BTreeMap<String, String>,
    },
    /// A machine was moved to another rack position. The event includes its new specification.
    Moved {
        /// The machine's serial number.
        serial: String,
        /// The machine's rack number.
        rack: u32,
        /// The machine's index in the rack.
        index: u32,
        /// The machine's role.
        role: String,
        /// The complete new set of labels.
        labels: BTreeMap<String, String>,
        /// The MAC addresses of the machine's network interfaces.
        macs: Vec<String>,
        /// The machine's BMC; null if it has none.
        bmc: Option<Bmc>,
        /// The machine's IP addresses, derived from the address plan.
        addresses: Vec<Address>,
    },
    /// A machine's host name, DHCP client identifier or switch port changed.
    Named {
        /// The machine's serial number.
        serial: String,
        /// The machine's new host name; null if it has none.
        name: Option<String>,
        /// The machine's DHCP client identifier.
        client_id: Option<String>,
        /// The machine's switch port.
        switch_port: Option<String>,
    },
    /// A machine's network interfaces changed.
    InterfacesSet {
        /// The machine's serial number.
        serial: String,
        /// The complete new list of interfaces.
        #[serde(deserialize_with = "known::fields")]
        interfaces: Vec<Interface>,
    },
    /// A machine was locked, so that it gets no disk keys.
    Locked {
        /// The machine's serial number.
        serial: String,
        /// The reason given for the lock.
        reason: String,
    },
    /// A machine's lock was removed.
    Unlocked {
        /// The machine's serial number.
        serial: String,
    },
}

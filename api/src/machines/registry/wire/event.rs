//! The events of machines.

use super::{Address, Bmc, texts};
use onward_statemachine::machines::registry::{self, Alias};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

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

impl From<registry::Event> for Event {
    fn from(event: registry::Event) -> Self {
        match event {
            registry::Event::Registered {
                serial,
                rack,
                index,
                role,
                labels,
                macs,
                bmc,
                addresses,
            } => Event::Registered {
                serial: serial.0,
                rack,
                index,
                role,
                labels,
                macs: texts(&macs),
                bmc: bmc.map(Bmc::from),
                addresses: addresses.into_iter().map(Address::from).collect(),
            },
            registry::Event::Redeclared {
                serial,
                role,
                labels,
                macs,
                bmc,
            } => Event::Redeclared {
                serial: serial.0,
                role,
                labels,
                macs: texts(&macs),
                bmc: bmc.map(Bmc::from),
            },
            registry::Event::Relabelled { serial, labels } => Event::Relabelled {
                serial: serial.0,
                labels,
            },
            registry::Event::StateChanged {
                serial,
                from,
                to,
                reason,
            } => Event::StateChanged {
                serial: serial.0,
                from: from.to_string(),
                to: to.to_string(),
                reason,
            },
            registry::Event::Moved {
                serial,
                rack,
                index,
                role,
                labels,
                macs,
                bmc,
                addresses,
            } => Event::Moved {
                serial: serial.0,
                rack,
                index,
                role,
                labels,
                macs: texts(&macs),
                bmc: bmc.map(Bmc::from),
                addresses: addresses.into_iter().map(Address::from).collect(),
            },
            registry::Event::Aliased { serial, mut aliases } => Event::Named {
                serial: serial.0,
                name: aliases.remove(&Alias::Name),
                client_id: aliases.remove(&Alias::ClientId),
                switch_port: aliases.remove(&Alias::SwitchPort),
            },
            registry::Event::Deleted { serial } => Event::Deleted { serial: serial.0 },
            registry::Event::Annotated { serial, notes } => Event::Annotated {
                serial: serial.0,
                notes,
            },
        }
    }
}

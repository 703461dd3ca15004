//! Converts the events of machines.

use super::texts;
use crate::convert::ConvertFrom;
use crate::wire::ipam::Address;
use crate::wire::latest::machines::{Bmc, Event};
use onward_statemachine::machines::registry::{self, Alias};

impl ConvertFrom<registry::Event> for Event {
    fn convert_from(event: registry::Event) -> Self {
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
                bmc: bmc.map(Bmc::convert_from),
                addresses: addresses.into_iter().map(Address::convert_from).collect(),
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
                bmc: bmc.map(Bmc::convert_from),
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
                bmc: bmc.map(Bmc::convert_from),
                addresses: addresses.into_iter().map(Address::convert_from).collect(),
            },
            registry::Event::Aliased { serial, mut aliases } => Event::Named {
                serial: serial.0,
                name: aliases.remove(&Alias::Name),
                client_id: aliases.remove(&Alias::ClientId),
                switch_port: aliases.remove(&Alias::SwitchPort),
            },
            registry::Event::Connected { serial, interfaces } => Event::InterfacesSet {
                serial: serial.0,
                interfaces: super::interfaces::wire_interfaces(interfaces),
            },
            registry::Event::Locked { serial, reason } => Event::Locked {
                serial: serial.0,
                reason,
            },
            registry::Event::Unlocked { serial } => Event::Unlocked { serial: serial.0 },
            registry::Event::Deleted { serial } => Event::Deleted { serial: serial.0 },
            registry::Event::Annotated { serial, notes } => Event::Annotated {
                serial: serial.0,
                notes,
            },
        }
    }
}

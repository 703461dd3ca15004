//! Clients that are registered machines.

use onward_statemachine::machines::registry::{self, Assigned, MacAddress, Machine};
use onward_statemachine::{Fault, View};

/// A client that is a registered machine.
#[derive(Debug, Clone)]
pub(crate) struct Registered {
    pub(crate) machine: Machine,
    /// Its host name.
    pub(crate) name: Option<String>,
    addresses: Vec<Assigned>,
}

impl Registered {
    pub(crate) fn read(view: &dyn View, machine: Machine) -> Result<Self, Fault> {
        Ok(Registered {
            name: registry::host_name(view, &machine.serial)?,
            addresses: registry::assigned(view, &machine)?,
            machine,
        })
    }

    /// The addresses on a link that belong to the interface of the card that asks.
    pub(crate) fn addresses_on(
        &self,
        is_on_link: impl Fn(&Assigned) -> bool,
        card: Option<MacAddress>,
    ) -> Vec<&Assigned> {
        let mut here = Vec::from_iter(self.addresses.iter().filter(|address| is_on_link(address)));
        let card = card.filter(|mac| self.machine.macs.contains(mac));
        let exact = here.iter().find(|address| card.is_some() && address.mac == card);
        // Another known card of the machine must not get a duplicate of the address.
        let chosen = exact.or_else(|| {
            here.iter()
                .find(|address| address.mac.is_none() || card.is_none())
        });
        let Some(interface) = chosen.map(|address| address.interface.clone()) else {
            return Vec::new();
        };
        here.retain(|address| address.interface == interface);
        here
    }
}

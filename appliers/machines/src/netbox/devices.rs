//! Translates NetBox devices into declarations of machines.

use super::client::Device;
use super::config::{Config, RackNumbers};
use ipnet::IpNet;
use onward_statemachine::machines::ipam::AddressPlan;
use onward_statemachine::machines::registry::{
    self, Addressing, Alias, BmcSpec, Declaration, Interface, LABEL_SERVER, MacAddress, Machine, Serial,
    Spec, State,
};
use onward_statemachine::{Fault, Revision, View, check_label};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;

/// The label with the status that was last synchronized. It also marks the machines that come from NetBox.
pub(super) const LABEL_STATUS: &str = "netbox-status";
const LABEL_SITE: &str = "netbox-site";
const BMC_KIND: &str = "redfish";

/// What a device should become.
pub(super) struct Desired {
    pub(super) declaration: Declaration,
    /// The states to go through.
    pub(super) states: Vec<State>,
    /// The subnets of its fixed addresses, as NetBox has them.
    pub(super) subnets: Vec<IpNet>,
    pub(super) is_unchanged: bool,
    /// The registered machine with only its new status, if that changes its state.
    with_status: Option<Spec>,
}

impl Desired {
    /// Drops all changes but the status, so that a faulty field cannot block a retirement. Returns whether one is left.
    pub(super) fn reduce_to_status(&mut self) -> bool {
        let Some(spec) = self.with_status.take() else {
            return false;
        };
        self.declaration.spec = spec;
        self.declaration.aliases.clear();
        self.declaration.interfaces = None;
        self.subnets.clear();
        true
    }
}

pub(super) struct Site<'a> {
    pub(super) view: &'a dyn View,
    pub(super) config: &'a Config,
    pub(super) plan: Option<AddressPlan>,
    /// The addresses of the cluster's servers.
    pub(super) servers: &'a [IpAddr],
}

/// The number of each rack by its ID.
pub(super) fn rack_numbers(devices: &[Device], source: RackNumbers) -> Result<BTreeMap<u32, u32>, String> {
    const REMEDY: &str = "narrow `netbox.filter`, or set `netbox.rack_numbers=id`";
    let (mut numbers, mut racks) = (BTreeMap::new(), BTreeMap::new());
    for rack in devices
        .iter()
        .filter(|device| !device.serial.is_empty())
        .filter_map(|device| device.rack.as_ref())
    {
        let in_name = rack
            .name
            .rsplit(|letter: char| !letter.is_ascii_digit())
            .find(|digits| !digits.is_empty());
        let number = match (source, in_name.map(str::parse)) {
            (RackNumbers::Id, _) => rack.id,
            (RackNumbers::Name, Some(Ok(number))) => number,
            (RackNumbers::Name, _) => {
                return Err(format!(
                    "the name of rack `{}` contains no number; {REMEDY}",
                    rack.name
                ));
            }
        };
        if let Some(other) = racks.insert(number, rack).filter(|other| other.id != rack.id) {
            return Err(format!(
                "racks `{}` and `{}` both map to rack number {number}; {REMEDY}",
                other.name, rack.name
            ));
        }
        numbers.insert(rack.id, number);
    }
    Ok(numbers)
}

/// The shortest way between two states that takes no machine out of service in passing, and none back into service.
fn path(from: State, to: State) -> Option<Vec<State>> {
    let leaves_service = |state| matches!(state, State::Retiring | State::Retired);
    if from == to || (from, to) == (State::Retired, State::Retiring) {
        return Some(Vec::new());
    }
    let (mut queue, mut seen) = (VecDeque::from([(from, Vec::new())]), BTreeSet::from([from]));
    while let Some((state, way)) = queue.pop_front() {
        if state == to {
            return Some(way);
        }
        if !leaves_service(state) || to == State::Retired {
            let next = state.successors().iter().filter(|next| seen.insert(**next));
            queue.extend(next.map(|next| (*next, [&way[..], &[*next]].concat())));
        }
    }
    None
}

/// The interfaces of a device's own system with their addresses, the primary address first.
fn addressed(device: &Device) -> Vec<(&super::client::Interface, Vec<IpNet>)> {
    let of_bmc = device.oob_ip.as_ref().map(|oob| oob.address);
    let primary = device.primary_ip4.as_ref().map(|primary| primary.address);
    let mut all = Vec::new();
    for interface in device
        .interfaces
        .iter()
        .filter(|it| !it.mgmt_only && !it.addresses.iter().any(|own| Some(*own) == of_bmc))
    {
        let mut addresses = interface.addresses.clone();
        addresses.sort_by_key(|address| Some(*address) != primary);
        all.push((interface, addresses));
    }
    all.sort_by_key(|(_, addresses)| primary.is_none() || addresses.first() != primary.as_ref());
    all
}

/// NetBox may have an EUI-64 or a placeholder.
fn mac(interface: &super::client::Interface) -> Option<MacAddress> {
    interface
        .mac_address
        .as_ref()?
        .parse()
        .ok()
        .filter(MacAddress::is_unicast)
}

impl Site<'_> {
    /// Fields that NetBox does not have keep their values.
    pub(super) fn translate(
        &self,
        device: &Device,
        rack: u32,
        warnings: &mut Vec<String>,
    ) -> Result<Desired, Fault> {
        let present = registry::by_serial(self.view, &Serial::unpadded(&device.serial))?;
        let mut spec = self.spec(device, rack, present.as_ref());
        let (interfaces, subnets) = self.interfaces(device, &mut spec);
        let name = device
            .name
            .as_deref()
            .and_then(|name| name.split('.').next())
            .map(str::to_ascii_lowercase);
        let name = name.filter(|name| check_label("name", name).is_ok());
        let states = self.states(device, present.as_ref()).unwrap_or_else(|why| {
            warnings.push(format!("machine `{}` {why}", spec.serial));
            Vec::new()
        });
        let (present_name, present_interfaces) = (
            registry::host_name(self.view, &spec.serial)?,
            registry::interfaces(self.view, &spec.serial)?,
        );
        let is_unchanged = present.as_ref().is_some_and(|machine| machine.spec() == spec)
            && (name.is_none() || name == present_name)
            && interfaces
                .as_ref()
                .is_none_or(|interfaces| *interfaces == present_interfaces);
        let with_status = present.as_ref().filter(|_| !states.is_empty()).map(|machine| {
            let mut spec = machine.spec();
            spec.labels
                .insert(LABEL_STATUS.to_owned(), device.status.value.clone());
            spec
        });
        let declaration = Declaration {
            spec,
            notes: None,
            aliases: name.map(|name| (Alias::Name, name)).into_iter().collect(),
            expect: Some(present.map_or(Revision(0), |machine| machine.modified)),
            interfaces,
        };
        Ok(Desired {
            declaration,
            states,
            subnets,
            is_unchanged,
            with_status,
        })
    }

    fn spec(&self, device: &Device, rack: u32, present: Option<&Machine>) -> Spec {
        let new = || Spec {
            serial: Serial::unpadded(&device.serial),
            rack,
            index: None,
            role: String::new(),
            labels: BTreeMap::new(),
            macs: Vec::new(),
            bmc: None,
        };
        let mut spec = present.map_or_else(new, Machine::spec);
        if spec.rack != rack {
            (spec.rack, spec.index) = (rack, None);
        }
        if let Some(role) = device.role() {
            role.clone_into(&mut spec.role);
        }
        spec.labels
            .insert(LABEL_STATUS.to_owned(), device.status.value.clone());
        spec.labels.extend(
            device
                .site
                .as_ref()
                .map(|site| (LABEL_SITE.to_owned(), site.slug.clone())),
        );
        let mut seen = BTreeSet::new();
        let macs = addressed(device)
            .into_iter()
            .filter_map(|(interface, _)| mac(interface));
        let macs = Vec::from_iter(macs.filter(|mac| seen.insert(*mac)));
        if !macs.is_empty() {
            spec.macs = macs;
        }
        let address = device.oob_ip.as_ref().map(|oob| oob.address.addr());
        if address.is_some() && address != present.and_then(|machine| machine.bmc.as_ref()?.address) {
            let kind = spec.bmc.map_or(BMC_KIND.to_owned(), |bmc| bmc.kind);
            spec.bmc = Some(BmcSpec { kind, address });
        }
        spec
    }

    /// The interfaces of a device, if NetBox has addresses for it, and the subnets that they need.
    fn interfaces(&self, device: &Device, spec: &mut Spec) -> (Option<Vec<Interface>>, Vec<IpNet>) {
        let mut all = addressed(device);
        all.retain(|(_, addresses)| !addresses.is_empty());
        let addresses = Vec::from_iter(
            all.iter()
                .flat_map(|(_, addresses)| addresses.iter().map(IpNet::addr)),
        );
        if addresses.iter().any(|address| self.servers.contains(address)) {
            spec.labels.insert(LABEL_SERVER.to_owned(), "true".to_owned());
        }
        // An address that the plan would give the machine stays an address of the plan.
        let index_of = |address| {
            self.plan
                .as_ref()?
                .slot_of(address)
                .filter(|(rack, _)| *rack == spec.rack)
                .map(|(_, index)| index)
        };
        let index = addresses.iter().find_map(|address| index_of(*address));
        let is_planned = |address: IpAddr| index.is_some() && index_of(address) == index;
        let mut subnets = Vec::new();
        let mut addressing = |address: IpNet| {
            if is_planned(address.addr()) {
                return Addressing::Plan;
            }
            subnets.push(address);
            Addressing::Fixed(address.addr())
        };
        let interfaces = Vec::from_iter(all.into_iter().map(|(interface, addresses)| Interface {
            name: interface.name.clone(),
            mac: mac(interface),
            addresses: addresses.into_iter().map(&mut addressing).collect(),
        }));
        spec.index = index.or(spec.index);
        (
            Some(interfaces).filter(|interfaces| !interfaces.is_empty()),
            subnets,
        )
    }

    /// A status is applied once, when it changes, so that it does not override what machines report in between.
    fn states(&self, device: &Device, present: Option<&Machine>) -> Result<Vec<State>, String> {
        let status = &device.status.value;
        let is_applied = present.is_some_and(|machine| machine.labels.get(LABEL_STATUS) == Some(status));
        let Some(wanted) = self.config.state(status).filter(|_| !is_applied) else {
            return Ok(Vec::new());
        };
        let state = present.map_or(State::Uninitialized, |machine| machine.status.state);
        path(state, wanted).ok_or_else(|| {
            format!("is {status} in NetBox but stays {state}; to return it to service, make it `retired` and then `uninitialized` with `onward machine state`")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use State::*;

    #[test]
    fn a_status_never_retires_a_machine_in_passing_or_returns_it_to_service() {
        assert_eq!(path(Uninitialized, Unreachable), Some(vec![Healthy, Unreachable]));
        assert_eq!(path(Healthy, Retired), Some(vec![Retiring, Retired]));
        assert_eq!(path(Retired, Retiring), Some(vec![]));
        assert_eq!(path(Retiring, Healthy), None);
        assert_eq!(path(Retired, Healthy), None);
    }
}

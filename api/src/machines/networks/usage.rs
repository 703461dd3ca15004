//! How much of a network is in use, and where its addresses conflict.

use crate::convert::Convert;
use crate::machines::names::describe;
use crate::wire::networks::Network;
use onward_node::Member;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::machines::networks::{self, AddressRange, Spec};
use onward_statemachine::machines::registry::{self, Serial};
use onward_statemachine::machines::{ipam, leases};
use onward_statemachine::{Fault, Millis, View};
use std::collections::BTreeMap;
use std::net::IpAddr;

const CONFLICTS_MAX: usize = 20;

/// The machines and leases in a network.
struct Usage {
    assigned: BTreeMap<IpAddr, Serial>,
    leased: Vec<IpAddr>,
}

impl Usage {
    fn of(view: &dyn View, spec: &Spec, now: Millis) -> Result<Self, Fault> {
        let range = spec.cidr.network()..=spec.cidr.broadcast();
        Ok(Usage {
            assigned: registry::addresses_within(view, &range)?.into_iter().collect(),
            leased: leases::held_within(view, &range, now)?,
        })
    }

    /// Each conflict, as a machine and the rest of a sentence about it.
    fn conflicts(&self, view: &dyn View, spec: &Spec) -> Result<Vec<(Serial, String)>, Fault> {
        let mut found = Vec::new();
        for (address, serial) in &self.assigned {
            let objection = spec.objection(*address);
            found.extend(objection.map(|what| (serial.clone(), format!("has {address}, which is {what}"))));
        }
        for address in &self.leased {
            let (Some(serial), Some(lease)) = (self.assigned.get(address), leases::get(view, *address)?)
            else {
                continue;
            };
            let is_own =
                |mac| Ok::<_, Fault>(registry::by_mac(view, mac)?.is_some_and(|it| it.serial == *serial));
            let user = match lease.client {
                Some(mac) if is_own(mac)? => continue,
                Some(mac) => format!("is still leased to {mac}"),
                None => "a DHCP client found in use".to_owned(),
            };
            found.push((serial.clone(), format!("has {address}, which {user}")));
        }
        found.extend(self.plan_mismatch(view, spec)?);
        Ok(found)
    }

    /// A machine to which the address plan gives another prefix length or gateway than the network has.
    fn plan_mismatch(&self, view: &dyn View, spec: &Spec) -> Result<Option<(Serial, String)>, Fault> {
        let Some(ipam::StoredPlan { plan, .. }) = ipam::plan(view)? else {
            return Ok(None);
        };
        for (address, serial) in self
            .assigned
            .iter()
            .filter(|(address, _)| plan.slot_of(**address).is_some())
        {
            let planned = registry::get(view, serial)?
                .map(|machine| machine.addresses)
                .unwrap_or_default();
            if let Some(ipam::Address {
                mask_bits, gateway, ..
            }) = planned.into_iter().find(|it| it.ip == *address)
            {
                let differs =
                    mask_bits != spec.cidr.prefix_len() || spec.gateway.is_some_and(|own| own != gateway);
                let text = format!(
                    "has {address}/{mask_bits} via {gateway} from the address plan, which contradicts the network"
                );
                return Ok(differs.then(|| (serial.clone(), text)));
            }
        }
        Ok(None)
    }
}

/// A network with its usage. Conflicts name a machine only if `may_name` allows it.
pub(super) fn read(
    view: &dyn View,
    network: networks::Network,
    (now, members): (Millis, &[Member]),
    may_name: impl Fn(&Serial) -> bool,
) -> Result<Network, Fault> {
    let spec = network.spec;
    let usage = Usage::of(view, &spec, now)?;
    let mut conflicts = usage.conflicts(view, &spec)?;
    for conflict in crate::machines::server_addresses::conflicts(view, members)? {
        if spec.cidr.contains(&conflict.address) {
            conflicts.push((
                conflict.serial,
                format!("has {}, which server {} uses", conflict.address, conflict.node),
            ));
        }
    }
    let sentence = |(serial, rest): (Serial, String)| {
        if may_name(&serial) {
            return Ok(format!("machine {} {rest}", describe(view, &serial)?));
        }
        Ok(format!("a machine {rest}"))
    };
    Ok(Network {
        addresses: spec.cidr.network().is_ipv4().then(|| spec.size() as u64),
        assigned: usage.assigned.len() as u64,
        pool_addresses: spec.pools.iter().map(AddressRange::size).sum::<u128>() as u64,
        leased: usage.leased.len() as u64,
        conflicts: conflicts
            .into_iter()
            .take(CONFLICTS_MAX)
            .map(sentence)
            .collect::<Result<_, Fault>>()?,
        spec: spec.convert(),
        created: network.created.0,
        modified: network.modified.0,
    })
}

/// One alarm for each network with conflicts. Conflicts with servers have their own alarm.
pub(crate) fn alarms(view: &dyn View, now: Millis) -> Result<Vec<SiteAlarm>, Fault> {
    let mut alarms = Vec::new();
    for networks::Network { spec, .. } in networks::list(view, None, usize::MAX)?.items {
        if let Some((serial, rest)) = Usage::of(view, &spec, now)?.conflicts(view, &spec)?.first() {
            alarms.push(SiteAlarm::AddressConflict {
                network: spec.name.clone(),
                machine: describe(view, serial)?,
                conflict: rest.clone(),
            });
        }
    }
    Ok(alarms)
}

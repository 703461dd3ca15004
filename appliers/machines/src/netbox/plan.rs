//! Compares NetBox's devices with the registered machines.

use super::client::Device;
use super::config::Config;
use super::devices::{Desired, LABEL_STATUS, Site, rack_numbers};
use ipnet::IpNet;
use onward_node::{SyncChange, SyncPlan, tried};
use onward_statemachine::machines::registry::{self, Selector, Serial, State};
use onward_statemachine::machines::{ipam, networks};
use onward_statemachine::{Command, Fault, Outcome, Refusal, Revision, View, every, system};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The maximum number of machines that one synchronization changes, so that it fits into a batch.
const CHANGES_MAX: usize = 500;
/// The maximum number of machines that are skipped because the cluster refuses them.
const REFUSED_MAX: usize = 50;
const NAMED_MAX: usize = 5;

/// The plan, or why there is none. `servers` are the addresses of the cluster's servers.
pub(super) fn plan(
    view: &dyn View,
    config: &Config,
    devices: &[Device],
    servers: &[IpAddr],
) -> Result<Result<SyncPlan, String>, Fault> {
    let racks = match rack_numbers(devices, config.rack_numbers) {
        Ok(racks) => racks,
        Err(why) => return Ok(Err(why)),
    };
    let site = Site {
        view,
        config,
        plan: ipam::plan(view)?.map(|stored| stored.plan),
        servers,
    };
    let mut plan = SyncPlan {
        revision: system::clock(view)?.revision,
        ..SyncPlan::default()
    };
    let serials = by_serial(devices);
    let (mut changed, mut skipped) = (Vec::new(), Vec::new());
    for device in devices {
        let serial = Serial::unpadded(&device.serial);
        // A device is often taken out of its rack when it is decommissioned.
        let rack = match &device.rack {
            Some(rack) => racks.get(&rack.id).copied(),
            None => registry::by_serial(view, &serial)?.map(|machine| machine.rack),
        };
        let is_unique = serials
            .get(&serial.folded())
            .is_some_and(|ids| *ids == [device.id]);
        let Some(rack) = rack.filter(|_| is_unique) else {
            skipped.push(
                device
                    .name
                    .clone()
                    .unwrap_or_else(|| format!("device {}", device.id)),
            );
            continue;
        };
        match site.translate(device, rack, &mut plan.warnings)? {
            desired if desired.is_unchanged => plan.unchanged += 1,
            desired => changed.push(desired),
        }
    }
    plan.warnings.extend(listed(
        "skipped devices without a rack or a unique serial number",
        &skipped,
    ));
    plan.warnings.extend(listed(
        "machines that NetBox does not list are left unchanged",
        &vanished(view, &serials)?,
    ));
    if changed.len() > CHANGES_MAX {
        plan.warnings.push(format!(
            "{} more machines will change in the next synchronization",
            changed.len() - CHANGES_MAX
        ));
        changed.truncate(CHANGES_MAX);
    }
    settle(view, changed, plan)
}

/// The IDs of the devices with each serial number. Devices in a rack take precedence over old records without one.
fn by_serial(devices: &[Device]) -> BTreeMap<String, Vec<u64>> {
    let (mut racked, mut all) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
    for device in devices {
        let ids = if device.rack.is_some() {
            &mut racked
        } else {
            &mut all
        };
        ids.entry(Serial::unpadded(&device.serial).folded())
            .or_default()
            .push(device.id);
    }
    all.extend(racked);
    all.remove("");
    all
}

fn listed(what: &str, names: &[String]) -> Option<String> {
    let more = if names.len() > NAMED_MAX {
        format!(" and {} more", names.len() - NAMED_MAX)
    } else {
        String::new()
    };
    (!names.is_empty()).then(|| format!("{what}: {}{more}", names[..names.len().min(NAMED_MAX)].join(", ")))
}

/// The machines that came from NetBox and are not among these serials.
fn vanished(view: &dyn View, serials: &BTreeMap<String, Vec<u64>>) -> Result<Vec<String>, Fault> {
    let selector = Selector::parse(LABEL_STATUS).expect("a label is a selector");
    let machines: Vec<_> =
        every(|after| registry::list(view, &selector, after, usize::MAX)).collect::<Result<_, _>>()?;
    let missing = machines
        .into_iter()
        .filter(|machine| !serials.contains_key(&machine.serial.folded()));
    Ok(missing.map(|machine| machine.serial.0).collect())
}

/// Completes a plan with the machines that the cluster accepts. One faulty device must not block the others.
fn settle(
    view: &dyn View,
    mut changed: Vec<Desired>,
    mut plan: SyncPlan,
) -> Result<Result<SyncPlan, String>, Fault> {
    for _ in 0..=REFUSED_MAX {
        if changed.is_empty() {
            return Ok(Ok(plan));
        }
        let created = missing_networks(view, &changed)?;
        let commands = commands(&created, &changed);
        let (after, outcome) = tried(view, Command::Batch(commands.clone()))?;
        let Outcome::Refused { refusal, .. } = outcome else {
            add_changes(&mut plan, (view, &after), &created, &changed)?;
            return Ok(Ok(SyncPlan { commands, ..plan }));
        };
        let Some((serial, reason)) = refused_machine(&refusal) else {
            return Ok(Err(refusal.to_string()));
        };
        changed
            .retain_mut(|desired| desired.declaration.spec.serial != *serial || desired.reduce_to_status());
        plan.warnings
            .push(format!("skipped changes to a device: {reason}"));
    }
    Ok(Err(format!(
        "more than {REFUSED_MAX} devices cannot be imported, for example: {}",
        plan.warnings.pop().unwrap_or_default()
    )))
}

fn refused_machine(refusal: &Refusal) -> Option<(&Serial, String)> {
    match refusal {
        Refusal::Batch { refusal, .. } => refused_machine(refusal),
        Refusal::Registry(refusal) => Some((refusal.serial()?, refusal.to_string())),
        _ => None,
    }
}

/// A network for each subnet that overlaps no other. Larger subnets come first.
fn missing_networks(view: &dyn View, changed: &[Desired]) -> Result<Vec<networks::Spec>, Fault> {
    let subnets = changed.iter().flat_map(|desired| &desired.subnets);
    let subnets = BTreeSet::from_iter(subnets.map(|subnet| (subnet.prefix_len(), subnet.trunc())));
    let mut created: Vec<networks::Spec> = Vec::new();
    for (_, cidr) in subnets {
        if created.iter().all(|other| !other.cidr.contains(&cidr))
            && networks::overlapping(view, cidr, 1)?.is_empty()
        {
            created.push(networks::Spec {
                name: name_of(cidr),
                cidr,
                ..networks::Spec::default()
            });
        }
    }
    Ok(created)
}

/// `net-10-20-0-0-24`, as `onward machine import` names it.
fn name_of(cidr: IpNet) -> String {
    let text = cidr.to_string();
    let parts = text.split(['.', ':', '/']).filter(|part| !part.is_empty());
    Vec::from_iter(["net"].into_iter().chain(parts)).join("-")
}

fn commands(created: &[networks::Spec], changed: &[Desired]) -> Vec<Command> {
    let create = |spec: &networks::Spec| networks::Command::Set {
        spec: spec.clone(),
        expect: Some(Revision(0)),
    };
    let mut commands = Vec::from_iter(created.iter().map(create).map(Command::Networks));
    let machines = changed
        .iter()
        .map(|desired| desired.declaration.clone())
        .collect();
    commands.push(Command::Registry(registry::Command::arrange(machines, true)));
    for Desired {
        declaration, states, ..
    } in changed
    {
        commands.extend(states.iter().map(|state| {
            Command::Registry(registry::Command::SetState {
                serial: declaration.spec.serial.clone(),
                state: *state,
                reason: format!(
                    "the device is {} in NetBox",
                    declaration.spec.labels[LABEL_STATUS]
                ),
                expect: None,
            })
        }));
    }
    commands
}

fn add_changes(
    plan: &mut SyncPlan,
    (before, after): (&dyn View, &dyn View),
    created: &[networks::Spec],
    changed: &[Desired],
) -> Result<(), Fault> {
    for networks::Spec { name, cidr, .. } in created {
        let fields = vec![("cidr".to_owned(), Value::Null, json!(cidr))];
        plan.changes.push(SyncChange {
            kind: "network",
            name: name.clone(),
            is_new: true,
            fields,
        });
        plan.warnings.push(format!(
            "NetBox has no gateway for {cidr}; set it with `onward network set {name} --gateway ADDRESS`"
        ));
    }
    for Desired {
        declaration, states, ..
    } in changed
    {
        let serial = &declaration.spec.serial;
        let ((old, old_addresses), (new, new_addresses)) =
            (describe(before, serial)?, describe(after, serial)?);
        let loses_address = old_addresses
            .iter()
            .any(|address| !new_addresses.contains(address));
        plan.disruptions += usize::from(loses_address || states.contains(&State::Retiring));
        let value = |fields: &BTreeMap<String, Value>, field| fields.get(field).cloned().unwrap_or_default();
        let fields = new
            .keys()
            .map(|field| (field.clone(), value(&old, field), value(&new, field)));
        plan.changes.push(SyncChange {
            kind: "machine",
            name: serial.0.clone(),
            is_new: old.is_empty(),
            fields: fields.filter(|(_, from, to)| from != to).collect(),
        });
    }
    Ok(())
}

/// The fields of a machine that a synchronization can change, and its addresses.
fn describe(view: &dyn View, serial: &Serial) -> Result<(BTreeMap<String, Value>, Vec<IpAddr>), Fault> {
    let Some(machine) = registry::get(view, serial)? else {
        return Ok(Default::default());
    };
    let addresses = registry::ips(view, &machine)?;
    let interfaces = registry::interfaces(view, serial)?
        .into_iter()
        .map(|interface| match interface.mac {
            Some(mac) => format!("{} ({mac})", interface.name),
            None => interface.name,
        });
    let fields = [
        ("name", json!(registry::host_name(view, serial)?)),
        ("rack", json!(machine.rack)),
        ("role", json!(machine.role)),
        ("state", json!(machine.status.state.name())),
        ("macs", json!(machine.macs)),
        ("interfaces", json!(Vec::from_iter(interfaces))),
        ("addresses", json!(addresses)),
        ("bmc.address", json!(machine.bmc.and_then(|bmc| bmc.address))),
    ];
    let labels = machine
        .labels
        .into_iter()
        .map(|(key, value)| (format!("labels.{key}"), json!(value)));
    Ok((
        fields
            .into_iter()
            .map(|(field, value)| (field.to_owned(), value))
            .chain(labels)
            .collect(),
        addresses,
    ))
}

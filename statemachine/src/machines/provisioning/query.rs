use super::Hardware;
use super::types::*;
use crate::core::{Fault, NodeId, Range, View, Violation};
use crate::deployments::agents::{self, Agent};
use crate::log::system;
use crate::machines::power;
use crate::machines::registry::{self, MacAddress, Machine, Serial, State};
use std::net::SocketAddr;

pub fn is_enabled(view: &dyn View) -> Result<bool, Fault> {
    Ok(system::gate(view)?.feature_level >= FEATURE_LEVEL)
}

pub fn get(view: &dyn View, serial: &Serial) -> Result<Record, Fault> {
    Ok(RECORDS.get(view, &serial.0)?.unwrap_or_default())
}

/// The machines with an open task, a conflict or a boot failure.
pub fn open(view: &dyn View) -> Result<Vec<(Serial, Record)>, Fault> {
    let serials = OPEN.list(view, &Range::all(), usize::MAX)?.into_iter();
    serials
        .map(|(serial, ())| {
            RECORDS
                .expect(view, &serial)
                .map(|record| (Serial(serial), record))
        })
        .collect()
}

pub fn discovered_hardware(view: &dyn View, mac: MacAddress) -> Result<Option<Hardware>, Fault> {
    DISCOVERED.get(view, &mac)
}

/// The result of its last inspection, which may have preceded its registration.
pub fn hardware(view: &dyn View, machine: &Machine) -> Result<Option<Hardware>, Fault> {
    match HARDWARE.get(view, &machine.serial.0)? {
        None => machine
            .macs
            .iter()
            .find_map(|mac| DISCOVERED.get(view, mac).transpose())
            .transpose(),
        found => Ok(found),
    }
}

/// Includes agents that joined with an ordinary invitation, which only their address or name ties to the machine.
pub fn agents_on(view: &dyn View, machine: &Machine) -> Result<Vec<(NodeId, Agent)>, Fault> {
    let ips = registry::ips(view, machine)?;
    let name = if is_enabled(view)? {
        registry::host_name(view, &machine.serial)?
    } else {
        None
    };
    let is_on = |agent: &Agent| match (&agent.machine, &agent.registration) {
        (Some(serial), _) => *serial == machine.serial,
        (None, _) if name.as_ref() == Some(&agent.name) => true,
        (None, Some(it)) => it
            .address
            .parse::<SocketAddr>()
            .is_ok_and(|address| ips.contains(&address.ip())),
        (None, None) => false,
    };
    Ok(agents::list(view)?
        .into_iter()
        .filter(|(_, agent)| is_on(agent))
        .collect())
}

/// Whether a machine is to boot the templates that select `state=retiring`.
pub fn wipes_by_template(view: &dyn View, machine: &Machine) -> Result<bool, Fault> {
    if machine.status.state != State::Retiring {
        return Ok(false);
    }
    if is_enabled(view)? {
        let task = get(view, &machine.serial)?.task;
        return Ok(task
            .is_some_and(|it| it.plan.image.is_none() && matches!(it.phase, Phase::Armed | Phase::Running)));
    }
    let order = power::get(view, &machine.serial)?.map(|power| power.order);
    Ok(
        order.is_some_and(|it| it.at >= machine.status.since && it.reason == WIPE_REASON)
            && agents_on(view, machine)?.is_empty(),
    )
}

pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let records = RECORDS.list(view, &Range::all(), usize::MAX)?;
    let open = records
        .iter()
        .filter(|(_, record)| record.is_open())
        .map(|(serial, _)| (serial.clone(), ()));
    if !open.eq(OPEN.list(view, &Range::all(), usize::MAX)?) {
        violations.push(Violation::new(
            "provisioning",
            "the index of open tasks does not match the tasks".to_owned(),
        ));
    }
    for (serial, _) in records {
        if registry::get(view, &Serial::new(&serial))?.is_none() {
            violations.push(Violation::new(
                "provisioning",
                format!("machine `{serial}` has a provisioning record, but does not exist"),
            ));
        }
    }
    Ok(())
}

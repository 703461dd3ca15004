//! `onward machine set`: changes what is named, and keeps the rest.

use super::{import, interfaces, shown};
use crate::shell::{Failure, Result, Session};
use clap::{ArgGroup, Args};
use onward_api_client::spelling;
use onward_api_client::wire::Command;
use onward_api_client::wire::interfaces::{Interface, PLAN};
use onward_api_client::wire::latest::machines::{Arrange, Declare};

/// Arguments of `machine set`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
pub struct Set {
    /// The serial number or name of the machine
    serial: String,
    /// The host name, which must be unique within the site; '' removes it
    #[arg(long, group = "change")]
    name: Option<String>,
    /// Move the machine to this rack, which changes any addresses that come from the address plan
    #[arg(long, value_name = "NUMBER", group = "change")]
    rack: Option<u32>,
    /// The index in the rack; defaults to the lowest free index when moving to another rack
    #[arg(long, value_name = "NUMBER", group = "change")]
    index: Option<u32>,
    /// The machine's role
    #[arg(long, group = "change")]
    role: Option<String>,
    /// The MAC address of a network interface; may be repeated. Replaces all current ones; '' removes them
    #[arg(long, value_name = "ADDRESS", group = "change")]
    mac: Vec<String>,
    /// Add or change a network interface; may be repeated. Each item is an IP address, a network (for its next free address),
    /// `plan`, or the interface's MAC address
    #[arg(long, value_name = "NAME=ITEM,...", value_parser = interfaces::parse, group = "change")]
    interface: Vec<Interface>,
    /// Remove a network interface; may be repeated
    #[arg(long, value_name = "NAME", group = "change")]
    remove_interface: Vec<String>,
    /// The DHCP client identifier (option 61), as text or as bytes such as 01:52:54:00:00:00:01; '' removes it
    #[arg(long, value_name = "ID", group = "change")]
    client_id: Option<String>,
    /// The switch port reported in DHCP option 82, as CIRCUIT or CIRCUIT@SWITCH; '' removes it
    #[arg(long, value_name = "PORT", group = "change")]
    switch_port: Option<String>,
    /// Skip the confirmation prompt when interfaces replace the addresses from the address plan
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    let present = session.client.machine_get(&arguments.serial).await?.value;
    let mut machine = present.spec();
    machine.rack = arguments.rack.unwrap_or(machine.rack);
    machine.role = arguments.role.unwrap_or(machine.role);
    if !arguments.mac.is_empty() {
        machine.macs = arguments.mac.into_iter().filter(|mac| !mac.is_empty()).collect();
    }
    let keeps_plan = |interface: &Interface| interface.addresses.iter().any(|address| address == PLAN);
    if let Some(planned) = present.addresses.first()
        && present.interfaces.is_empty()
        && !arguments.interface.is_empty()
        && !arguments.interface.iter().any(keeps_plan)
    {
        session.output.message(
            "to keep the address from the address plan, add an interface such as `--interface eth0=plan`",
        );
        session.output.confirm(
            &format!(
                "remove the address {} from machine {}",
                planned.ip, present.serial
            ),
            arguments.yes,
        )?;
    }
    if !arguments.interface.is_empty() || !arguments.remove_interface.is_empty() {
        machine.interfaces = Some(changed(
            present.interfaces,
            arguments.interface,
            &arguments.remove_interface,
            &machine.macs,
        )?);
    }
    // Without an index, the cluster keeps the present one where it can.
    machine.index = arguments.index;
    (machine.client_id, machine.switch_port) = (arguments.client_id, arguments.switch_port);
    machine.name = arguments.name.or(present.name);
    let name = machine.name.clone().filter(|name| !name.is_empty());
    let machines = vec![Declare {
        machine,
        expect_revision: Some(present.modified),
    }];
    let placed = import::place(session, vec![Command::MachineArrange(Arrange { machines })]).await?;
    for placement in &placed.value.placements {
        for lost in present
            .addresses
            .iter()
            .filter(|address| placement.addresses.iter().all(|kept| kept.ip != address.ip))
        {
            session.output.message(&format!(
                "{} no longer has the address {}",
                placement.serial, lost.ip
            ));
        }
    }
    session
        .output
        .show(&placed, |placed| shown::placed(&placed.value.placements, &[name]))
}

fn changed(
    mut all: Vec<Interface>,
    given: Vec<Interface>,
    removed: &[String],
    macs: &[String],
) -> Result<Vec<Interface>> {
    if let Some(name) = removed
        .iter()
        .find(|name| all.iter().all(|interface| interface.name != **name))
    {
        return Err(Failure::Refused(format!("the machine has no interface `{name}`")));
    }
    all.retain(|interface| !removed.contains(&interface.name));
    for interface in &mut all {
        // An interface would add its MAC address to the machine again.
        interface.mac.take_if(|own| {
            !macs
                .iter()
                .any(|mac| spelling::mac_address(mac).as_ref() == Some(own))
        });
    }
    for interface in given {
        interfaces::merge(&mut all, interface);
    }
    Ok(all)
}

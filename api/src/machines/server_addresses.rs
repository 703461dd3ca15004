//! Keeps the address plan from giving the address of a server to a machine.
//!
//! The state machine does not know the members, so the API checks commands before it proposes them. A conflict that arises
//! anyway, as when a server joins at a machine's address, is an alarm, and DHCP withholds the address.

use super::names::describe;
use crate::manifest::tried;
use crate::server::app::App;
use crate::server::problem::{Code, Problem};
use onward_node::Member;
use onward_node::alarms::SiteAlarm;
use onward_statemachine::machines::ipam;
use onward_statemachine::machines::registry::{self, LABEL_SERVER, Serial};
use onward_statemachine::{Command, Fault, NodeId, View};
use std::net::IpAddr;

/// The code of any address that is in use.
const ADDRESS_TAKEN: Code = Code::new(
    409,
    "machine_address_taken",
    "An Onward server has the IP address.",
);

/// A machine that has the address of a server.
#[derive(PartialEq, Eq)]
pub(super) struct Conflict {
    pub serial: Serial,
    pub address: IpAddr,
    pub node: NodeId,
}

pub(super) fn conflicts(view: &dyn View, members: &[Member]) -> Result<Vec<Conflict>, Fault> {
    let mut found = Vec::new();
    for member in members {
        for address in member.addresses() {
            let Some(machine) = registry::by_address(view, address)? else {
                continue;
            };
            // A declared BMC address may be that of a simulator or a proxy on a server.
            let is_declared = machine
                .bmc
                .as_ref()
                .is_some_and(|bmc| !bmc.planned && bmc.address == Some(address));
            if !is_declared && !machine.is_server() {
                found.push(Conflict {
                    serial: machine.serial,
                    address,
                    node: member.id,
                });
            }
        }
    }
    Ok(found)
}

fn assigns_addresses(command: &Command) -> bool {
    use registry::Command::{Arrange, Connect, Declare, DeclareWithNotes, Register, RegisterWithNotes};
    matches!(
        command,
        Command::Ipam(ipam::Command::SetPlan { .. })
            | Command::Registry(
                Register { .. }
                    | RegisterWithNotes { .. }
                    | Declare { .. }
                    | DeclareWithNotes { .. }
                    | Arrange { .. }
                    | Connect { .. }
            )
    )
}

/// Refuses commands that would cause a new conflict.
pub(crate) fn check(app: &App, commands: &[Command]) -> Result<(), Problem> {
    if !commands.iter().any(assigns_addresses) {
        return Ok(());
    }
    let members = app.dependencies.cluster.status().members;
    let is_about_machines = |command: &&Command| {
        matches!(
            command,
            Command::Ipam(_) | Command::Registry(_) | Command::Networks(_)
        )
    };
    let batch = Command::Batch(commands.iter().filter(is_about_machines).cloned().collect());
    let new = app.dependencies.reader.read(|view| {
        let before = conflicts(view, &members)?;
        let after = conflicts(&tried(view, batch)?.0, &members)?;
        Ok(after.into_iter().find(|conflict| !before.contains(conflict)))
    });
    let Some(Conflict {
        serial,
        address,
        node,
    }) = new
    else {
        return Ok(());
    };
    Err(ADDRESS_TAKEN.because(format!(
        "machine `{serial}` would be assigned {address}, which server {node} already uses; choose another \
         address or index, reserve the address in its network, or add the label `{LABEL_SERVER}=true` if the machine is that server"
    )))
}

/// An alarm for each machine that has the address of a server.
pub(crate) fn alarms(view: &dyn View, members: &[Member]) -> Result<Vec<SiteAlarm>, Fault> {
    let alarm = |conflict: Conflict| {
        Ok(SiteAlarm::ServerAddressTaken {
            machine: describe(view, &conflict.serial)?,
            serial: conflict.serial.0,
            address: conflict.address,
            node: conflict.node,
        })
    };
    conflicts(view, members)?.into_iter().map(alarm).collect()
}

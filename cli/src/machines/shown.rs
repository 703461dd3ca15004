//! Machines as people read them.

use super::{discovered, interfaces};
use crate::shell::{Cell, Details, Table, Tone, age, exact, joined};
use onward_api_client::wire::Time;
use onward_api_client::wire::interfaces::AssignedAddress;
use onward_api_client::wire::latest::machines::{Machine, Placement};

/// A row with the name behind the serial, where a table has names.
fn named<T>(mut row: Vec<T>, name: Option<T>) -> Vec<T> {
    row.splice(1..1, name);
    row
}

pub(super) fn table(machines: &[Machine], now: Time) -> Table {
    let has_names = machines.iter().any(|machine| machine.name.is_some());
    let mut table = Table::new(
        &named(
            vec!["SERIAL", "RACK", "INDEX", "ROLE", "STATE", "ADDRESS", "SINCE"],
            has_names.then_some("NAME"),
        ),
        &["BMC", "MACS", "LABELS", "NOTES", "BOOT", "MODIFIED"],
    );
    for machine in machines {
        let bmc = machine.bmc.as_ref();
        let row = vec![
            Cell::from(&machine.serial),
            Cell::from(machine.rack),
            Cell::from(machine.index),
            Cell::from(&machine.role),
            match machine.lock {
                Some(_) => Cell::toned(format!("{}, locked", machine.state), Tone::Bad),
                None => state_cell(&machine.state),
            },
            Cell::maybe(addresses(machine).first().map(|address| address.ip)),
            Cell::from(age(machine.status.since, now)),
            Cell::maybe(bmc.and_then(|bmc| bmc.address)),
            Cell::from(machine.macs.join(",")),
            Cell::from(joined(&machine.labels)),
            Cell::from(noted(machine)),
            Cell::maybe(
                machine
                    .progress
                    .as_ref()
                    .map(|step| discovered::progress(step, now)),
            ),
            Cell::from(machine.modified),
        ];
        table.push(named(row, has_names.then(|| Cell::maybe(machine.name.as_ref()))));
    }
    table
}

/// A machine's notes on one line.
fn noted(machine: &Machine) -> String {
    let notes = machine.notes.iter();
    let notes: Vec<String> = notes.map(|(title, text)| format!("{title}: {text}")).collect();
    notes.join("; ").replace('\n', " ")
}

fn state_cell(state: &str) -> Cell {
    let tone = match state {
        "healthy" => Tone::Good,
        "unhealthy" | "unreachable" => Tone::Bad,
        "retired" => Tone::Dim,
        _ => Tone::Fair,
    };
    Cell::toned(state, tone)
}

/// All addresses of a machine, whether or not it declares interfaces.
pub(super) fn addresses(machine: &Machine) -> Vec<AssignedAddress> {
    if !machine.assigned.is_empty() {
        return machine.assigned.clone();
    }
    let planned = machine.addresses.iter().map(|own| AssignedAddress {
        ip: own.ip.into(),
        mask_bits: own.mask_bits,
        gateway: Some(own.gateway.into()),
        network: None,
        vlan: None,
        interface: None,
    });
    planned.collect()
}

pub(super) fn details(machine: &Machine) -> Details {
    let addresses = addresses(machine).into_iter().map(|own| {
        let gateway = own.gateway.map(|gateway| format!(" via {gateway}"));
        let network = own.network.map(|network| format!(" in {network}"));
        format!(
            "{}/{}{}{}",
            own.ip,
            own.mask_bits,
            gateway.unwrap_or_default(),
            network.unwrap_or_default()
        )
    });
    let bmc = machine.bmc.as_ref().map(|bmc| match bmc.address {
        Some(address) => format!("{} at {address}", bmc.kind),
        None => bmc.kind.clone(),
    });
    let status = &machine.status;
    Details::default()
        .field("serial", &machine.serial)
        .field("name", Cell::maybe(machine.name.as_ref()))
        .field("rack", machine.rack)
        .field("index", machine.index)
        .field("role", &machine.role)
        .field("state", state_cell(&machine.state))
        .field("since", exact(status.since))
        .field("set by", &status.by)
        .field("reason", &status.reason)
        .field("addresses", addresses.collect::<Vec<_>>().join(", "))
        .field(
            "interfaces",
            Vec::from_iter(machine.interfaces.iter().map(interfaces::text)).join(" "),
        )
        .field(
            "locked",
            Cell::maybe(
                machine
                    .lock
                    .as_ref()
                    .map(|lock| format!("since {} by {}: {}", exact(lock.at), lock.by, lock.reason)),
            ),
        )
        .field("bmc", Cell::maybe(bmc))
        .field("macs", machine.macs.join(", "))
        .field("client id", Cell::maybe(machine.client_id.as_ref()))
        .field("switch port", Cell::maybe(machine.switch_port.as_ref()))
        .field("labels", joined(&machine.labels))
        .field("notes", noted(machine))
        .field(
            "boot",
            Cell::maybe(
                machine
                    .progress
                    .as_ref()
                    .map(|step| format!("{} {} at {}", step.stage, step.text, exact(step.at))),
            ),
        )
        .field("registered", exact(machine.registered_at))
        .field("generation", machine.generation)
        .field("created", machine.created)
        .field("modified", machine.modified)
}

/// Where machines with these names were put.
pub(super) fn placed(placements: &[Placement], names: &[Option<String>]) -> Table {
    let has_names = names.iter().any(Option::is_some);
    let titles = vec!["SERIAL", "RACK", "INDEX", "ADDRESS", "BMC"];
    let mut table = Table::new(&named(titles, has_names.then_some("NAME")), &[]);
    for (placement, name) in placements.iter().zip(names) {
        let row = vec![
            Cell::from(&placement.serial),
            Cell::from(placement.rack),
            Cell::from(placement.index),
            Cell::maybe(placement.addresses.first().map(|address| address.ip)),
            Cell::maybe(placement.bmc_address),
        ];
        table.push(named(row, has_names.then(|| Cell::maybe(name.as_ref()))));
    }
    table
}

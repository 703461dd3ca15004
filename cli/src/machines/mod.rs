//! `onward machine`: machines and their address plan.

mod address_plan;
pub(crate) mod asset;
pub(crate) mod boot;
mod chosen;
mod discovered;
mod hardware;
mod import;
pub(crate) mod inventory;
mod leases;
mod power;
mod reboot;

use crate::shell::{
    Cell, Details, LabelChange, Result, Session, Table, Tone, age, changes_of, commands, exact, examples,
    joined, label_change, pair, unique,
};
use clap::Args;
use onward_api::wire::Time;
use onward_api::wire::latest::machines::{
    Bmc, BmcSpec, Labels, Machine, Placement, Reason, Spec, StateChange,
};
use std::net::IpAddr;

commands! {
    /// Commands on machines.
    Command by run {
        /// List machines
        #[command(visible_alias = "ls", after_help = examples![
            "machine list",
            "machine list -l role=worker -o json",
            "machine list -l 'zone in (east, west),!broken' --field rack=3",
            "machine list --note 'AG Schmidt'",
        ])]
        List(List) => list,
        /// Show a machine
        #[command(after_help = examples!["machine get S1001", "machine get S1001 -o yaml"])]
        Get(Get) => get,
        /// Register a machine
        #[command(after_help = examples![
            "machine register S1001 --rack 3 --role worker",
            "machine register S1002 --rack 3 --role boot -l zone=east --mac 52:54:00:00:00:01 --bmc-kind redfish",
        ])]
        Register(Register) => register,
        /// Register all machines of a CSV inventory, or none of them
        #[command(
            after_help = examples![
                "machine import rack-3.csv",
                "machine import - --role worker -l zone=east < rack-3.csv",
            ],
            after_long_help = import::HELP
        )]
        Import(import::Import) => import::run,
        /// Set and remove labels
        #[command(after_help = examples!["machine label S1001 zone=east gpu-"])]
        Label(Label) => label,
        /// Set and remove notes, which are free text
        #[command(after_help = examples!["machine note S1001 'owner=AG Schmidt' 'bought=May 2024'", "machine note S1001 bought-"])]
        Note(Note) => note,
        /// Set the lifecycle state of a machine
        #[command(after_help = examples![
            "machine state S1001 healthy",
            "machine state S1001 unhealthy --reason 'two disks lost'",
        ])]
        State(State) => state,
        /// Retire machines: take them out of service
        #[command(after_help = examples!["machine retire S1001 --reason 'lease ended'", "machine retire S1001 S1002 --yes"])]
        Retire(Retire) => retire,
        /// Delete retired machines
        #[command(visible_alias = "rm", after_help = examples!["machine delete S1001", "machine delete S1001 S1002 --yes"])]
        Delete(Delete) => delete,
        /// Switch machines on and off, by their management controllers
        #[command(after_help = examples![
            "machine power on S1001 S1002",
            "machine power cycle S1001 --boot http",
            "machine power status -l zone=east",
        ])]
        Power(power::Switch) => power::power,
        /// Reboot many machines, a few at a time
        #[command(subcommand, after_help = examples![
            "machine reboot start -l zone=east --at-once 5 --by rack --ready 15m",
            "machine reboot list",
        ])]
        Reboot(reboot::Command) => reboot::run,
        /// Install machines anew, a few at a time: each boots over the network, and is done when it reports
        #[command(after_help = examples![
            "machine update -l zone=east --at-once 5 --by rack --reason 'debian 12.6'",
            "machine update S1001 --boot http --ready 1h",
        ])]
        Update(reboot::Begin) => reboot::update,
        /// Show identity, firmware and sensors of a machine, from its management controller
        #[command(after_help = examples!["machine hardware S1001", "machine hardware S1001 -o json"])]
        Hardware(Get) => hardware::hardware,
        /// List the machines that boot here and are not registered
        #[command(after_help = examples!["machine discovered", "machine discovered --forget 52:54:00:00:00:01"])]
        Discovered(discovered::ListDiscovered) => discovered::discovered,
        /// List the addresses that DHCP gave to machines which are not registered
        #[command(after_help = examples!["machine leases"])]
        Leases(leases::Leases) => leases::leases,
        /// Show or set the address plan, from which machines get their addresses
        #[command(
            subcommand,
            after_help = examples!["machine plan get", "machine plan set -f plan.yaml"],
            after_long_help = address_plan::HELP
        )]
        Plan(address_plan::Command) => address_plan::run,
    }
}

/// Arguments of `machine list`.
#[derive(Debug, Args)]
pub struct List {
    /// Only machines with these labels: role=worker, disk!=hdd, zone in (a, b), env notin (test), gpu, !broken
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Vec<String>,
    /// Only machines with these fields: serial, rack, index, role, state
    #[arg(long, value_name = "FIELD=VALUE")]
    field: Vec<String>,
    /// Only machines with this text in a note, in any letter case
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// The most items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `machine get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The serial of the machine
    serial: String,
}

/// Arguments of `machine register`.
#[derive(Debug, Args)]
pub struct Register {
    /// The serial of the machine
    serial: String,
    /// The number of the rack
    #[arg(long, value_name = "NUMBER")]
    rack: u32,
    /// The role of the machine; `boot` is the first machine of a rack
    #[arg(long)]
    role: String,
    /// The index of the machine in its rack, by default the lowest free one
    #[arg(long, value_name = "NUMBER")]
    index: Option<u32>,
    /// A label; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    label: Vec<(String, String)>,
    /// The hardware address of a network interface; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    mac: Vec<String>,
    /// The kind of the management controller (BMC): redfish, iDRAC-9
    #[arg(long, value_name = "KIND")]
    bmc_kind: Option<String>,
    /// The address of the management controller, by default computed from the address plan
    #[arg(long, value_name = "ADDRESS", requires = "bmc_kind")]
    bmc_address: Option<IpAddr>,
}

/// Arguments of `machine label`.
#[derive(Debug, Args)]
pub struct Label {
    /// The serial of the machine
    serial: String,
    /// KEY=VALUE to set a label, KEY- to remove it
    #[arg(required = true, value_name = "CHANGE", value_parser = label_change)]
    changes: Vec<LabelChange>,
    /// Only if the machine was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `machine note`.
#[derive(Debug, Args)]
pub struct Note {
    /// The serial of the machine
    serial: String,
    /// TITLE=TEXT to set a note, TITLE- to remove it
    #[arg(required = true, value_name = "CHANGE", value_parser = label_change)]
    changes: Vec<LabelChange>,
}

/// Arguments of `machine state`.
#[derive(Debug, Args)]
pub struct State {
    /// The serial of the machine
    serial: String,
    /// The new state: uninitialized, healthy, unhealthy, unreachable, updating, retiring or retired
    state: String,
    /// The reason, which is recorded
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Only if the machine was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `machine retire`.
#[derive(Debug, Args)]
pub struct Retire {
    /// The serials of the machines
    #[arg(required = true, value_name = "SERIAL")]
    serials: Vec<String>,
    /// The reason, which is recorded
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Skip the confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Arguments of `machine delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The serials of the machines
    #[arg(required = true, value_name = "SERIAL")]
    serials: Vec<String>,
    /// Skip the confirmation
    #[arg(short, long)]
    yes: bool,
}

async fn get(session: &mut Session<'_>, Get { serial }: Get) -> Result {
    let machine = session.client.machine_get(&serial).await?;
    session.output.show(&machine, |machine| details(&machine.value))
}

async fn state(session: &mut Session<'_>, arguments: State) -> Result {
    let State {
        serial,
        state,
        reason,
        expect,
    } = arguments;
    let change = StateChange { state, reason };
    let done = session.client.machine_set_state(&serial, &change, expect).await?;
    let state = change.state;
    session.output.done(&done, |done| {
        format!("machine {serial} is {state} at revision {}", done.revision)
    })
}

async fn list(session: &mut Session<'_>, arguments: List) -> Result {
    let now = session.now;
    let (selector, fields) = (arguments.selector.join(","), arguments.field.join(","));
    let wanted = arguments.note.map(|text| text.to_lowercase());
    // Notes are searched on the client, so all machines must be fetched.
    let limit = arguments.limit.filter(|_| wanted.is_none());
    let mut machines = session
        .list(limit, async |client, page| {
            client.machine_list(&selector, &fields, page).await
        })
        .await?;
    if let Some(wanted) = &wanted {
        let noted = |machine: &Machine| {
            let mut notes = machine.notes.values();
            notes.any(|text| text.to_lowercase().contains(wanted))
        };
        machines.items.retain(noted);
        machines.items.truncate(arguments.limit.unwrap_or(usize::MAX));
    }
    session
        .output
        .show(&machines, |machines| table(&machines.items, now))
}

async fn register(session: &mut Session<'_>, arguments: Register) -> Result {
    let address = arguments.bmc_address;
    let mut spec = Spec::new(arguments.serial, arguments.rack, arguments.role);
    spec.index = arguments.index;
    spec.labels = unique("label", arguments.label)?;
    spec.macs = arguments.mac;
    spec.bmc = arguments.bmc_kind.map(|kind| BmcSpec { kind, address });
    let placed = session.client.machine_register(vec![spec]).await?;
    session
        .output
        .show(&placed, |placed| self::placed(&placed.value.placements))
}

async fn label(session: &mut Session<'_>, arguments: Label) -> Result {
    let (set, remove) = changes_of(arguments.changes)?;
    let serial = arguments.serial;
    let done = session
        .client
        .machine_set_labels(&serial, &Labels { set, remove }, arguments.expect)
        .await?;
    session.output.done(&done, |done| {
        format!("machine {serial} labelled at revision {}", done.revision)
    })
}

async fn note(session: &mut Session<'_>, arguments: Note) -> Result {
    let machine = session.client.machine_get(&arguments.serial).await?.value;
    let mut notes = machine.notes;
    for change in arguments.changes {
        match change {
            LabelChange::Set(title, text) => notes.insert(title, text),
            LabelChange::Remove(title) => notes.remove(&title),
        };
    }
    let declared = |bmc: Bmc| BmcSpec {
        kind: bmc.kind,
        address: bmc.address.filter(|_| !bmc.planned),
    };
    let mut spec = Spec::new(machine.serial, machine.rack, machine.role);
    spec.index = Some(machine.index);
    spec.labels = machine.labels;
    spec.macs = machine.macs;
    spec.bmc = machine.bmc.map(declared);
    spec.notes = Some(notes);
    let done = session
        .client
        .machine_declare(&spec, Some(machine.modified))
        .await?;
    session.output.done(&done, |done| {
        format!(
            "notes of machine {} set at revision {}",
            spec.serial, done.revision
        )
    })
}

async fn retire(session: &mut Session<'_>, arguments: Retire) -> Result {
    session
        .output
        .confirm(&format!("retire {}", arguments.serials.join(", ")), arguments.yes)?;
    let reason = Reason {
        reason: arguments.reason,
    };
    for serial in &arguments.serials {
        let done = session.client.machine_retire(serial, &reason).await?;
        session.output.done(&done, |done| {
            format!("machine {serial} is retiring at revision {}", done.revision)
        })?;
    }
    Ok(())
}

async fn delete(session: &mut Session<'_>, arguments: Delete) -> Result {
    session
        .output
        .confirm(&format!("delete {}", arguments.serials.join(", ")), arguments.yes)?;
    for serial in &arguments.serials {
        let done = session.client.machine_delete(serial).await?;
        session.output.done(&done, |done| {
            format!("machine {serial} deleted at revision {}", done.revision)
        })?;
    }
    Ok(())
}

fn table(machines: &[Machine], now: Time) -> Table {
    let mut table = Table::new(
        &["SERIAL", "RACK", "INDEX", "ROLE", "STATE", "ADDRESS", "SINCE"],
        &["BMC", "MACS", "LABELS", "NOTES", "BOOT", "MODIFIED"],
    );
    for machine in machines {
        let bmc = machine.bmc.as_ref();
        table.push(vec![
            Cell::from(&machine.serial),
            Cell::from(machine.rack),
            Cell::from(machine.index),
            Cell::from(&machine.role),
            state_cell(&machine.state),
            Cell::maybe(machine.addresses.first().map(|address| address.ip)),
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
        ]);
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

fn details(machine: &Machine) -> Details {
    let addresses = machine
        .addresses
        .iter()
        .map(|own| format!("{}/{} via {}", own.ip, own.mask_bits, own.gateway));
    let bmc = machine.bmc.as_ref().map(|bmc| match bmc.address {
        Some(address) => format!("{} at {address}", bmc.kind),
        None => bmc.kind.clone(),
    });
    let status = &machine.status;
    Details::default()
        .field("serial", &machine.serial)
        .field("rack", machine.rack)
        .field("index", machine.index)
        .field("role", &machine.role)
        .field("state", state_cell(&machine.state))
        .field("since", exact(status.since))
        .field("set by", &status.by)
        .field("reason", &status.reason)
        .field("addresses", addresses.collect::<Vec<_>>().join(", "))
        .field("bmc", Cell::maybe(bmc))
        .field("macs", machine.macs.join(", "))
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

pub(crate) fn placed(placements: &[Placement]) -> Table {
    let mut table = Table::new(&["SERIAL", "RACK", "INDEX", "ADDRESS", "BMC"], &[]);
    for placement in placements {
        table.push(vec![
            Cell::from(&placement.serial),
            Cell::from(placement.rack),
            Cell::from(placement.index),
            Cell::maybe(placement.addresses.first().map(|address| address.ip)),
            Cell::maybe(placement.bmc_address),
        ]);
    }
    table
}

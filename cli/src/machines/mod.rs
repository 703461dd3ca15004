//! `onward machine`: machines and their address plan.

pub(crate) mod address_plan;
mod ansible;
pub(crate) mod asset;
pub(crate) mod boot;
mod changes;
mod chosen;
mod discovered;
mod disk_keys;
mod hardware;
mod identity;
pub(crate) mod import;
mod interfaces;
pub(crate) mod inventory;
mod leases;
mod power;
mod reboot;
mod retire;
mod set;
mod shown;
mod sync;
mod tasks;

use crate::shell::{
    LabelChange, Result, Session, changes_of, commands, examples, label_change, pair, unique,
};
use clap::Args;
use onward_api_client::wire::interfaces::Interface;
use onward_api_client::wire::latest::machines::{BmcSpec, Labels, Machine, Spec, StateChange};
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
            "machine list -o ansible",
        ])]
        List(List) => list,
        /// Show a machine
        #[command(after_help = examples!["machine get S1001", "machine get hpc-08 -o yaml"])]
        Get(Get) => get,
        /// Register a machine
        ///
        /// To give it a fixed IP address, first declare the subnet with `onward network create NAME CIDR`.
        #[command(after_help = examples![
            "machine register S1001 --rack 3 --role worker --name hpc-08",
            "machine register S1003 --rack 3 --role worker --interface eno1=52:54:00:00:00:03,10.20.0.7 --interface ib0=storage",
            "machine register S1002 --rack 3 --role boot -l zone=east --mac 52:54:00:00:00:01 --bmc-kind redfish",
        ])]
        Register(Register) => register,
        /// Register all machines in an inventory file, atomically
        #[command(
            after_help = examples![
                "machine import rack-3.csv",
                "machine import - --role worker -l zone=east < rack-3.csv",
            ],
            after_long_help = import::HELP
        )]
        Import(import::Import) => import::run,
        /// Update the machines from NetBox, after showing the plan
        #[command(after_help = examples!["machine sync --dry-run", "machine sync --yes"])]
        Sync(sync::Sync) => sync::sync,
        /// Change a machine's name, rack position, role, interfaces or DHCP identifiers
        #[command(after_help = examples![
            "machine set S1001 --name hpc-08",
            "machine set hpc-08 --rack 4 --index 12",
            "machine set hpc-08 --mac 52:54:00:00:00:08",
            "machine set hpc-08 --interface eno1=10.20.0.8,lab6",
            "machine set hpc-08 --switch-port Gi1/0/7@switch-4",
        ])]
        Set(set::Set) => set::set,
        /// Set or remove labels
        #[command(after_help = examples!["machine label S1001 zone=east gpu-"])]
        Label(Label) => label,
        /// Set or remove free-text notes
        #[command(after_help = examples!["machine note S1001 'owner=AG Schmidt' 'bought=May 2024'", "machine note S1001 bought-"])]
        Note(Note) => note,
        /// Set the lifecycle state of a machine
        #[command(after_help = examples![
            "machine state S1001 healthy",
            "machine state S1001 unhealthy --reason 'two disks lost'",
        ])]
        State(State) => state,
        /// Register discovered machines from the hardware that they have reported
        #[command(after_help = examples!["machine adopt --all --rack 3", "machine adopt 52:54:00:00:00:01 --name hpc-08"])]
        Adopt(identity::Adopt) => identity::adopt,
        /// Show the CPUs, memory, disks and interfaces that a registered or discovered machine has reported
        #[command(after_help = examples!["machine specs hpc-08", "machine specs 52:54:00:00:00:01 -o json"])]
        Specs(Get) => identity::specs,
        /// Restart machines into the service image to record their hardware, without writing to their disks
        #[command(after_help = examples!["machine inspect hpc-08", "machine inspect -l rack=3 --yes"])]
        Inspect(tasks::request::Common) => tasks::request::inspect,
        /// Erase disks, install Debian on them, and join the machines as agents
        #[command(after_help = examples![
            "machine install hpc-08 --ssh-key id_ed25519.pub",
            "machine install -l rack=3 --disk type=ssd --mirror --encrypt",
        ])]
        Install(tasks::request::Install) => tasks::request::install,
        /// Replace the system of installed machines with the current image, and keep their app data
        ///
        /// The machines restart concurrently. `onward machine update` does the same, a few machines at a time.
        #[command(after_help = examples!["machine reinstall hpc-08", "machine reinstall hpc-08 --ssh-key admins.pub"])]
        Reinstall(tasks::request::WithKeys) => tasks::request::reinstall,
        /// Restart machines into a rescue system with SSH access, which mounts nothing
        #[command(after_help = examples!["machine rescue hpc-08", "machine rescue hpc-08 --ssh-key id_ed25519.pub"])]
        Rescue(tasks::request::WithKeys) => tasks::request::rescue,
        /// Retire machines, erase all their internal disks, and verify the result
        #[command(after_help = examples!["machine wipe hpc-08 --reason 'lease ended'", "machine wipe -l rack=3 --dry-run"])]
        Wipe(tasks::request::Wipe) => tasks::request::wipe,
        /// Follow, retry or cancel an installation, inspection, rescue or wipe
        #[command(subcommand, after_help = examples!["machine task list", "machine task retry hpc-08"])]
        Task(tasks::Command) => tasks::run,
        /// End a machine's identity conflict, after you have checked its hardware and its record
        #[command(after_help = examples!["machine resolve hpc-08", "machine resolve hpc-08 --accept"])]
        Resolve(identity::Resolve) => identity::resolve,
        /// Print the LUKS passphrase of a machine that was installed with --encrypt
        #[command(after_help = examples!["machine recovery-key hpc-08", "machine recovery-key hpc-08 -o json"])]
        RecoveryKey(Get) => disk_keys::recovery_key,
        /// Retire machines: take them out of service
        #[command(after_help = examples!["machine retire S1001 --reason 'lease ended'", "machine retire S1001 S1002 --wipe --yes"])]
        Retire(retire::Retire) => retire::retire,
        /// Show the Tang URLs and thumbprint with which a machine encrypts its disks
        #[command(after_help = examples!["machine tang hpc-08", "machine tang hpc-08 --sss"])]
        Tang(disk_keys::Tang) => disk_keys::tang,
        /// Give all machines new Tang keys, for example after the theft of a server
        ///
        /// Disks that are bound to the earlier keys still unlock. Bind each of them again to protect it.
        #[command(after_help = examples!["machine rotate-disk-keys", "machine rotate-disk-keys --yes"])]
        RotateDiskKeys(disk_keys::Rotate) => disk_keys::rotate,
        /// Withhold the disk keys of machines, for example after a theft
        #[command(after_help = examples!["machine lock hpc-08 --reason stolen", "machine lock S1001 S1002"])]
        Lock(disk_keys::Lock) => disk_keys::lock,
        /// Serve the disk keys of a locked machine again
        #[command(after_help = examples!["machine unlock hpc-08", "machine unlock S1001"])]
        Unlock(Get) => disk_keys::unlock,
        /// Delete retired machines
        #[command(visible_alias = "rm", after_help = examples!["machine delete S1001", "machine delete S1001 S1002 --yes"])]
        Delete(retire::Delete) => retire::delete,
        /// Power machines on or off through their BMCs
        #[command(after_help = examples![
            "machine power on S1001 S1002",
            "machine power cycle S1001 --boot http",
            "machine power status -l zone=east",
        ])]
        Power(power::Switch) => power::power,
        /// Manage rolling reboots
        #[command(subcommand, after_help = examples![
            "machine reboot start -l zone=east --parallel 5 --group-by rack --ready-timeout 15m",
            "machine reboot list",
        ])]
        Reboot(reboot::Command) => reboot::run,
        /// Reinstall machines over the network, a few at a time, and wait for each to report that it is ready
        #[command(after_help = examples![
            "machine update -l zone=east --parallel 5 --group-by rack --reason 'debian 12.6'",
            "machine update S1001 --boot http --ready-timeout 1h",
        ])]
        Update(reboot::Begin) => reboot::update,
        /// Show a machine's identity, firmware and sensor readings from its BMC
        #[command(after_help = examples!["machine hardware S1001", "machine hardware S1001 -o json"])]
        Hardware(Get) => hardware::hardware,
        /// List unregistered machines that have tried to boot from the network
        #[command(after_help = examples!["machine discovered", "machine discovered --forget 52:54:00:00:00:01"])]
        Discovered(discovered::ListDiscovered) => discovered::discovered,
        /// List the DHCP leases of unregistered machines, or free declined addresses
        #[command(after_help = examples!["machine leases", "machine leases --free 10.72.9.100", "machine leases --free-declined"])]
        Leases(leases::Leases) => leases::leases,
        /// Show or set the address plan, which assigns IP addresses to machines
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
    /// Filter by label, such as `role=worker`, `disk!=hdd`, `zone in (a, b)`, `env notin (test)`, `gpu` or `!broken`
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Vec<String>,
    /// Filter by field: serial, rack, index, role or state
    #[arg(long, value_name = "FIELD=VALUE")]
    field: Vec<String>,
    /// Show only machines with a note that contains this text (case-insensitive)
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `machine get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The serial number or name of the machine
    serial: String,
}

/// Arguments of `machine register`.
#[derive(Debug, Args)]
pub struct Register {
    /// The machine's serial number
    serial: String,
    /// The rack number
    #[arg(long, value_name = "NUMBER")]
    rack: u32,
    /// The machine's role; `boot` marks the first machine in a rack
    #[arg(long)]
    role: String,
    /// The host name, which must be unique within the site
    #[arg(long)]
    name: Option<String>,
    /// The machine's index in its rack [default: the lowest free index]
    #[arg(long, value_name = "NUMBER")]
    index: Option<u32>,
    /// Set a label; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    label: Vec<(String, String)>,
    /// The MAC address of a network interface; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    mac: Vec<String>,
    /// A network interface; may be repeated. Each item is an IP address, a network (for its next free address), `plan`, or the
    /// interface's MAC address [default: addresses from the address plan]
    #[arg(long, value_name = "NAME=ITEM,...", value_parser = interfaces::parse)]
    interface: Vec<Interface>,
    /// The BMC type, such as redfish or iDRAC-9
    #[arg(long, value_name = "KIND")]
    bmc_kind: Option<String>,
    /// The BMC's IP address [default: assigned from the address plan]
    #[arg(long, value_name = "ADDRESS", requires = "bmc_kind")]
    bmc_address: Option<IpAddr>,
}

/// Arguments of `machine label`.
#[derive(Debug, Args)]
pub struct Label {
    /// The serial number or name of the machine
    serial: String,
    /// KEY=VALUE to set a label, KEY- to remove it
    #[arg(required = true, value_name = "CHANGE", value_parser = label_change)]
    changes: Vec<LabelChange>,
    /// Fail unless the machine was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Arguments of `machine note`.
#[derive(Debug, Args)]
pub struct Note {
    /// The serial number or name of the machine
    serial: String,
    /// TITLE=TEXT to set a note, TITLE- to remove it
    #[arg(required = true, value_name = "CHANGE", value_parser = label_change)]
    changes: Vec<LabelChange>,
}

/// Arguments of `machine state`.
#[derive(Debug, Args)]
pub struct State {
    /// The serial number or name of the machine
    serial: String,
    /// The new state: uninitialized, healthy, unhealthy, unreachable, updating, retiring or retired
    state: String,
    /// A reason to record in the event log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Fail unless the machine was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

async fn get(session: &mut Session<'_>, Get { serial }: Get) -> Result {
    let machine = session.client.machine_get(&serial).await?;
    session
        .output
        .show(&machine, |machine| shown::details(&machine.value))
}

async fn state(session: &mut Session<'_>, arguments: State) -> Result {
    let State {
        serial,
        state,
        reason,
        expect,
    } = arguments;
    let serial = chosen::serial(session, serial).await?;
    let change = StateChange { state, reason };
    let done = session.client.machine_set_state(&serial, &change, expect).await?;
    let state = change.state;
    session.output.done(&done, |done| {
        format!("machine {serial} marked {state} at revision {}", done.revision)
    })?;
    if matches!(state.as_str(), "retiring" | "retired") {
        disk_keys::warn_of_lagging_servers(session, done.revision).await;
    }
    Ok(())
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
    if session.output.ansible() {
        return session
            .output
            .bytes(format!("{:#}\n", ansible::inventory(&machines.items)).as_bytes());
    }
    session
        .output
        .show(&machines, |machines| shown::table(&machines.items, now))
}

async fn register(session: &mut Session<'_>, arguments: Register) -> Result {
    let address = arguments.bmc_address;
    let mut spec = Spec::new(arguments.serial, arguments.rack, arguments.role);
    spec.index = arguments.index;
    spec.name = arguments.name;
    spec.labels = unique("label", arguments.label)?;
    spec.macs = arguments.mac;
    spec.interfaces = Some(arguments.interface).filter(|interfaces| !interfaces.is_empty());
    spec.bmc = arguments.bmc_kind.map(|kind| BmcSpec { kind, address });
    let placed = session.client.machine_register(vec![spec.clone()]).await?;
    session.output.show(&placed, |placed| {
        shown::placed(&placed.value.placements, &[spec.name])
    })
}

async fn label(session: &mut Session<'_>, arguments: Label) -> Result {
    let (set, remove) = changes_of(arguments.changes)?;
    let serial = chosen::serial(session, arguments.serial).await?;
    let done = session
        .client
        .machine_set_labels(&serial, &Labels { set, remove }, arguments.expect)
        .await?;
    session.output.done(&done, |done| {
        format!("machine {serial} labeled at revision {}", done.revision)
    })
}

async fn note(session: &mut Session<'_>, arguments: Note) -> Result {
    let machine = session.client.machine_get(&arguments.serial).await?.value;
    let mut spec = machine.spec();
    let mut notes = machine.notes;
    for change in arguments.changes {
        match change {
            LabelChange::Set(title, text) => notes.insert(title, text),
            LabelChange::Remove(title) => notes.remove(&title),
        };
    }
    spec.notes = Some(notes);
    let done = session
        .client
        .machine_declare(&spec, Some(machine.modified))
        .await?;
    session.output.done(&done, |done| {
        format!(
            "notes for machine {} updated at revision {}",
            spec.serial, done.revision
        )
    })
}

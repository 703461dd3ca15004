//! `onward machine import`: registers machines from a table.

use super::inventory::{self, is_table, names_machine};
use crate::documents::{self, too_much};
use crate::shell::{Failure, Result, Session, count, pair, text, unique};
use clap::Args;
use encoding_rs::Encoding;
use onward_api::client::Error;
use onward_api::wire::ipam::AddressPlan;
use onward_api::wire::latest::machines::{Placements, Register, Spec};
use onward_api::wire::{self, Stamped};
use std::path::{Path, PathBuf};

/// The most machines that one command of the cluster registers.
const REGISTER_MAX: usize = 4096;

/// The description of the file format in `machine import --help`.
pub(crate) const HELP: &str = "The file is a table as spreadsheets save it: with commas, semicolons or tabs, in UTF-8 or UTF-16. Lines above the column titles
are skipped. The columns are:
  serial, rack                     required
  role                             required unless --role is given; `boot` is the first machine of a rack
  index                            the place in the rack; by default the lowest free one
  macs                             hardware addresses, separated by `;` or spaces
  labels                           KEY=VALUE, separated by `;` or spaces
  label.NAME                       the value of the label NAME
  bmc_kind, bmc_address            the management controller; by default its address is computed from the address plan
  any other column                 a note: free text

What others know of machines is read, too:
  NetBox       the CSV export of devices; `Rack 12` is rack 12
  dnsmasq      its `dhcp-host` lines: a machine stands where the address plan gives it the same address
  sabakan      what `sabactl machines get` prints

Set the address plan before you import (`onward machine plan --help`): machines keep the addresses that they get from it.
To add and change machines with the same table later, apply it: `onward apply -f rack-3.csv`.

Examples:
  onward machine import rack-3.csv
  onward machine import - --role worker -l zone=east < rack-3.csv
  onward machine import /etc/dnsmasq.conf --role worker
  sabactl machines get | onward machine import -";

/// Arguments of `machine import`.
#[derive(Debug, Args)]
pub struct Import {
    /// The inventory; `-` reads standard input
    file: PathBuf,
    /// The role of machines that have none in the file
    #[arg(long)]
    role: Option<String>,
    /// A label of machines that do not have it in the file; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = pair)]
    label: Vec<(String, String)>,
    /// The kind of the management controller of machines that have none in the file
    #[arg(long, value_name = "KIND")]
    bmc_kind: Option<String>,
    /// The rack of machines that have none in the file
    #[arg(long, value_name = "NUMBER")]
    rack: Option<u32>,
    /// The encoding of a file that is neither UTF-8 nor UTF-16, as windows-1252
    #[arg(long, value_name = "NAME", value_parser = text::encoding)]
    encoding: Option<&'static Encoding>,
}

/// Registers the machines of an inventory.
pub(crate) async fn run(session: &mut Session<'_>, arguments: Import) -> Result {
    let file = documents::name(&arguments.file);
    let bytes = match arguments.file == Path::new("-") {
        true => session.output.read_input()?,
        false => documents::read_bytes(&arguments.file)?,
    };
    let plan = match inventory::has_addresses(&bytes) {
        true => plan(session).await?,
        false => None,
    };
    let defaults = inventory::Defaults {
        role: arguments.role,
        labels: unique("label", arguments.label)?,
        bmc_kind: arguments.bmc_kind,
        rack: arguments.rack,
        plan,
        encoding: arguments.encoding,
    };
    let inventory = inventory::parse(&file, &bytes, &defaults)?;
    for warning in &inventory.warnings {
        session.output.message(&format!("warning: {warning}"));
    }
    let machines = inventory.machines;
    if machines.is_empty() {
        return Err(Failure::usage(format!("{file}: no machine in it")));
    }
    let imported = count(machines.len() as u64, "machine");
    let lines: Vec<(String, u64)> = machines
        .iter()
        .map(|machine| (machine.spec.serial.clone(), machine.line))
        .collect();
    let specs: Vec<Spec> = machines.into_iter().map(|machine| machine.spec).collect();
    let placed = register_all(session, specs).await.map_err(|error| {
        let Some(problem) = error.problem().cloned() else {
            return Failure::from(error);
        };
        let line = lines
            .iter()
            .find(|(serial, _)| names_machine(&problem.detail, serial));
        let place = line.map_or_else(|| file.clone(), |(_, line)| format!("{file} line {line}"));
        let remedy = match problem.code.as_str() {
            // Users often import the same table again after adding lines to it.
            "machine_serial_taken" if is_table(&arguments.file) => {
                format!("; `onward apply -f {file}` registers the new ones and changes the others")
            }
            "machine_serial_taken" => {
                "; `onward apply -f` registers the new ones of a .csv file and changes the others".to_owned()
            }
            code => too_much(code).to_owned(),
        };
        match Failure::from(error).and(&remedy) {
            Failure::Usage(said) => Failure::Usage(format!("{place}: {said}")),
            Failure::Refused(said) => Failure::Refused(format!("{place}: {said}")),
            other => other,
        }
    })?;
    session
        .output
        .show(&placed, |placed| super::placed(&placed.value.placements))?;
    session
        .output
        .message(&format!("registered {imported} at revision {}", placed.revision));
    Ok(())
}

/// The address plan, if there is one.
async fn plan(session: &Session<'_>) -> Result<Option<AddressPlan>> {
    match session.client.address_plan_get().await {
        Ok(plan) => Ok(Some(plan.value.plan)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Registers machines, all of them or none, however many there are.
async fn register_all(
    session: &Session<'_>,
    mut specs: Vec<Spec>,
) -> std::result::Result<Stamped<Placements>, Error> {
    if specs.len() <= REGISTER_MAX {
        return session.client.machine_register(specs).await;
    }
    let mut commands = Vec::new();
    while !specs.is_empty() {
        let rest = specs.split_off(specs.len().min(REGISTER_MAX));
        commands.push(wire::Command::MachineRegisterFull(Register { machines: specs }));
        specs = rest;
    }
    let done = session.client.batch(&wire::Batch { commands }).await?;
    let mut placements = Vec::new();
    for result in done.value.results {
        // The result has the same form as the response of the command's own endpoint.
        let part: Placements = serde_json::from_value(result)
            .map_err(|error| Error::Usage(format!("the answer of the cluster is not understood: {error}")))?;
        placements.extend(part.placements);
    }
    Ok(Stamped {
        value: Placements { placements },
        revision: done.revision,
        age_ms: done.age_ms,
    })
}

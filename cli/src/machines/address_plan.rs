//! `onward machine plan`: the address plan of machines.

use crate::documents::{self, Document};
use crate::shell::{Cell, Details, Failure, Result, Session, commands, count, examples};
use clap::Args;
use onward_api_client::wire::ipam::{AddressPlan, Pool};
use onward_api_client::wire::manifest::{Declaration, Manifest};
use serde_json::Value;
use std::path::PathBuf;

/// The description of plans in `machine plan --help`.
pub(crate) const HELP: &str = "Address plan file format:
  kind: address_plan
  index_offset: 3                  first index in each rack; for the `boot` machine, unless assigned explicitly
  machines_per_rack_max: 40        not counting the first index
  addresses_per_machine: 1
  machines:                        address pool for machines
    cidr: 10.72.0.0/20
    range_bits: 6                  each rack gets 2^6 addresses; a machine's index selects its address
    mask_bits: 26                  prefix length of the subnet
    gateway_offset: 1              offset of the gateway address within the subnet
  bmcs:                            optional address pool for BMCs, with the same fields

Machines registered without a plan are assigned addresses when you set one. A plan that would change a machine's address is
rejected. Machines whose index is outside the plan are moved to another index; the command lists these moves first.

Examples:
  onward machine plan get
  onward machine plan set -f plan.yaml";

commands! {
    /// Commands on the address plan.
    Command by run {
        /// Show the address plan
        #[command(after_help = examples!["machine plan get", "machine plan get -o yaml > plan.yaml"])]
        Get(()) => get,
        /// Set the address plan
        #[command(after_help = examples!["machine plan set -f plan.yaml", "machine plan set -f - < plan.yaml"])]
        Set(Set) => set,
    }
}

/// Arguments of `machine plan set`.
#[derive(Debug, Args)]
pub struct Set {
    /// A YAML or JSON file with the plan, either a manifest or the output of `plan get`; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Fail unless the plan was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Skip the confirmation prompt, which appears on a terminal if the plan moves machines
    #[arg(short, long)]
    yes: bool,
}

/// Reads a plan that is bare, as a manifest declares it, or as `machine plan get -o yaml` prints it.
pub(crate) fn read(mut document: Document) -> Result<AddressPlan> {
    if let Value::Object(fields) = &mut document.value {
        let kind = fields.remove("kind");
        if let Some(kind) = kind.filter(|kind| kind != "address_plan") {
            let place = &document.place;
            return Err(Failure::usage(format!(
                "{place}: expected kind `address_plan`, found {kind}"
            )));
        }
        if let Some(plan) = fields.remove("plan") {
            document.value = plan;
        }
    }
    documents::read_as(&document)
}

async fn get(session: &mut Session<'_>, (): ()) -> Result {
    let plan = session.client.address_plan_get().await?;
    session
        .output
        .show(&plan, |plan| details(&plan.value.plan, plan.value.modified))
}

/// The address plan, if there is one.
pub(crate) async fn current(session: &Session<'_>) -> Result<Option<AddressPlan>> {
    match session.client.address_plan_get().await {
        Ok(plan) => Ok(Some(plan.value.plan)),
        // Whoever may not read the plan may still register machines.
        Err(error)
            if error.is_not_found() || error.problem().is_some_and(|problem| problem.status == 403) =>
        {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

async fn set(session: &mut Session<'_>, Set { file, expect, yes }: Set) -> Result {
    let plan = read(documents::only(session.output, &file)?)?;
    let moves = moves(session, &plan).await?;
    for line in &moves {
        session.output.message(line);
    }
    if !moves.is_empty() && session.output.is_interactive() {
        session
            .output
            .confirm(&format!("move {}", count(moves.len() as u64, "machine")), yes)?;
    }
    let done = session.client.address_plan_set(&plan, expect).await?;
    session.output.done(&done, |done| {
        format!("address plan set at revision {}", done.revision)
    })
}

/// A line for each machine that a plan would move. Why a plan is refused is told when it is set.
async fn moves(session: &Session<'_>, plan: &AddressPlan) -> Result<Vec<String>> {
    let object =
        serde_json::to_value(Declaration::AddressPlan(plan.clone())).map_err(std::io::Error::from)?;
    let manifest = Manifest {
        objects: vec![object],
        expect_revision: None,
    };
    match session.client.plan(&manifest).await {
        Ok(planned) if planned.value.refused.is_none() => Ok(planned.value.warnings),
        Err(error) if error.problem().is_none() => Err(error.into()),
        _ => Ok(Vec::new()),
    }
}

fn details(plan: &AddressPlan, modified: u64) -> Details {
    let pool = |pool: &Pool| {
        format!(
            "{} (first {} addresses skipped), 2^{} addresses per rack, /{} subnets, gateway offset {}",
            pool.cidr, pool.offset, pool.range_bits, pool.mask_bits, pool.gateway_offset
        )
    };
    Details::default()
        .field("machines", pool(&plan.machines))
        .field("addresses per machine", plan.addresses_per_machine)
        .field("bmcs", Cell::maybe(plan.bmcs.as_ref().map(pool)))
        .field("index of boot machines", plan.index_offset)
        .field("other machines per rack", plan.machines_per_rack_max)
        .field("modified", modified)
}

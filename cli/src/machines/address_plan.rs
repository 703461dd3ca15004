//! `onward machine plan`: the address plan of machines.

use crate::documents::{self, Document};
use crate::shell::{Cell, Details, Failure, Result, Session, commands, examples};
use clap::Args;
use onward_api::wire::ipam::{AddressPlan, Pool};
use serde_json::Value;
use std::path::PathBuf;

/// The description of plans in `machine plan --help`.
pub(crate) const HELP: &str = "A plan, as a file:
  kind: address_plan
  index_offset: 3                  the index of the `boot` machine of each rack; the other machines follow
  machines_per_rack_max: 40        not counting the `boot` machine
  addresses_per_machine: 1
  machines:                        the addresses of machines
    cidr: 10.72.0.0/20
    range_bits: 6                  each rack has 2^6 of them; the address at INDEX is that of the machine
    mask_bits: 26                  the prefix length of the subnet
    gateway_offset: 1              the address of the gateway within the subnet
  bmcs:                            the same for management controllers; optional

Machines that were registered without a plan get their addresses when one is set. A plan that would change the address of a
machine is refused.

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
    /// The plan, in YAML or JSON, as a manifest declares it or as `plan get` prints it; `-` reads standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Only if the plan was last modified at this revision
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

/// Reads a plan that is bare, as a manifest declares it, or as `machine plan get -o yaml` prints it.
fn read(mut document: Document) -> Result<AddressPlan> {
    if let Value::Object(fields) = &mut document.value {
        let kind = fields.remove("kind");
        if let Some(kind) = kind.filter(|kind| kind != "address_plan") {
            let place = &document.place;
            return Err(Failure::usage(format!(
                "{place}: it declares a {kind}, not an address_plan"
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

async fn set(session: &mut Session<'_>, Set { file, expect }: Set) -> Result {
    let plan = read(documents::only(session.output, &file)?)?;
    let done = session.client.address_plan_set(&plan, expect).await?;
    session.output.done(&done, |done| {
        format!("address plan set at revision {}", done.revision)
    })
}

fn details(plan: &AddressPlan, modified: u64) -> Details {
    let pool = |pool: &Pool| {
        format!(
            "{} from offset {}, 2^{} a rack, /{} with the gateway at {}",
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

//! `/v1/inventories`: reads what `onward machine import` reads, for clients that have only the file.

use super::registry::convert::read_machine;
use crate::convert::Convert;
use crate::kinds::PAGE_ROWS;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{INVENTORY_INVALID, QUERY_INVALID};
use crate::server::request::{Fresh, LargeBytes, Params};
use crate::wire::inventory::{Inventory, InventoryFile};
use crate::wire::latest::machines::Machine;
use onward_access::AuthorizedView;
use onward_statemachine::machines::registry::{self, Selector};
use onward_statemachine::machines::{ipam, networks};
use onward_statemachine::{Fault, every};

endpoints! {
    tag "machines";

    /// Parse an inventory file (a table or another tool's export) without registering machines
    INVENTORY_READ => read,
        Some(Write, Machine), query<Defaults>, body_bytes, answer<Inventory>;
}

query! {
    Defaults {
        /// File name to use in messages.
        name: Option<String>,
        /// File encoding, such as `windows-1252`, if the file is not UTF-8 or UTF-16.
        encoding: Option<String>,
        /// Default role for machines in the file.
        role: Option<String>,
        /// Default rack for machines in the file.
        rack: Option<u64>,
        /// Default BMC type for machines in the file.
        bmc_kind: Option<String>,
    }
}

async fn read(app: App, Params(defaults): Params<Defaults>, LargeBytes(bytes): LargeBytes) -> Answer {
    let rack = defaults.rack.map(u32::try_from).transpose();
    let rack = rack.map_err(|_| QUERY_INVALID.because("query parameter `rack` is out of range"))?;
    let plan = app.read(Fresh::default(), |view| ipam::plan(view)).await?;
    let file = InventoryFile {
        name: defaults.name.unwrap_or_else(|| "the inventory".to_owned()),
        bytes: bytes.into(),
        encoding: defaults.encoding,
        role: defaults.role,
        rack,
        bmc_kind: defaults.bmc_kind,
        plan: plan.value.clone().map(|stored| stored.plan.convert()),
    };
    let registered = app.read(Fresh::default(), readable_machines).await?.value;
    let networks = app.read(Fresh::default(), readable_networks).await?.value;
    let read_inventory = app.dependencies.read_inventory;
    let inventory = tokio::task::spawn_blocking(move || read_inventory(&file, registered, networks)).await;
    let inventory = inventory.unwrap_or_else(|error| Err(error.to_string()));
    let inventory = inventory.map_err(|why| INVENTORY_INVALID.because(why))?;
    plan.map(|_| inventory).answer()
}

fn readable_machines(view: &AuthorizedView<'_>) -> Result<Vec<Machine>, Fault> {
    let all = Selector::default();
    let mut machines = Vec::new();
    for machine in every(|after| registry::list(view, &all, after, PAGE_ROWS)) {
        let machine = machine?;
        if view.may_read(Kind::Machine, machine.serial.0.as_bytes()) {
            machines.push(read_machine(view, machine)?);
        }
    }
    Ok(machines)
}

fn readable_networks(view: &AuthorizedView<'_>) -> Result<Vec<crate::wire::networks::Spec>, Fault> {
    let all = networks::list(view, None, usize::MAX)?.items.into_iter();
    let readable = all.filter(|network| view.may_read(Kind::Network, network.spec.name.as_bytes()));
    Ok(readable.map(|network| network.spec.convert()).collect())
}

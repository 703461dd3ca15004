//! `onward network`: subnets and service addresses.

mod address;
mod bird;
mod set;

use crate::shell::{Cell, Details, Result, Session, Table, Tone, commands, examples};
use clap::Args;
use onward_api_client::wire::networks::{Network, Spec};
use serde_json::Value;

commands! {
    /// Commands on networks.
    Command by run {
        /// List networks with their usage and conflicts
        #[command(visible_alias = "ls", after_help = examples!["network list", "network list -o wide"])]
        List(List) => list,
        /// Show a network
        #[command(after_help = examples!["network get lab", "network get lab -o yaml"])]
        Get(Name) => get,
        /// Create a network, or change the given fields of one
        #[command(aliases = ["create", "add"], after_help = examples![
            "network set lab 10.20.0.0/24 --gateway 10.20.0.1 --vlan 20 --reserved 10.20.0.2-10.20.0.19",
            "network set lab --pool 10.20.0.200-10.20.0.250 --option domain-name-servers=10.20.0.10",
            "network set lab6 2001:db8:20::/64",
            "network set lab --unset pools",
        ])]
        Set(set::Set) => set::set,
        /// Delete a network in which no machine has an address
        #[command(visible_alias = "rm", after_help = examples!["network delete lab", "network delete lab --yes"])]
        Delete(Delete) => delete,
        /// Manage service addresses, at which clients reach the ingress, DNS and the API on any healthy server
        #[command(subcommand, visible_alias = "addresses", after_help = examples![
            "network address set 10.20.0.10 --mode floating",
            "network address list",
        ])]
        Address(address::Command) => address::run,
        /// Print a BIRD 2 configuration that announces the routed service addresses of a server
        #[command(after_help = examples![
            "network bird --as 64601 --neighbor 10.1.0.1 --neighbor-as 64600 > /etc/bird/bird.conf",
            "network bird --as 64601 --neighbor 10.1.0.1 --neighbor-as 64600 --prefix 10.99.0.0/24",
        ])]
        Bird(bird::Bird) => bird::run,
    }
}

/// Arguments of `network list`.
#[derive(Debug, Args)]
pub struct List {
    /// Maximum number of items to list
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
}

/// Arguments of `network get`.
#[derive(Debug, Args)]
pub struct Name {
    /// The name of the network
    name: String,
}

/// Arguments of `network delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The name of the network
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

/// The networks that the caller may read. Importing machines does not require that permission.
pub(crate) async fn readable(session: &Session<'_>) -> Result<Vec<Spec>> {
    let probe = session
        .client
        .network_list(onward_api_client::client::Paging::default())
        .await;
    if probe.is_err_and(|error| {
        error
            .problem()
            .is_some_and(|problem| matches!(problem.status, 403 | 404))
    }) {
        return Ok(Vec::new());
    }
    let all = session
        .list(None, async |client, page| client.network_list(page).await)
        .await?;
    Ok(all.items.into_iter().map(|network| network.spec).collect())
}

async fn list(session: &mut Session<'_>, List { limit }: List) -> Result {
    let networks = session
        .list(limit, async |client, page| client.network_list(page).await)
        .await?;
    session
        .output
        .show(&networks, |networks| table(&networks.items))?;
    for network in &networks.items {
        for conflict in &network.conflicts {
            session
                .output
                .message(&format!("conflict in {}: {conflict}", network.spec.name));
        }
    }
    Ok(())
}

fn assigned(network: &Network) -> String {
    match network.addresses {
        Some(addresses) => format!("{} of {addresses}", network.assigned),
        None => network.assigned.to_string(),
    }
}

fn leased(network: &Network) -> Cell {
    match (network.leased, network.pool_addresses) {
        (0, 0) => Cell::maybe(None::<String>),
        (leased, 0) => Cell::from(leased),
        (leased, addresses) => Cell::from(format!("{leased} of {addresses}")),
    }
}

fn table(networks: &[Network]) -> Table {
    let mut table = Table::new(
        &[
            "NAME",
            "SUBNET",
            "VLAN",
            "GATEWAY",
            "ASSIGNED",
            "LEASED",
            "CONFLICTS",
        ],
        &["POOLS", "RESERVED", "MODIFIED"],
    );
    for network in networks {
        let spec = &network.spec;
        let tone = if network.conflicts.is_empty() {
            Tone::Dim
        } else {
            Tone::Bad
        };
        table.push(vec![
            Cell::from(&spec.name),
            Cell::from(&spec.cidr),
            Cell::maybe(spec.vlan),
            Cell::maybe(spec.gateway),
            Cell::from(assigned(network)),
            leased(network),
            Cell::toned(network.conflicts.len().to_string(), tone),
            Cell::from(spec.pools.join(",")),
            Cell::from(spec.reserved.join(",")),
            Cell::from(network.modified),
        ]);
    }
    table
}

async fn get(session: &mut Session<'_>, Name { name }: Name) -> Result {
    let network = session.client.network_get(&name).await?;
    session.output.show(&network, |network| details(&network.value))
}

fn details(network: &Network) -> Details {
    let spec = &network.spec;
    let option = |(name, value): (&String, &Value)| {
        format!(
            "{name}={}",
            value.as_str().map_or(value.to_string(), str::to_owned)
        )
    };
    Details::default()
        .field("name", &spec.name)
        .field("subnet", &spec.cidr)
        .field("gateway", Cell::maybe(spec.gateway))
        .field("vlan", Cell::maybe(spec.vlan))
        .field("shared network", Cell::maybe(spec.shared_network.as_ref()))
        .field("pools", spec.pools.join(", "))
        .field("reserved", spec.reserved.join(", "))
        .field(
            "lease",
            Cell::maybe(spec.lease_s.map(|seconds| format!("{seconds} s"))),
        )
        .field(
            "options",
            Vec::from_iter(spec.options.iter().map(option)).join("; "),
        )
        .field("assigned", assigned(network))
        .field("leased", leased(network))
        .field("conflicts", network.conflicts.join("; "))
        .field("created", network.created)
        .field("modified", network.modified)
}

async fn delete(session: &mut Session<'_>, Delete { name, yes }: Delete) -> Result {
    session.output.confirm(&format!("delete network {name}"), yes)?;
    let done = session.client.network_delete(&name).await?;
    session.output.done(&done, |done| {
        format!("network {name} deleted at revision {}", done.revision)
    })
}

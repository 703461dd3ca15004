//! `onward network address`: service addresses.

use crate::shell::{Cell, Failure, Result, Session, Table, Tone, commands, examples};
use clap::Args;
use onward_api_client::wire::networks::{ServiceAddress, ServiceAddressSpec};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longer than a takeover, including a change of the leader.
const WAIT: Duration = Duration::from_secs(20);
/// Servers check a changed address within this time, and until then their reports are outdated.
const POLL_INTERVAL: Duration = Duration::from_millis(1250);

commands! {
    /// Commands on service addresses.
    Command by run {
        /// List service addresses and the servers that hold them
        #[command(visible_alias = "ls", after_help = examples!["network address list", "network address list -o json"])]
        List(List) => list,
        /// Create a service address or change the given fields of one, and wait until a server holds it
        #[command(aliases = ["create", "add"], after_help = examples![
            "network address set 10.20.0.10 --mode floating",
            "network address set 10.99.0.53 --mode routed --service dns",
        ])]
        Set(Set) => set,
        /// Delete a service address
        #[command(visible_alias = "rm", after_help = examples!["network address delete 10.20.0.10", "network address delete 10.20.0.10 --yes"])]
        Delete(Delete) => delete,
    }
}

/// Arguments of `network address list`.
#[derive(Debug, Args)]
pub struct List {}

/// Arguments of `network address set`.
#[derive(Debug, Args)]
pub struct Set {
    /// An unused IPv4 or IPv6 address
    address: IpAddr,
    /// `floating` for one holder on a LAN, or `routed` for all servers with BGP; required for a new address
    #[arg(long, value_parser = ["floating", "routed"])]
    mode: Option<String>,
    /// What the address serves; may be repeated [default: all three]
    #[arg(long, value_parser = ["ingress", "dns", "api"], value_delimiter = ',')]
    service: Vec<String>,
    /// The network interface; '' resets it [default: the interface on the address's subnet, or `lo` if routed]
    #[arg(long, value_name = "NAME")]
    interface: Option<String>,
    /// Use only the servers whose node labels match; '' uses all servers
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<String>,
    /// Return without waiting for a server to hold the address
    #[arg(long)]
    no_wait: bool,
}

/// Arguments of `network address delete`.
#[derive(Debug, Args)]
pub struct Delete {
    /// The service address
    address: IpAddr,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn servers_in(address: &ServiceAddress, states: &[&str]) -> String {
    let servers = address
        .servers
        .iter()
        .filter(|server| states.contains(&server.state.as_str()));
    Vec::from_iter(servers.map(|server| server.node.to_string())).join(", ")
}

/// A sentence about each server that cannot serve the address.
fn problems(address: &ServiceAddress) -> Vec<String> {
    let problems = address
        .servers
        .iter()
        .filter_map(|server| Some((server.node, server.problem.as_ref()?)));
    problems
        .map(|(node, problem)| format!("server {node} cannot serve {}: {problem}", address.spec.address))
        .collect()
}

async fn list(session: &mut Session<'_>, List {}: List) -> Result {
    let found = session
        .list(None, async |client, page| client.service_address_list(page).await)
        .await?;
    session.output.show(&found, |found| table(&found.items))?;
    for problem in found.items.iter().flat_map(problems) {
        session.output.message(&problem);
    }
    Ok(())
}

fn table(addresses: &[ServiceAddress]) -> Table {
    let mut table = Table::new(
        &["ADDRESS", "MODE", "SERVICES", "HELD BY", "STANDBY", "UNAVAILABLE"],
        &["INTERFACE", "SELECTOR", "MODIFIED"],
    );
    for address in addresses {
        let spec = &address.spec;
        let held = match (
            servers_in(address, &["holding"]),
            servers_in(address, &["taking_over"]),
        ) {
            (holders, _) if !holders.is_empty() => Cell::toned(holders, Tone::Good),
            (_, next) if !next.is_empty() => Cell::toned(format!("{next} (taking over)"), Tone::Fair),
            _ => Cell::toned("none", Tone::Bad),
        };
        table.push(vec![
            Cell::from(&spec.address),
            Cell::from(&spec.mode),
            Cell::from(spec.services.join(",")),
            held,
            Cell::from(servers_in(address, &["standby"])),
            Cell::from(servers_in(address, &["failed", "unreachable", "unknown"])),
            Cell::maybe(spec.interface.as_ref()),
            Cell::from(&spec.selector),
            Cell::from(address.modified),
        ]);
    }
    table
}

async fn set(session: &mut Session<'_>, arguments: Set) -> Result {
    let address = arguments.address.to_string();
    let (mut spec, modified) = match session.client.service_address_get(&address).await {
        Ok(_) if session.typed.creates() => {
            return Err(Failure::Refused(format!(
                "service address {address} already exists; to change it, use `onward network address set`"
            )));
        }
        Ok(found) => (found.value.spec, found.value.modified),
        Err(error) if error.is_not_found() && arguments.mode.is_some() => (ServiceAddressSpec::default(), 0),
        Err(error) if error.is_not_found() => {
            return Err(Failure::usage(
                "a new service address requires `--mode floating` or `--mode routed`",
            ));
        }
        Err(error) => return Err(error.into()),
    };
    spec.address.clone_from(&address);
    spec.mode = arguments.mode.unwrap_or(spec.mode);
    spec.interface = arguments
        .interface
        .or(spec.interface)
        .filter(|name| !name.is_empty());
    spec.selector = arguments.selector.unwrap_or(spec.selector);
    if !arguments.service.is_empty() {
        spec.services = arguments.service;
    }
    let done = session.client.service_address_set(&spec, Some(modified)).await?;
    session.output.done(&done, |done| {
        format!("service address {address} set at revision {}", done.revision)
    })?;
    if arguments.no_wait {
        return Ok(());
    }
    wait_for_holder(session, &address).await
}

async fn wait_for_holder(session: &mut Session<'_>, address: &str) -> Result {
    let deadline = Instant::now() + WAIT;
    session.output.message("waiting for a server to hold the address");
    loop {
        sleep(POLL_INTERVAL).await;
        let found = session.client.service_address_get(address).await?.value;
        let holders = servers_in(&found, &["holding"]);
        let is_hopeless = servers_in(&found, &["unknown", "standby", "taking_over"]).is_empty();
        if holders.is_empty() && !is_hopeless && Instant::now() < deadline {
            continue;
        }
        for problem in problems(&found) {
            session.output.message(&problem);
        }
        if holders.is_empty() {
            let why = if found.servers.is_empty() {
                "no server matches its selector"
            } else {
                "no server holds it"
            };
            return Err(Failure::Refused(format!(
                "service address {address} is saved, but {why}; see `onward network address list`"
            )));
        }
        session
            .output
            .message(&format!("{address} is held by server {holders}"));
        return Ok(());
    }
}

async fn delete(session: &mut Session<'_>, Delete { address, yes }: Delete) -> Result {
    session
        .output
        .confirm(&format!("delete service address {address}"), yes)?;
    let done = session
        .client
        .service_address_delete(&address.to_string())
        .await?;
    session.output.done(&done, |done| {
        format!("service address {address} deleted at revision {}", done.revision)
    })
}

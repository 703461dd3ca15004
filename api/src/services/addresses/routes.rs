//! `/v1/service-addresses`.

use super::{convert, status};
use crate::cluster::lagging::applied_by;
use crate::convert::Convert;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Conditional, Fresh, Json, Params, Path};
use crate::wire::Invalid;
use crate::wire::networks::{ServiceAddress, ServiceAddressSpec};
use futures::future::join_all;
use onward_statemachine::services::addresses::{self, Command};
use onward_statemachine::{Command as AnyCommand, NodeId};

endpoints! {
    tag "services";

    /// List service addresses and the servers that hold them
    SERVICE_ADDRESS_LIST => list,
        Some(Read, Network), query<List>, list<ServiceAddress>;

    /// Get a service address and the servers that hold it
    SERVICE_ADDRESS_GET => get,
        Named(Read, Network), query<Read>, answer<ServiceAddress>;

    /// Create or replace a service address
    SERVICE_ADDRESS_SET => set,
        Named(Write, Network), writes_if_match, body<ServiceAddressSpec>, done;

    /// Delete a service address
    SERVICE_ADDRESS_DELETE => delete,
        Named(Write, Network), writes_if_match, done;
}

fn members(app: &App) -> Vec<NodeId> {
    app.dependencies
        .cluster
        .status()
        .members
        .iter()
        .map(|member| member.id)
        .collect()
}

/// Overrides the last reports of the servers that do not respond now.
async fn mark_unreachable(app: &App, fresh: Fresh, found: &mut [ServiceAddress]) {
    if fresh.at.is_some() || found.is_empty() {
        return;
    }
    let ask = async |node| (node, applied_by(app, node).await);
    for (node, applied) in join_all(members(app).into_iter().map(ask)).await {
        let servers = found.iter_mut().flat_map(|address| &mut address.servers);
        for server in servers.filter(|server| applied.is_none() && server.node == node.0) {
            "unreachable".clone_into(&mut server.state);
        }
    }
}

/// There are few addresses, so one page has all of them.
async fn list(app: App, Params(List { fresh, .. }): Params<List>) -> Answer {
    let members = members(&app);
    let found = app.read(fresh, |view| {
        let mut rows = addresses::all(view)?;
        rows.retain(|row| view.may_read(Kind::Network, row.spec.address.to_string().as_bytes()));
        rows.into_iter()
            .map(|row| status::read(view, row, &members))
            .collect::<Result<Vec<_>, _>>()
    });
    let mut found = found.await?;
    mark_unreachable(&app, fresh, &mut found.value).await;
    found.map(|items| page(items, None, |address| address)).answer()
}

async fn get(app: App, Path(address): Path<String>, Params(read): Params<Read>) -> Answer {
    let (address, members) = (convert::address(&address)?, members(&app));
    let found = app.read(read.fresh, |view| {
        addresses::get(view, address)?
            .map(|row| status::read(view, row, &members))
            .transpose()
    });
    let mut found = found
        .await?
        .or_else(|| NOT_FOUND.because(format!("service address {address} not found")))?;
    mark_unreachable(&app, read.fresh, std::slice::from_mut(&mut found.value)).await;
    found.answer()
}

async fn set(
    app: App,
    Path(address): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<ServiceAddressSpec>,
) -> Answer {
    let spec: addresses::Spec = spec.try_convert()?;
    if spec.address != convert::address(&address)? {
        return Err(Invalid::new(
            "address",
            format!(
                "`{}` in the body does not match `{address}` in the path",
                spec.address
            ),
        )
        .into());
    }
    app.propose(call, AnyCommand::ServiceAddresses(Command::Set { spec, expect }))
        .await?
        .answer()
}

async fn delete(app: App, Path(address): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    let address = convert::address(&address)?;
    app.propose(
        call,
        AnyCommand::ServiceAddresses(Command::Delete { address, expect }),
    )
    .await?
    .answer()
}

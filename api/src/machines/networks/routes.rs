//! `/v1/networks`.

use super::usage;
use crate::convert::Convert;
use crate::machines::same_name;
use crate::server::access::Kind;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::cursor::{List as Cursors, visible};
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Conditional, Json, Params, Path};
use crate::wire::networks::{Network, Spec};
use onward_access::AuthorizedView;
use onward_node::Member;
use onward_statemachine::machines::networks::{self, Command};
use onward_statemachine::{Command as AnyCommand, Fault, Millis};

const NETWORKS: Cursors = Cursors("networks");

endpoints! {
    tag "machines";

    /// List networks with their usage and conflicts
    NETWORK_LIST => list,
        Some(Read, Network), query<List>, list<Network>;

    /// Get a network with its usage and conflicts
    NETWORK_GET => get,
        Named(Read, Network), query<Read>, answer<Network>;

    /// Create or replace a network
    NETWORK_SET => set,
        Named(Write, Network), writes_if_match, body<Spec>, done;

    /// Delete a network
    NETWORK_DELETE => delete,
        Named(Write, Network), writes_if_match, done;
}

fn with_usage(
    view: &AuthorizedView<'_>,
    network: networks::Network,
    site: (Millis, &[Member]),
) -> Result<Network, Fault> {
    usage::read(view, network, site, |serial| {
        view.may_read(Kind::Machine, serial.0.as_bytes())
    })
}

async fn list(app: App, Params(List { fresh, page: which }): Params<List>) -> Answer {
    let after = NETWORKS.text(which.cursor.as_deref())?;
    let (now, members) = (
        app.dependencies.proposer.now(),
        app.dependencies.cluster.status().members,
    );
    let listing = app.read(fresh, |view| {
        let read = |after: Option<&String>| networks::list(view, after, which.limit);
        let listing = visible(view, Kind::Network, after, read, |network| {
            network.spec.name.clone()
        })?;
        let items = listing
            .items
            .into_iter()
            .map(|network| with_usage(view, network, (now, &members)));
        let next = listing.next.map(|name| NETWORKS.cursor(name.as_bytes()));
        Ok(page(items.collect::<Result<_, _>>()?, next, |network| network))
    });
    listing.await?.answer()
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let (now, members) = (
        app.dependencies.proposer.now(),
        app.dependencies.cluster.status().members,
    );
    let found = app.read(read.fresh, |view| {
        networks::get(view, &name)?
            .map(|network| with_usage(view, network, (now, &members)))
            .transpose()
    });
    found
        .await?
        .or_else(|| NOT_FOUND.because(format!("network `{name}` not found")))?
        .answer()
}

async fn set(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    same_name("name", &name, &spec.name)?;
    let spec = spec.try_convert()?;
    app.propose(call, AnyCommand::Networks(Command::Set { spec, expect }))
        .await?
        .answer()
}

async fn delete(app: App, Path(name): Path<String>, Conditional { call, expect }: Conditional) -> Answer {
    app.propose(call, AnyCommand::Networks(Command::Delete { name, expect }))
        .await?
        .answer()
}

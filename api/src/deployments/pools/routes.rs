//! `/v1/node-pools`.

use super::status;
use crate::convert::Convert;
use crate::server::answer::{Answer, page};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{List, Read};
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Conditional, Json, Params, Path};
use crate::wire::Invalid;
use crate::wire::pools::{Pool, Size, Spec};
use onward_statemachine::Command as AnyCommand;
use onward_statemachine::deployments::pools::{self, Command};

endpoints! {
    tag "deployments";

    /// List node pools and their machines
    NODE_POOL_LIST => list,
        Only(Read, Cluster), query<List>, list<Pool>;

    /// Get a node pool and its machines
    NODE_POOL_GET => get,
        Only(Read, Cluster), query<Read>, answer<Pool>;

    /// Create or replace a node pool
    NODE_POOL_SET => set,
        All(Write, Cluster), writes_if_match, body<Spec>, done;

    /// Set the size of a node pool
    NODE_POOL_SCALE => scale,
        All(Write, Cluster), writes, body<Size>, done;

    /// Drain and terminate the machines of a node pool, and then remove it
    NODE_POOL_DELETE => delete,
        All(Write, Cluster), writes, done;

    /// Remove a node pool immediately, and leave its machines running
    NODE_POOL_FORGET => forget,
        All(Write, Cluster), writes, done;
}

/// There are few pools, so one page has all of them.
async fn list(app: App, Params(List { fresh, .. }): Params<List>) -> Answer {
    let found = app.read(fresh, |view| {
        pools::list(view)?
            .into_iter()
            .map(|pool| status::read(view, pool))
            .collect::<Result<Vec<_>, _>>()
    });
    found.await?.map(|items| page(items, None, |pool| pool)).answer()
}

async fn get(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        pools::get(view, &name)?
            .map(|pool| status::read(view, pool))
            .transpose()
    });
    let missing = || NOT_FOUND.because(pools::Refusal::NotFound { name: name.clone() }.to_string());
    found.await?.or_else(missing)?.answer()
}

async fn set(
    app: App,
    Path(name): Path<String>,
    Conditional { call, expect }: Conditional,
    Json(spec): Json<Spec>,
) -> Answer {
    if spec.name != name {
        let reason = format!("`{}` in the body does not match `{name}` in the path", spec.name);
        return Err(Invalid::new("name", reason).into());
    }
    let spec = Box::new(spec.convert());
    app.propose(call, AnyCommand::Pools(Command::Set { spec, expect }))
        .await?
        .answer()
}

async fn scale(app: App, Path(name): Path<String>, call: Call, Json(Size { size }): Json<Size>) -> Answer {
    app.propose(call, AnyCommand::Pools(Command::Scale { name, size }))
        .await?
        .answer()
}

async fn delete(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let command = Command::Delete {
        name,
        keeps_machines: false,
    };
    app.propose(call, AnyCommand::Pools(command)).await?.answer()
}

async fn forget(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let command = Command::Delete {
        name,
        keeps_machines: true,
    };
    app.propose(call, AnyCommand::Pools(command)).await?.answer()
}

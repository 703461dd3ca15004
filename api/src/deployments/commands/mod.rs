//! `/v1/apps/{app}/exec`: commands in apps, over a WebSocket (RFC 6455) to whichever node the app runs on.

mod convert;
mod relay;
mod serve;

use crate::deployments::{agents, keep_awake, missing};
use crate::server::access::SUBPROTOCOL;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{Coded, HEADER_INVALID, NOT_FOUND, Problem, QUERY_INVALID};
use crate::server::request::{Fresh, Params, Path};
use crate::wire::commands::{FromCommand, ToCommand};
use axum::extract::{FromRequestParts, Request, WebSocketUpgrade};
use onward_node::Within;
use onward_statemachine::access::Action;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::instances::{self, Ordinal};
use onward_statemachine::deployments::{addons, data, releases};
use onward_statemachine::{Fault, NodeId, View};

query! {
    /// Where a command runs.
    Where {
        /// Instance to run the command in. Defaults to the newest serving instance.
        instance: Option<u64>,
        /// Run the command in a new, hidden one-off instance.
        new: Option<bool>,
        /// Release to use. Requires `new`. Defaults to the serving release.
        release: Option<u64>,
        /// Node to run the command on. Requires `new`.
        node: Option<u64>,
    }
}

endpoints! {
    tag "deployments";

    /// Run a command in an app over WebSocket (text messages carry JSON; binary messages carry input and output)
    APP_EXEC => exec,
        Named(Write, App), audited(Action::Exec), query<Where>, websocket<ToCommand, FromCommand>;

    /// Connect to an app's port over WebSocket (uses the exec protocol without the `start` message)
    APP_CONNECT => connect,
        Named(Write, App), audited(Action::Connect), query<WhichPort>, websocket<ToCommand, FromCommand>;
}

query! {
    /// Which port of an app.
    WhichPort {
        /// Container port to connect to. Defaults to the serving port, which is always used for plain processes.
        port: Option<u64>,
    }
}

async fn connect(
    app: App,
    Path(name): Path<String>,
    Params(which): Params<WhichPort>,
    request: Request,
) -> Answer {
    let name = Name(name);
    let port = which.port.map(u16::try_from).transpose();
    let port =
        port.map_err(|_| QUERY_INVALID.because("query parameter `port` must be between 1 and 65535"))?;
    let known = app.read(Fresh::default(), |view| apps::get(view, &name)).await?;
    known.or_else(|| missing(&name))?;
    let (upgrade, permit) = (upgrade(&app, request).await?, app.stream_permit()?);
    Ok(upgrade.on_upgrade(async move |socket| {
        serve::connect(&app, name, port, socket).await;
        drop(permit);
    }))
}

async fn upgrade(app: &App, request: Request) -> Result<WebSocketUpgrade, Problem> {
    let (mut parts, _) = request.into_parts();
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, app).await;
    let upgrade = upgrade.map_err(|_| {
        HEADER_INVALID.because(
            "this endpoint requires a WebSocket connection; use a WebSocket client or `onward exec APP -- \
             COMMAND`",
        )
    })?;
    Ok(upgrade
        .protocols([SUBPROTOCOL])
        .max_message_size(serve::MESSAGE_MAX))
}

/// Where a command is to run.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ExecTarget {
    within: Within,
    /// `None` for any node.
    node: Option<NodeId>,
}

async fn exec(app: App, Path(name): Path<String>, Params(which): Params<Where>, request: Request) -> Answer {
    let name = Name(name);
    if which.new != Some(true) && (which.release.or(which.node)).is_some() {
        return Err(QUERY_INVALID.because("query parameters `release` and `node` require `new=true`"));
    }
    if which.new == Some(true) && which.instance.is_some() {
        return Err(QUERY_INVALID.because("query parameters `instance` and `new` cannot be combined"));
    }
    let awake = if which.new == Some(true) {
        None
    } else {
        keep_awake(&app, &name, "`onward exec`".to_owned()).await?
    };
    let find = |view: &onward_access::AuthorizedView<'_>| {
        let known = apps::get(view, &name)?.is_some();
        Ok((
            known,
            data_problem(view, &name, &which)?,
            find(view, &name, &which)?,
        ))
    };
    let seen = app.read(Fresh::default(), find).await?;
    let (known, problem, found) = seen.value;
    if !known {
        return Err(missing(&name).at(seen.revision));
    }
    if let Some(problem) = problem {
        return Err(problem.at(seen.revision));
    }
    let found = found.ok_or_else(|| NOT_FOUND.because(nothing(&name, &which)).at(seen.revision))?;
    let here = app.dependencies.cluster.status().node;
    let agent = found
        .node
        .filter(|node| agents::connection(&app, *node).is_some());
    if let Some(node) = found.node.filter(|node| *node != here && agent.is_none()) {
        return relay::to(&app, node, &name, &found.within, request).await;
    }
    let (upgrade, permit) = (upgrade(&app, request).await?, app.stream_permit()?);
    Ok(upgrade.on_upgrade(async move |socket| {
        serve::serve(&app, name, found.within, agent, socket).await;
        drop((permit, awake));
    }))
}

/// Why a new instance would write to another directory than the one that the app continues with.
fn data_problem(view: &dyn View, app: &Name, which: &Where) -> Result<Option<Problem>, Fault> {
    // The CLI runs the hooks of add-ons this way, also as a part of restores.
    if which.new != Some(true) || addons::served_by(view, app)?.is_some() {
        return Ok(None);
    }
    let owner = apps::data_owner(view, app)?;
    if data::backups(view, &owner)?.restoring.is_some() {
        let refusal = data::Refusal::Restoring { app: owner };
        return Ok(Some(refusal.code().because(refusal.to_string())));
    }
    Ok(match (data::get(view, &owner)?, which.node) {
        (Some(data), Some(node)) if data.node != NodeId(node) => Some(QUERY_INVALID.because(format!(
            "the data of app `{owner}` is on node {}, so the command cannot run on node {node}",
            data.node
        ))),
        _ => None,
    })
}

fn find(view: &dyn View, app: &Name, which: &Where) -> Result<Option<ExecTarget>, Fault> {
    let serving = instances::serving(view, app)?.unwrap_or_default();
    let active = serving.web().next_back().or(serving.active.last());
    if which.new == Some(true) {
        let newest = || Ok(releases::newest(view, app)?.map(|(number, _)| number));
        let release = match which
            .release
            .map(releases::Number)
            .or(active.map(|active| active.release))
        {
            Some(release) => releases::get(view, app, release)?.map(|_| release),
            None => newest()?,
        };
        let data = data::get(view, &apps::data_owner(view, app)?)?.map(|data| data.node);
        let node = which
            .node
            .map(NodeId)
            .or(data)
            .or(active.map(|active| active.node));
        return Ok(release.map(|release| ExecTarget {
            within: Within::Release(release),
            node,
        }));
    }
    let wanted = match which.instance {
        Some(number) => serving
            .live
            .iter()
            .find(|(_, ordinal)| *ordinal == Ordinal(number))
            .copied(),
        None => active.map(|active| (active.release, active.ordinal)),
    };
    let Some((release, ordinal)) = wanted else {
        return Ok(None);
    };
    let instance = instances::instance(view, app, release, ordinal)?;
    Ok(instance.map(|instance| ExecTarget {
        within: Within::Instance {
            release,
            ordinal,
            created: instance.created,
        },
        node: Some(instance.node),
    }))
}

/// Explains why the command has nowhere to run, with the remedy.
fn nothing(app: &Name, which: &Where) -> String {
    match which {
        Where {
            new: Some(true),
            release: Some(release),
            ..
        } => format!("app `{app}` has no release {release}; see `onward release list {app}`"),
        Where { new: Some(true), .. } => {
            format!("app `{app}` has not been deployed yet; run `onward deploy {app}`")
        }
        Where {
            instance: Some(instance),
            ..
        } => format!("app `{app}` has no running instance {instance}; see `onward app instances {app}`"),
        _ => format!(
            "app `{app}` has no serving replicas; use `onward run {app} -- COMMAND` to run a one-off \
             command instead"
        ),
    }
}

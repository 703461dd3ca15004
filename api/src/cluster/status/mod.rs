//! `/v1/cluster`, health, metrics, and the API's description of itself.

pub(crate) mod certificates;
mod client;
mod own;
pub mod wire;

use crate::access::endings;
use crate::cluster::backups;
use crate::cluster::view::of_leader;
use crate::deployments::apps::condition;
use crate::endpoint::endpoints;
use crate::server::answer::{Answer, ReadResult, document};
use crate::server::app::App;
use crate::server::params::{Nothing, query};
use crate::server::problem::{self, NOT_READY};
use crate::server::request::Params;
use crate::summary::{self, wire::Summary};
use crate::wire::{ProblemCode, time};
use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use onward_node::{Member, Role};
use onward_statemachine::backup_checksum::state_hash;
use onward_statemachine::system;
use serde_json::json;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

endpoints! {
    tag "cluster";

    /// Reads members, leader, revisions, lag and health, as this node sees them
    CLUSTER = GET "/v1/cluster" => status,
        Only(Read, Cluster), query<Also>, answer<wire::Status>;

    /// Computes the hash of this node's state, to compare replicas at one revision
    CLUSTER_HASH = GET "/v1/cluster/hash" => hash,
        Only(Read, Cluster), answer<wire::StateHash>;

    /// Checks that the process is alive
    HEALTHZ = GET "/healthz" => health,
        Anybody, document("application/json");

    /// Checks that this node knows a leader and is up to date
    READYZ = GET "/readyz" => ready,
        Anybody, document("application/json");

    /// Reads the metrics of this node, in the Prometheus text format
    METRICS = GET "/metrics" => metrics,
        Only(Read, Cluster), document("text/plain; version=0.0.4");

    /// Lists all problem codes
    ERRORS = GET "/v1/errors" => errors,
        Any(Read), document("application/json");

    /// Reads the OpenAPI document
    OPENAPI = GET "/v1/openapi.json" => openapi,
        Anybody, document("application/json");
}

query! {
    /// Optional additions to the status.
    Also {
        /// `own` for this node's own report, such as its servers and loops; `all` for that of every member that answers
        tasks: Option<String>,
        /// `leader` for the leader's view, if it answers: only the leader knows the lag of the others
        view: Option<String>,
    }
}

async fn status(app: App, Params(also): Params<Also>) -> Answer {
    if let Some(view) = &also.view {
        let tasks = also.tasks.as_ref().map(|whose| ("tasks", whose.clone()));
        let seen = of_leader::<wire::Status>(&app, view, "/v1/cluster", tasks.as_slice()).await?;
        if let Some((_, seen)) = seen {
            return seen.answer();
        }
    }
    let site = census(&app).await;
    let stamp = app.dependencies.reader.stamp();
    let mut status = app.dependencies.cluster.status();
    let own = own_alarms(&app, status.role == Role::Leader);
    status.alarms.extend(own.iter().cloned());
    status
        .alarms
        .extend(site.alarms.into_iter().map(|alarm| alarm.text));
    status.alarms.extend(endings::alarm(&app));
    status.notes.extend(access_open(&app, &status.members));
    let revision = status.applied;
    let mut value = wire::Status::from(status);
    match also.tasks {
        Some(whose) => own::show(&app, &mut value, own, &whose).await?,
        // Clients of the first release refuse unknown fields.
        None => value.notes.clear(),
    }
    ReadResult {
        value,
        revision,
        age_ms: Some(stamp.age_ms),
    }
    .answer()
}

/// The site as this replica has it now. Reads every machine, so it runs off the serving threads.
async fn census(app: &App) -> Summary {
    let (reader, now) = (
        Arc::clone(&app.dependencies.reader),
        app.dependencies.proposer.now(),
    );
    let members = app.dependencies.cluster.status().members;
    let counted =
        tokio::task::spawn_blocking(move || reader.read(|view| summary::census(view, now, &members)));
    counted
        .await
        .expect("reading neither panics nor is cancelled: a fault stops the node")
}

/// The alarms that only this node can see. Each member reports its own for the cluster status.
fn own_alarms(app: &App, leads: bool) -> Vec<String> {
    let backups = backups::alarm(app, leads).into_iter();
    let of_tasks = app.dependencies.tasks.iter().flat_map(|tasks| tasks.alarms());
    backups
        .chain(certificates::alarms(app))
        .chain(of_tasks.map(|(_, text)| text))
        .collect()
}

/// Whether other machines reach a member at this URL.
pub(crate) fn is_reachable(url: &str) -> bool {
    let url: Option<http::Uri> = url.parse().ok();
    let host = url.as_ref().and_then(|url| url.host()).unwrap_or("localhost");
    let address: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    address.map_or(host != "localhost", |address| !address.is_loopback())
}

/// The alarm that no sign-in is required although other machines can reach the API.
pub(crate) fn access_open(app: &App, members: &[Member]) -> Option<String> {
    (!app.dependencies.required.get() && members.iter().any(|member| is_reachable(&member.http_url))).then(|| {
        "access_open: whoever reaches this cluster may do everything. `onward secure`, on one of its servers, turns access on".to_owned()
    })
}

/// Reads every row, so it runs off the serving threads.
async fn hash(app: App, Params(Nothing): Params<Nothing>) -> Answer {
    let node = app.dependencies.cluster.status().node.0;
    let age_ms = app.dependencies.reader.stamp().age_ms;
    let reader = Arc::clone(&app.dependencies.reader);
    let hashed = tokio::task::spawn_blocking(move || {
        reader.read(|view| Ok((system::clock(view)?.revision, state_hash(view)?)))
    });
    let (revision, hash) = hashed
        .await
        .expect("reading neither panics nor is cancelled: a fault stops the node");
    ReadResult {
        value: wire::StateHash::new(node, hash),
        revision,
        age_ms: Some(age_ms),
    }
    .answer()
}

async fn health() -> Response {
    document(
        StatusCode::OK,
        "application/json",
        Bytes::from_static(br#"{"status":"alive"}"#),
    )
}

async fn ready(app: App) -> Answer {
    let status = app.dependencies.cluster.status();
    let stamp = app.dependencies.reader.stamp();
    let Some(leader) = status.leader else {
        return Err(NOT_READY.because("no leader is known"));
    };
    let max = app.dependencies.limits.ready_age_ms;
    if stamp.age_ms > max {
        let age = stamp.age_ms;
        return Err(NOT_READY.because(format!(
            "the leader was last heard from {age} ms ago; the most is {max}"
        )));
    }
    let body = json!({
        "status": "ready", "leader": leader.0, "applied": stamp.applied.0, "age_ms": stamp.age_ms,
        "time": time(app.dependencies.proposer.now()), "cluster_id": status.cluster_id,
    });
    Ok(document(
        StatusCode::OK,
        "application/json",
        Bytes::from(body.to_string()),
    ))
}

async fn metrics(app: App) -> Response {
    let mut all = app.dependencies.cluster.metrics();
    all.extend(backups::metrics(&app));
    all.extend(app.dependencies.files.iter().flat_map(|files| files.metrics()));
    all.extend(app.dependencies.names.iter().flat_map(|names| names.metrics()));
    all.extend(
        app.dependencies
            .programs
            .iter()
            .flat_map(|programs| programs.metrics()),
    );
    all.extend(condition::metrics(&app));
    all.extend(crate::deployments::figures::metrics(&app));
    all.extend(summary::metrics(&app, census(&app).await));
    all.extend(certificates::metrics(&app));
    all.push(app.receiving.metric());
    let text = app.metrics.render(&all);
    document(StatusCode::OK, "text/plain; version=0.0.4", Bytes::from(text))
}

async fn errors() -> Response {
    let codes: Vec<_> = problem::table()
        .into_iter()
        .map(|code| ProblemCode {
            status: code.status,
            code: code.code.to_owned(),
        })
        .collect();
    let body = serde_json::to_vec(&json!({"codes": codes})).expect("codes are JSON");
    document(StatusCode::OK, "application/json", Bytes::from(body))
}

async fn openapi() -> Response {
    static DOCUMENT: LazyLock<Bytes> = LazyLock::new(|| {
        let document = serde_json::to_vec(&crate::router::routes().openapi());
        document.expect("the document is JSON").into()
    });
    document(StatusCode::OK, "application/json", DOCUMENT.clone())
}

//! Whose view is shown. A node answers what it knows itself, and passes on what another one does where it is asked to.

use crate::server::answer::ReadResult;
use crate::server::app::App;
use crate::server::problem::{Problem, QUERY_INVALID};
use crate::wire::Stamped;
use http::StatusCode;
use onward_statemachine::{NodeId, Revision};
use serde::de::DeserializeOwned;

/// What another member answers to GET of `path`; `None` where it does not, or not with this.
pub(super) async fn answer_of<T: DeserializeOwned>(
    app: &App,
    node: NodeId,
    path: &str,
    query: &[(&str, String)],
) -> Option<ReadResult<T>> {
    let asked = app
        .members
        .get(&*app.dependencies.cluster, node, path, query)
        .await;
    let answer = asked.ok().filter(|answer| answer.status == StatusCode::OK)?;
    let stamped: Stamped<T> = serde_json::from_slice(&answer.body).ok()?;
    Some(ReadResult {
        value: stamped.value,
        revision: Revision(stamped.revision),
        age_ms: stamped.age_ms,
    })
}

/// Who leads and what that one answers, as `view` asks for; `None` where that is this node, or where it does not answer.
pub(super) async fn of_leader<T: DeserializeOwned>(
    app: &App,
    view: &str,
    path: &str,
    query: &[(&str, String)],
) -> Result<Option<(NodeId, ReadResult<T>)>, Problem> {
    if view != "leader" {
        return Err(QUERY_INVALID.because(format!("query parameter `view` is `{view}`; it takes `leader`")));
    }
    let status = app.dependencies.cluster.status();
    let Some(leader) = status.leader.filter(|leader| *leader != status.node) else {
        return Ok(None);
    };
    let seen = answer_of(app, leader, path, query).await;
    Ok(seen.map(|seen| (leader, seen)))
}

//! `/v1/standby`: the observers' progress, and their activation. Both work without a leader.

use super::members::done;
use super::view::answer_of;
use crate::convert::time;
use crate::deployments::data::stranded::{self, LeaveData};
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem::{self, NODE_HAS_DATA, Problem};
use crate::server::request::{Call, Json, Params};
use crate::wire::standby::{Activate, Progress, Server, Standby};
use futures::future::join_all;
use onward_api_client::endpoints::STANDBY_GET;
use onward_node::membership::{Activation, UnderWay};
use onward_node::{ClusterStatus, Member};
use onward_statemachine::{NodeId, files, standby};
use std::time::Duration;
use tokio::time::Instant;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const FILES_TIMEOUT: Duration = Duration::from_secs(5);
const FILES_INTERVAL: Duration = Duration::from_millis(200);

endpoints! {
    tag "cluster";

    /// Get the replication progress of the active and the standby site
    STANDBY_GET => get,
        Only(Read, Cluster), query<Whose>, answer<Standby>;

    /// Make the standby site the active one
    STANDBY_ACTIVATE => activate,
        Only(Write, Cluster), logs_who, query<LeaveData>, body<Activate>, answer<crate::wire::operations::Receipt>;
}

query! {
    Whose {
        /// Set to `true` to omit the progress of the other servers.
        own: Option<bool>,
    }
}

fn own_progress(app: &App, status: &ClusterStatus) -> Progress {
    let files = app
        .dependencies
        .files
        .as_ref()
        .map(|files| files.replicated())
        .unwrap_or_default();
    Progress {
        cluster_id: status.cluster_id,
        connected: status.healthy,
        revision: status.applied.0,
        at: time(status.log_time),
        files_revision: files.revision.0,
        missing_files: files.missing,
    }
}

async fn progress_of(app: &App, node: NodeId) -> Option<Progress> {
    let query = [("own", "true".to_owned())];
    let asked = answer_of::<Standby>(app, node, STANDBY_GET.path, &query);
    let servers = tokio::time::timeout(RESPONSE_TIMEOUT, asked)
        .await
        .ok()??
        .value
        .servers;
    servers.into_iter().find(|server| server.node == node.0)?.progress
}

/// Waits until a voter other than `node` has all stored files. A server that has just joined may still be copying them.
pub(super) async fn check_files_remain(app: &App, node: NodeId) -> Result<(), Problem> {
    let total = app.dependencies.reader.read(files::total);
    let deadline = Instant::now() + FILES_TIMEOUT;
    loop {
        let status = app.dependencies.cluster.status();
        let others = status
            .members
            .iter()
            .filter(|member| member.voter && member.id != node);
        let reports = join_all(others.map(|member| member_progress(app, &status, member.id))).await;
        let reports = Vec::from_iter(reports.into_iter().flatten());
        // Without any other working voter, the removal itself is refused.
        if total.count == 0
            || reports.is_empty()
            || reports.iter().any(|it| it.files_revision >= total.changed.0)
        {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(NODE_HAS_DATA.because(format!(
                "node {node} may have the only copy of stored files, such as app backups, because no other voter has all of \
                 them yet; retry when `onward standby status` shows no missing files, or pass --leave-data"
            )));
        }
        tokio::time::sleep(FILES_INTERVAL).await;
    }
}

async fn member_progress(app: &App, status: &ClusterStatus, node: NodeId) -> Option<Progress> {
    if node == status.node {
        return Some(own_progress(app, status));
    }
    progress_of(app, node).await
}

async fn get(app: App, Params(whose): Params<Whose>) -> Answer {
    let status = app.dependencies.cluster.status();
    // In a planned switch, the standby site votes before it is the active one.
    let arriving = match &status.under_way {
        Some(UnderWay::Voting { from, to }) if !to.iter().any(|id| from.contains(id)) => to.as_slice(),
        _ => &[],
    };
    let server = async |member: &Member| Server {
        node: member.id.0,
        standby: arriving.contains(&member.id) || status.observers.contains(member),
        http_url: member.http_url.clone(),
        progress: if whose.own == Some(true) && member.id != status.node {
            None
        } else {
            member_progress(&app, &status, member.id).await
        },
    };
    let mut servers = Vec::new();
    for member in status.servers() {
        servers.push(server(member));
    }
    let value = Standby {
        cluster_id: status.cluster_id,
        node: status.node.0,
        switching: !arriving.is_empty(),
        servers: join_all(servers).await,
        forced_after: app
            .dependencies
            .reader
            .read(standby::forks)
            .pop()
            .map(|(_, fork)| fork.shared.0),
    };
    ReadResult {
        value,
        revision: status.applied,
        age_ms: None,
    }
    .answer()
}

async fn activate(
    app: App,
    Call { actor, .. }: Call,
    Params(leave): Params<LeaveData>,
    Json(request): Json<Activate>,
) -> Answer {
    let mut carried = Vec::new();
    let activation = match request {
        Activate::Planned { nodes } => {
            let status = app.dependencies.cluster.status();
            let old = status
                .servers()
                .map(|member| member.id)
                .filter(|id| !nodes.contains(&id.0));
            // Without a leader, the switch itself is refused.
            if status.healthy {
                carried = leave.to_carry(&app, &old.collect()).await?;
            }
            Activation::Planned {
                nodes: nodes.into_iter().map(NodeId).collect(),
                actor: actor.clone(),
            }
        }
        Activate::Forced { node, cluster_id } => {
            let forks = app.dependencies.reader.read(standby::forks);
            if forks
                .iter()
                .any(|(_, fork)| fork.former_cluster == cluster_id.to_string())
            {
                return done(&app, &());
            }
            Activation::Forced {
                node: NodeId(node),
                cluster: cluster_id,
                actor: actor.clone(),
            }
        }
    };
    let activated = app
        .dependencies
        .cluster
        .activate(activation, app.dependencies.limits.deadline_ms)
        .await;
    activated.map_err(|error| problem::not_changed(&error))?;
    done(&app, &stranded::carry(&app, &actor, &carried).await?)
}

//! `/v1/standby`: the observers' progress, and their activation. Both work without a leader.

use super::members::done;
use super::view::answer_of;
use crate::convert::time;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::problem;
use crate::server::request::{Call, Json, Params};
use crate::wire::standby::{Activate, Progress, Server, Standby};
use futures::future::join_all;
use onward_api_client::endpoints::STANDBY_GET;
use onward_node::membership::{Activation, UnderWay};
use onward_node::{ClusterStatus, Member};
use onward_statemachine::{NodeId, standby};
use std::time::Duration;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

endpoints! {
    tag "cluster";

    /// Get the replication progress of the active and the standby site
    STANDBY_GET => get,
        Only(Read, Cluster), query<Whose>, answer<Standby>;

    /// Make the standby site the active one
    STANDBY_ACTIVATE => activate,
        Only(Write, Cluster), logs_who, body<Activate>, done;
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
        progress: if member.id == status.node {
            Some(own_progress(&app, &status))
        } else if whose.own == Some(true) {
            None
        } else {
            progress_of(&app, member.id).await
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

async fn activate(app: App, Call { actor, .. }: Call, Json(request): Json<Activate>) -> Answer {
    let activation = match request {
        Activate::Planned { nodes } => Activation::Planned {
            nodes: nodes.into_iter().map(NodeId).collect(),
            actor,
        },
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
                actor,
            }
        }
    };
    let activated = app
        .dependencies
        .cluster
        .activate(activation, app.dependencies.limits.deadline_ms)
        .await;
    activated.map_err(|error| problem::not_changed(&error))?;
    done(&app, &())
}

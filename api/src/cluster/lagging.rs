//! `/v1/cluster/lagging`: the servers that have not applied a revision.

use super::view::answer_of;
use crate::server::answer::{Answer, ReadResult};
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::query;
use crate::server::request::Params;
use crate::wire::disk_keys::{Lagging, LaggingServer};
use crate::wire::summary::OfNode;
use futures::future::join_all;
use onward_api_client::endpoints::SUMMARY_OF_NODE;
use onward_node::Member;
use onward_statemachine::{NodeId, Revision};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a server may take to catch up.
const WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

endpoints! {
    tag "cluster";

    /// Wait up to three seconds for all servers to apply a revision, and list the servers that have not
    LAGGING_SERVERS => lagging,
        Some(Write, Machine), query<Target>, answer<Lagging>;
}

query! {
    Target {
        /// The revision. Default: the last one that this server has applied.
        revision: Option<u64>,
    }
}

/// The last revision that a server has applied; `None` if it does not respond.
pub(crate) async fn applied_by(app: &App, node: NodeId) -> Option<Revision> {
    if node == app.dependencies.cluster.status().node {
        return Some(app.dependencies.reader.stamp().applied);
    }
    let asked = answer_of::<OfNode>(app, node, SUMMARY_OF_NODE.path, &[]);
    Some(timeout(RESPONSE_TIMEOUT, asked).await.ok()??.revision)
}

async fn wait_for(app: &App, member: Member, revision: Revision) -> Option<LaggingServer> {
    let deadline = Instant::now() + WAIT;
    loop {
        let applied = applied_by(app, member.id).await;
        if applied >= Some(revision) {
            return None;
        }
        if Instant::now() >= deadline {
            return Some(LaggingServer {
                node: member.id.0,
                url: member.http_url,
                applied: applied.map(|revision| revision.0),
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn lagging(app: App, Params(target): Params<Target>) -> Answer {
    let status = app.dependencies.cluster.status();
    let revision = target.revision.map_or(status.applied, Revision);
    let servers = join_all(
        status
            .servers()
            .cloned()
            .map(|member| wait_for(&app, member, revision)),
    )
    .await;
    let value = Lagging {
        servers: servers.into_iter().flatten().collect(),
    };
    ReadResult {
        value,
        revision: status.applied,
        age_ms: None,
    }
    .answer()
}

//! The disk quotas, end dates, suspension and deletion of teams.

use super::routes::propose;
use crate::convert::Convert;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::Read;
use crate::server::problem::NOT_FOUND;
use crate::server::request::{Call, Fresh, Json, Params, Path};
use crate::wire::operations::Receipt;
use crate::wire::teams::{DiskUsage, Policy, Terms};
use futures::future::join_all;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::{data, instances};
use onward_statemachine::teams::{self, Command, Owned, Owners};
use onward_statemachine::{Fault, NodeId, View, operations};
use std::collections::BTreeSet;

endpoints! {
    tag "access";

    /// Replace a team's disk quota and end date
    TEAM_TERMS_SET => set_terms,
        Named(Write, Team), writes, body<Terms>, done;

    /// Replace the default disk quota of teams, and enable or disable network isolation
    TEAM_POLICY_SET => set_policy,
        All(Write, Team), writes, body<Policy>, done;

    /// Get the disk usage of a team with a disk quota
    TEAM_DISK_USAGE => disk_usage,
        Named(Read, Team), query<Read>, answer<DiskUsage>;

    /// Stop a team's apps and reject its tokens
    TEAM_SUSPEND => suspend,
        Named(Write, Team), writes, done;

    /// End a team's suspension, and cancel what remains of its deletion
    TEAM_RESUME => resume,
        Named(Write, Team), writes, done;

    /// Check whether a team can be deleted with its contents
    TEAM_PURGE_CHECK => check_purge,
        Named(Write, Team), query<Read>, done;

    /// Start deleting a team with its apps, data, secrets, files and tokens
    TEAM_PURGE => purge,
        Named(Write, Team), writes, answer<Receipt>;
}

async fn set_terms(app: App, Path(name): Path<String>, call: Call, Json(terms): Json<Terms>) -> Answer {
    let terms = terms.convert();
    propose(app, call, Command::SetTerms { name, terms }).await
}

async fn set_policy(app: App, call: Call, Json(policy): Json<Policy>) -> Answer {
    let policy = policy.convert();
    propose(app, call, Command::SetPolicy { policy }).await
}

async fn suspend(app: App, Path(name): Path<String>, call: Call) -> Answer {
    propose(app, call, Command::Suspend { name }).await
}

async fn resume(app: App, Path(name): Path<String>, call: Call) -> Answer {
    propose(app, call, Command::Resume { name }).await
}

async fn check_purge(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let command = onward_statemachine::Command::Teams(Command::Purge { name });
    app.session.permit(&command)?;
    let tried = app
        .scan(read.fresh, |view| Ok(onward_node::tried(view, command)?.1))
        .await?;
    if let onward_statemachine::Outcome::Refused { refusal, .. } = &tried.value {
        return Err(crate::server::problem::refused(tried.revision, refusal));
    }
    tried.map(|_| serde_json::Map::new()).answer()
}

async fn purge(app: App, Path(name): Path<String>, call: Call) -> Answer {
    let subject = operations::Subject::Team(name.clone());
    let done = app
        .propose(call, onward_statemachine::Command::Teams(Command::Purge { name }))
        .await?;
    let latest = app.read(Fresh::default(), |view| operations::latest(view, &subject));
    let operation = latest.await?.value.map(|id| id.0);
    done.answer_with(&Receipt { operation })
}

/// The nodes with replicas or data of a team; `None` if the team does not exist.
fn nodes_of(view: &dyn View, team: &str) -> Result<Option<BTreeSet<NodeId>>, Fault> {
    let mut nodes = BTreeSet::new();
    for object in Owners::read(view)?
        .of_team(team)
        .into_iter()
        .filter(|it| it.kind == Owned::App)
    {
        let app = Name(object.name);
        nodes.extend(
            instances::serving(view, &app)?
                .unwrap_or_default()
                .active
                .iter()
                .map(|it| it.node),
        );
        nodes.extend(data::directories(view, &app)?.copies.iter().map(|it| it.node));
    }
    Ok(teams::get(view, team)?.map(|_| nodes))
}

async fn disk_usage(app: App, Path(name): Path<String>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| nodes_of(view, &name)).await?;
    let found = found.or_else(|| NOT_FOUND.because(format!("team `{name}` not found")))?;
    let measure = async |node: NodeId| {
        let report = app.dependencies.apps.as_ref()?.disks(node).await?;
        report.team_bytes.get(&name).copied()
    };
    let measured = join_all(found.value.iter().map(|node| measure(*node))).await;
    let usage = found.map(|nodes| DiskUsage {
        bytes_by_node: nodes
            .into_iter()
            .map(|node| node.0.to_string())
            .zip(measured)
            .collect(),
    });
    usage.answer()
}

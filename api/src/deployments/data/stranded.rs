//! `/v1/nodes/{node}/data`: the check that precedes taking a node out of service, and moving its data away.

use crate::convert::time;
use crate::server::access::Kind;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::endpoints::endpoints;
use crate::server::params::{Read, query};
use crate::server::problem::{self, Coded, NODE_HAS_DATA, Problem};
use crate::server::request::{Call, Fresh, OptionalParams, Params, Path};
use crate::wire::app_data::{NodeData, StrandedApp};
use crate::wire::operations::Receipt;
use onward_node::{Proposal, ProposeError};
use onward_statemachine::deployments::data::{self, DirectoryCommand, StrandedData};
use onward_statemachine::deployments::{agents, nodes};
use onward_statemachine::operations::{self, site};
use onward_statemachine::{Actor, Command, NodeId, Outcome, Reply, system};
use std::collections::BTreeSet;
use std::time::Duration;

/// The maximum number of apps that a refusal names.
const NAMES_MAX: usize = 20;
/// The maximum number of apps in one entry.
const BATCH_MAX: usize = 500;
/// How long a server may take to learn that its site is now the active one.
const ACTIVATION_TIME: Duration = Duration::from_secs(5);

endpoints! {
    tag "deployments";

    /// List the app data that would be stranded if a node were taken out of service
    NODE_DATA => list, Only(Read, Cluster), query<Read>, answer<NodeData>;
    /// Drain a node, and move its app data to other nodes (stops and restarts those apps)
    NODE_EVACUATE => evacuate, All(Write, Cluster), writes, query<Evacuate>, answer<Receipt>;
}

query! {
    LeaveData {
        /// Set to `true` to continue even if app data stays behind on the node.
        leave_data: Option<bool>,
    }
}

query! {
    Evacuate {
        /// Set to `true` to remove the agent once its data has moved. This requires feature level 13.
        remove: Option<bool>,
    }
}

async fn find(app: &App, nodes: &BTreeSet<NodeId>) -> Result<Vec<StrandedData>, Problem> {
    Ok(app
        .read(Fresh::default(), |view| data::stranded(view, nodes))
        .await?
        .value)
}

fn names(stranded: &[StrandedData]) -> String {
    let name = |data: &StrandedData| match data.backed_up_at {
        Some(at) => format!(
            "`{}` (last backup {})",
            data.app,
            time(at).0.format("%Y-%m-%d %H:%M UTC")
        ),
        None => format!("`{}` (no backup of its current data)", data.app),
    };
    let mut names = Vec::from_iter(stranded.iter().take(NAMES_MAX).map(name));
    if stranded.len() > NAMES_MAX {
        names.push(format!("{} more apps", stranded.len() - NAMES_MAX));
    }
    names.join(", ")
}

impl LeaveData {
    pub(crate) fn is_set(&self) -> bool {
        self.leave_data == Some(true)
    }

    /// Refuses to let a node leave the cluster with app data, unless the request allows that.
    pub(crate) async fn check(&self, app: &App, node: NodeId) -> Result<(), Problem> {
        if self.is_set() {
            return Ok(());
        }
        let stranded = find(app, &BTreeSet::from([node])).await?;
        if stranded.is_empty() {
            return Ok(());
        }
        Err(NODE_HAS_DATA.because(format!(
            "node {node} stores the data of {}; move the data first with `onward node drain {node} --move-data`, or pass \
             --leave-data (`leave_data=true`) to leave it on that machine, where the apps cannot use it",
            names(&stranded)
        )))
    }

    /// The data that a planned switch takes along from the servers of the old site.
    pub(crate) async fn to_carry(
        &self,
        app: &App,
        old: &BTreeSet<NodeId>,
    ) -> Result<Vec<StrandedData>, Problem> {
        if self.is_set() {
            return Ok(Vec::new());
        }
        let mut stranded = find(app, old).await?;
        let level = app.dependencies.reader.read(system::gate).feature_level;
        let obstacle = if level < data::DIRECTORIES_FEATURE_LEVEL {
            "the cluster is below feature level 12; finish the upgrade"
        } else if stranded.iter().any(|data| data.is_unreachable) {
            stranded.retain(|data| data.is_unreachable);
            "it is on a server that is unreachable; start that server"
        } else {
            check_places(app, &stranded, old).await?;
            return Ok(stranded);
        };
        if stranded.is_empty() {
            return Ok(stranded);
        }
        Err(NODE_HAS_DATA.because(format!(
            "cannot move the data of {} to the standby site: {obstacle}, or pass --leave-data (`leave_data=true`) to \
             switch without the data",
            names(&stranded)
        )))
    }
}

/// Refuses to begin moves that cannot finish without the `unavailable` nodes.
async fn check_places(
    app: &App,
    stranded: &[StrandedData],
    unavailable: &BTreeSet<NodeId>,
) -> Result<(), Problem> {
    let servers = Vec::from_iter(app.dependencies.cluster.status().servers().map(|it| it.id));
    let found = app.read(Fresh::default(), |view| {
        let drained = nodes::drained(view)?;
        let agents = agents::list(view)?.into_keys();
        let mut available = 0;
        for node in servers.into_iter().chain(agents) {
            let is_excluded = unavailable.contains(&node) || drained.contains_key(&node);
            available += usize::from(!is_excluded && agents::kubernetes::get(view, node)?.is_none());
        }
        Ok(data::unplaceable(view, stranded, available)?.map(|found| (found, available)))
    });
    let Some(((name, required), available)) = found.await?.value else {
        return Ok(());
    };
    Err(NODE_HAS_DATA.because(if required == 1 {
        format!("cannot move the data of `{name}`: no other node is in service; add or resume a node first; nothing was changed")
    } else {
        format!(
            "cannot move the data of `{name}`: its replicated database requires {required} nodes, and only {available} would \
             remain; add nodes, or end the replication with `onward addon set APP postgres --replicas 1`; nothing was changed"
        )
    }))
}

fn records_operations(app: &App) -> bool {
    app.dependencies.reader.read(system::gate).feature_level >= operations::FEATURE_LEVEL
}

/// Has the scheduler move this data off its nodes, which are drained or observers.
pub(crate) async fn carry(app: &App, actor: &Actor, stranded: &[StrandedData]) -> Result<Receipt, Problem> {
    if records_operations(app) && !stranded.is_empty() {
        let servers = stranded.iter().map(|data| data.node).collect();
        let command = Command::Operations(site::Command::LeaveSite { servers });
        let operation = match propose_once_active(app, actor, command).await? {
            Reply::Operations(site::Reply::Operation(id)) => Some(id.0),
            _ => None,
        };
        return Ok(Receipt { operation });
    }
    for some in stranded.chunks(BATCH_MAX) {
        let leave = |data: &StrandedData| DirectoryCommand::Evacuate.on(&data.app);
        propose_once_active(app, actor, Command::Batch(some.iter().map(leave).collect())).await?;
    }
    Ok(Receipt { operation: None })
}

async fn propose_once_active(app: &App, actor: &Actor, command: Command) -> Result<Reply, Problem> {
    let dependencies = &app.dependencies;
    let deadline = tokio::time::Instant::now() + ACTIVATION_TIME;
    loop {
        let proposal = Proposal::new(actor.clone(), command.clone());
        match dependencies
            .proposer
            .propose(proposal, dependencies.limits.deadline_ms)
            .await
        {
            Ok(Outcome::Accepted { reply, .. }) => return Ok(reply),
            Ok(Outcome::Refused { revision, refusal }) => return Err(problem::refused(revision, &refusal)),
            Err(ProposeError::Observer) if tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Err(error) => return Err(problem::not_proposed(&error)),
        }
    }
}

async fn list(app: App, Path(node): Path<u64>, Params(read): Params<Read>) -> Answer {
    let found = app.read(read.fresh, |view| {
        let mut stranded = data::stranded(view, &BTreeSet::from([NodeId(node)]))?;
        stranded.retain(|data| view.may_read(Kind::App, data.app.0.as_bytes()));
        let apps = stranded.into_iter().map(|data| StrandedApp {
            app: data.app.0,
            running: data.is_running,
            backed_up_at: data.backed_up_at.map(time),
            moving: data.is_moving,
            failure: data.failure,
        });
        let deleted = data::deleted_apps_on(view, NodeId(node))?;
        Ok(NodeData {
            apps: apps.collect(),
            deleted_apps: deleted
                .into_iter()
                .map(|app| app.0)
                .filter(|app| view.may_read(Kind::App, app.as_bytes()))
                .collect(),
        })
    });
    found.await?.answer()
}

async fn evacuate(
    app: App,
    Path(node): Path<u64>,
    call: Call,
    OptionalParams(Evacuate { remove }): OptionalParams<Evacuate>,
) -> Answer {
    let node = NodeId(node);
    let stranded = find(&app, &BTreeSet::from([node])).await?;
    let is_kubernetes = app
        .dependencies
        .reader
        .read(|view| agents::kubernetes::get(view, node))
        .is_some();
    if !stranded.is_empty() && (is_kubernetes || stranded.iter().any(|data| data.is_unreachable)) {
        let obstacle = if is_kubernetes {
            "a Kubernetes cluster"
        } else {
            "unreachable"
        };
        return Err(NODE_HAS_DATA.because(format!(
            "cannot move the data of {}, because node {node} is {obstacle}",
            names(&stranded)
        )));
    }
    let observers = app.dependencies.cluster.status().observers;
    let unavailable = observers.iter().map(|it| it.id).chain([node]).collect();
    check_places(&app, &stranded, &unavailable).await?;
    let removes = remove == Some(true);
    if removes
        && (is_kubernetes
            || app
                .dependencies
                .reader
                .read(|view| agents::get(view, node))
                .is_none())
    {
        let refusal = agents::Refusal::NotFound { node };
        return Err(refusal.code().because(refusal.to_string()));
    }
    // As a plain drain, this refuses node 0.
    if records_operations(&app) && node.0 != 0 {
        let command = Command::Operations(site::Command::Evacuate { node, removes });
        return app.propose(call, command).await?.answer_receipt();
    }
    let actor = call.actor.clone();
    let drain = Command::Nodes(nodes::Command::Drain { node });
    let done = app.propose(call, drain).await?;
    carry(&app, &actor, &stranded).await?;
    done.answer()
}

//! `onward node`: nodes as hosts of apps.

mod agent;
pub(crate) mod data;
mod disks;
mod pool;

pub(crate) use pool::cost_range;

use crate::shell::units::seconds;
use crate::shell::{
    Cell, Failure, LabelChange, Result, Session, Table, Tone, changes_of, commands, exact, examples, joined,
    label_change,
};
use clap::Args;
use onward_api_client::wire::addons::Addon;
use onward_api_client::wire::nodes::{Labels, Node, Nodes};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How often to look whether a node is empty.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How long a drain runs before it reports what it is waiting for.
const DRAIN_NOTICE: Duration = Duration::from_secs(5);

commands! {
    /// Commands on nodes.
    Command by run {
        /// List nodes and the apps running on them
        #[command(visible_alias = "ls", after_help = examples!["node list"])]
        List(()) => list,
        /// Show the free space of the disks that nodes use for apps
        #[command(after_help = examples!["node disks"])]
        Disks(()) => disks::list,
        /// Create a one-time token with which a machine joins as an agent
        #[command(aliases = ["add", "create"], after_help = examples!["node invite --builder", "node invite --name edge-1 --ingress --label zone=dmz", "node invite --replaces worker-3"])]
        Invite(agent::Invite) => agent::invite,
        /// Change whether an agent builds apps and serves the ingress
        #[command(after_help = examples!["node set worker-3 --builder true", "node set 1004 --ingress false"])]
        Set(agent::Set) => agent::set,
        /// Remove an agent and revoke its key immediately; drain it first to move its apps without downtime
        #[command(visible_alias = "rm", after_help = examples!["node remove worker-3", "node remove 1004 --yes"])]
        Remove(agent::Remove) => agent::remove,
        /// Drain a node for maintenance: move its apps to other nodes and place none on it until `node resume`
        #[command(after_help = examples!["node drain 3", "node drain 3 --move-data", "node drain 3 --wait 0"])]
        Drain(Drain) => drain,
        /// Set or remove node labels, for use with `app set --node-selector`
        #[command(after_help = examples!["node label 2 gpu=a100 zone=east old-"])]
        Label(Label) => label,
        /// Allow a drained node to run apps again
        #[command(after_help = examples!["node resume 3"])]
        Resume(Resume) => resume,
        /// Manage pools of cloud machines that join as agents
        #[command(subcommand, visible_alias = "pools", after_help = examples!["node pool list", "node pool scale burst 3"])]
        Pool(pool::Command) => pool::run,
    }
}

/// Arguments of `node drain`.
#[derive(Debug, Args)]
pub struct Drain {
    /// The node ID, or the name of an agent
    node: String,
    /// How long to wait for all apps to leave the node; the command fails if any remain. With 0, it
    /// fails only if an app has persistent data on the node
    #[arg(long, value_name = "TIME", value_parser = seconds::<u64>, default_value = "5m")]
    wait: u64,
    /// Also move app data to other nodes; each app is stopped while its data moves
    #[arg(long)]
    move_data: bool,
}

/// Arguments of `node resume`.
#[derive(Debug, Args)]
pub struct Resume {
    /// The node ID, or the name of an agent
    node: String,
}

/// Arguments of `node label`.
#[derive(Debug, Args)]
pub struct Label {
    /// The node ID, or the name of an agent
    node: String,
    /// KEY=VALUE to set a label, KEY- to remove it
    #[arg(required = true, value_name = "CHANGE", value_parser = label_change)]
    changes: Vec<LabelChange>,
}

/// The ID of a node. A number needs no lookup, so it also works for a node that has not joined yet.
pub(super) async fn resolve(session: &Session<'_>, node: &str) -> Result<u64> {
    if let Ok(id) = node.parse() {
        return Ok(id);
    }
    let nodes = session.client.node_list().await?.value.nodes;
    let named = nodes
        .iter()
        .filter(|it| it.agent.as_ref().is_some_and(|agent| agent.name == node));
    match Vec::from_iter(named.map(|it| it.node))[..] {
        [id] => Ok(id),
        [] => Err(Failure::Refused(format!(
            "no agent is named `{node}`; see `onward node list`"
        ))),
        ref ids => Err(Failure::Refused(format!(
            "several agents are named `{node}`; use one of the IDs {ids:?}"
        ))),
    }
}

pub(super) async fn resolve_optional(session: &Session<'_>, node: Option<&str>) -> Result<Option<u64>> {
    match node {
        Some(node) => resolve(session, node).await.map(Some),
        None => Ok(None),
    }
}

/// The name of the pool that a node belongs to, as far as that can be read now.
pub(super) async fn pool_of(session: &Session<'_>, node: u64) -> Option<String> {
    let nodes = session.client.node_list().await.ok()?.value.nodes;
    let mut node = nodes.into_iter().find(|it| it.node == node)?;
    let pool = node.labels.remove("pool")?;
    // Users can give any node this label, but only a pool's machines are named after the pool.
    node.agent?.name.starts_with(&format!("{pool}-")).then_some(pool)
}

async fn label(session: &mut Session<'_>, Label { node, changes }: Label) -> Result {
    let (set, remove) = changes_of(changes)?;
    let node = resolve(session, &node).await?;
    let done = session.client.node_label(node, &Labels { set, remove }).await?;
    session.output.done(&done, |done| {
        format!("node {node} labeled at revision {}", done.revision)
    })
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let status = session.client.cluster().await?.value;
    let members = &status.members;
    let mut nodes = session.client.node_list().await?;
    // The replicas of a removed agent stay recorded until they are replaced. The offer of a former server always does.
    nodes.value.nodes.retain(|node| {
        let is_in_use = node.offer.is_some() && !node.apps.is_empty();
        let has_profile = !node.labels.is_empty() || node.drained_since.is_some();
        is_in_use
            || has_profile
            || node.agent.is_some()
            || members.iter().any(|member| member.id == node.node)
    });
    let known: BTreeSet<u64> = nodes.value.nodes.iter().map(|node| node.node).collect();
    let idle = members.iter().filter(|member| !known.contains(&member.id));
    let idle: Vec<_> = idle
        .map(|member| onward_api_client::wire::nodes::Node {
            node: member.id,
            ..Default::default()
        })
        .collect();
    nodes.value.nodes.extend(idle);
    nodes.value.nodes.sort_by_key(|node| node.node);
    let kind = |member| {
        if status.is_observer(member) {
            "observer"
        } else {
            "server"
        }
    };
    let members = BTreeMap::from_iter(status.members.iter().map(|member| (member.id, kind(member))));
    session
        .output
        .show_list(&nodes, &nodes.value.nodes, |nodes| table(&nodes.value, &members))
}

/// What replicas have reserved of a node's capacity; `None` if they reserve nothing and the node has no GPUs.
fn reserved(node: &Node) -> Option<String> {
    let capacity = node.capacity.as_ref()?;
    let cpus = |milli: u32| f64::from(milli) / 1000.0;
    let parts = [
        node.reserved
            .memory_mib
            .map(|mib| format!("{mib} of {} MiB", capacity.memory_mib)),
        node.reserved
            .cpu_milli
            .map(|milli| format!("{} of {} CPUs", cpus(milli), cpus(capacity.cpu_milli))),
        (!capacity.gpus.is_empty()).then(|| {
            format!(
                "{} of {} GPUs",
                node.reserved.gpus.unwrap_or(0),
                capacity.gpus.len()
            )
        }),
    ];
    Some(Vec::from_iter(parts.into_iter().flatten()).join(", ")).filter(|text| !text.is_empty())
}

fn table(nodes: &Nodes, members: &BTreeMap<u64, &str>) -> Table {
    let mut table = Table::new(
        &[
            "NODE", "NAME", "KIND", "STATE", "APPS", "LABELS", "RUNS", "MEMORY", "RESERVED", "DRAINED",
        ],
        &["BY", "ADDRESS", "VERSION"],
    );
    for node in &nodes.nodes {
        let agent = node.agent.as_ref();
        // Kubernetes decides itself whether a pod fits.
        let has_limits = node.kubernetes.is_none();
        table.push(vec![
            Cell::from(node.node),
            Cell::maybe(agent.map(|agent| &agent.name)),
            Cell::from(match agent {
                Some(_) if node.kubernetes.is_some() => "kubernetes".to_owned(),
                Some(agent) => agent::kind(agent),
                None => members
                    .get(&node.node)
                    .copied()
                    .unwrap_or("not a member")
                    .to_owned(),
            }),
            match agent {
                Some(agent) if ["lost", "unreachable"].contains(&&*agent.state) => {
                    Cell::toned(&agent.state, Tone::Bad)
                }
                agent => Cell::maybe(agent.map(|agent| &agent.state)),
            },
            Cell::from(node.apps.join(", ")),
            Cell::from(joined(&node.labels)),
            Cell::maybe(node.offer.map(|offer| match (offer.processes, offer.containers) {
                (true, true) => "processes, containers",
                (true, false) => "processes",
                (false, true) => "containers",
                (false, false) => "no apps (no container runtime)",
            })),
            Cell::maybe(
                node.offer
                    .filter(|_| has_limits)
                    .map(|offer| format!("{} of {} MiB", node.promised_mib, offer.memory_mib)),
            ),
            Cell::maybe(reserved(node).filter(|_| has_limits)),
            Cell::maybe(node.drained_since.map(exact)),
            Cell::maybe(node.drained_by.as_ref()),
            Cell::maybe(agent.and_then(|agent| agent.address.as_ref())),
            Cell::maybe(agent.and_then(|agent| agent.version.as_ref())),
        ]);
    }
    table
}

async fn drain(
    session: &mut Session<'_>,
    Drain {
        node,
        wait,
        move_data,
    }: Drain,
) -> Result {
    let node = resolve(session, &node).await?;
    if move_data {
        data::move_away(session, node).await?;
    }
    let done = session.client.node_drain(node).await?;
    let give_up = Instant::now() + Duration::from_secs(wait);
    let mut notice_at = Some(Instant::now() + DRAIN_NOTICE);
    let Workload {
        moving,
        pinned,
        standbys,
    } = loop {
        let workload = apps_on(session, node).await?;
        let moving = &workload.moving;
        if moving.is_empty() || Instant::now() >= give_up {
            break workload;
        }
        if notice_at.take_if(|at| *at <= Instant::now()).is_some() {
            session.output.message(&format!(
                "waiting up to {wait} s for {} to move; this needs another node that is ready, is not drained and \
                 matches the app's node selector",
                moving.join(", ")
            ));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    };
    let is_empty = moving.is_empty() && pinned.is_empty();
    // A node may be drained before it joins, so an unknown ID is not an error.
    if is_empty
        && let Ok(cluster) = session.client.cluster().await
        && cluster.value.members.iter().all(|member| member.id != node)
        && agent::find(session, node).await.is_err()
    {
        session.output.message(&format!(
            "warning: node {node} is neither a server nor an agent; check the ID with `onward node list`"
        ));
    }
    session.output.done(&done, |done| {
        let revision = done.revision;
        if is_empty && !standbys.is_empty() {
            format!(
                "node {node}: drained at revision {revision}; only database standbys run on it, for which no commit waits ({})",
                standbys.join(", ")
            )
        } else if is_empty {
            format!("node {node}: drained at revision {revision}; no apps are running on it")
        } else {
            format!("node {node}: drain started at revision {revision}")
        }
    })?;
    let mut stopped = data::stranded(&session.client, node).await.unwrap_or_default();
    stopped.retain(|it| !pinned.contains(&it.app) && !standbys.contains(&it.app));
    if !stopped.is_empty() {
        session.output.message(&format!(
            "warning: node {node} still stores the data of {}; pass --move-data to move it",
            data::describe(&stopped)
        ));
    }
    let mut reasons = Vec::new();
    if !pinned.is_empty() {
        reasons.push(format!(
            "apps with persistent data are not moved automatically ({}); pass --move-data, or use `onward \
             app move` or `onward app stop`",
            pinned.join(", ")
        ));
    }
    if !moving.is_empty() && wait > 0 {
        reasons.push(format!(
            "apps are still running on it after {wait} s ({}); check that another node can run them, then \
             run this command again",
            moving.join(", ")
        ));
    }
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "node {node} is not drained: {}",
        reasons.join("; ")
    )))
}

/// The apps on a node.
#[derive(Default)]
struct Workload {
    /// Including the database members that have yet to hand over.
    moving: Vec<String>,
    /// By their persistent data.
    pinned: Vec<String>,
    standbys: Vec<String>,
}

async fn apps_on(session: &Session<'_>, node: u64) -> Result<Workload> {
    let nodes = session.client.node_list().await?.value.nodes;
    let found = nodes.into_iter().find(|found| found.node == node);
    let addons = session.client.addon_list(None).await;
    // Earlier releases have no add-ons.
    let addons = addons.map(|listed| listed.value.addons).unwrap_or_default();
    let mut workload = Workload::default();
    for name in found.map(|found| found.apps).unwrap_or_default() {
        let app = session.client.app_get(&name).await?.value;
        let addon = addons
            .iter()
            .find(|it| it.members.iter().any(|member| member.name == name));
        let is_spare = |addon: &Addon| {
            let others = || addon.members.iter().filter(|member| member.name != name);
            let has = |role: &str| others().any(|member| member.role == role);
            let is_waited_for = addon
                .members
                .iter()
                .any(|it| it.name == name && it.role == "synchronous");
            has("primary") && has("synchronous") && !is_waited_for
        };
        match addon {
            Some(addon) if is_spare(addon) => workload.standbys.push(name),
            None if app.data.is_some_and(|data| data.node == node) => workload.pinned.push(name),
            _ => workload.moving.push(name),
        }
    }
    Ok(workload)
}

async fn resume(session: &mut Session<'_>, Resume { node }: Resume) -> Result {
    let node = resolve(session, &node).await?;
    let done = session.client.node_resume(node).await?;
    session.output.done(&done, |done| {
        format!("node {node}: resumed at revision {}", done.revision)
    })
}

//! What app data means for a node: what the node must know, and what depends on the node.

use super::directories::*;
use super::{Backups, Data, backups, get, list};
use crate::core::mutant::{self, Mutant};
use crate::core::{Fault, Millis, NodeId, View};
use crate::deployments::apps::{self, Name};
use crate::deployments::{addons, nodes};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of apps in one entry.
const HANDOVER_BATCH_MAX: usize = 500;

/// The part of an app's directories that concerns one node. Agents receive it, so its encoding is frozen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// Whether the app's data is on this node.
    pub is_home: bool,
    /// The directory that the app must use, if it is on this node.
    pub current: Option<Identity>,
    pub is_installing: bool,
    pub problem: Option<Problem>,
    /// The generation of a directory that has none yet.
    pub next_generation: u64,
    /// The directories that the node has reported.
    pub copies: Vec<(Observation, Option<Order>)>,
}

pub fn node_record(view: &dyn View, app: &Name, node: NodeId) -> Result<NodeRecord, Fault> {
    let row = directories(view, app)?;
    let is_home = get(view, app)?.is_some_and(|data| data.node == node);
    let own = row.copies.iter().filter(|copy| copy.node == node);
    Ok(NodeRecord {
        is_home,
        current: row.current.filter(|_| is_home),
        is_installing: row.is_installing && is_home,
        problem: row.shown_problem().filter(|_| is_home),
        next_generation: row.next_generation(),
        copies: own.map(|copy| (copy.observed.clone(), copy.order)).collect(),
    })
}

/// The apps that have their data or another directory on a node.
pub fn apps_on(view: &dyn View, node: NodeId) -> Result<BTreeSet<Name>, Fault> {
    let homes = list(view)?.into_iter().filter(|(_, data)| data.node == node);
    let mut rows = all_directories(view)?;
    rows.retain(|(_, row)| row.copies.iter().any(|copy| copy.node == node));
    Ok(homes
        .map(|(app, _)| app)
        .chain(rows.into_iter().map(|(app, _)| app))
        .collect())
}

/// Whether an app is the client of a database on an external server. Its own directory has only the last dump.
pub fn is_external(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    let Some(id) = addons::served_by(view, app)? else {
        return Ok(false);
    };
    let service = addons::get(view, &id)?.and_then(|addon| addon.service);
    Ok(service.is_some_and(|service| service.is_external()))
}

/// The nodes without which an app would lose data, now or if its restore or move fails.
pub fn needed_nodes(data: Option<&Data>, row: &Directories, backups: &Backups) -> BTreeSet<NodeId> {
    let previous = row.previous().and_then(|previous| previous.data.as_ref());
    let destination = backups.restoring.as_ref().and_then(|restoring| restoring.node);
    let homes = data.into_iter().chain(previous).map(|data| data.node);
    homes.chain(destination).collect()
}

/// App data that taking a node out of service would make unreachable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StrandedData {
    pub app: Name,
    pub node: NodeId,
    pub is_running: bool,
    /// Whether the app already waits for the node.
    pub is_unreachable: bool,
    /// When the latest backup of this data was taken.
    pub backed_up_at: Option<Millis>,
    /// Whether a move or a restore is requested or in progress.
    pub is_moving: bool,
    /// Why the last backup, restore or move failed.
    pub failure: Option<String>,
}

/// The data that depends on these nodes. Everything that takes a node out of service checks this first.
pub fn stranded(view: &dyn View, nodes: &BTreeSet<NodeId>) -> Result<Vec<StrandedData>, Fault> {
    let mut found = Vec::new();
    for (app, data) in list(view)? {
        let row = directories(view, &app)?;
        let backups = backups(view, &app)?;
        let Some(&node) = needed_nodes(Some(&data), &row, &backups)
            .intersection(nodes)
            .next()
        else {
            continue;
        };
        let Some(declared) = apps::get(view, &app)?.filter(|declared| !declared.deleting) else {
            continue;
        };
        if !is_external(view, &app)? && (declared.running || !mutant::on(Mutant::StoppedAppStranded)) {
            found.push(StrandedData {
                app,
                node,
                is_running: declared.running,
                is_unreachable: data.waiting_since.is_some(),
                backed_up_at: row.latest_own_backup(&backups).map(|backup| backup.at),
                is_moving: row.is_leaving || backups.restoring.is_some(),
                failure: row.describe_failure(&backups),
            });
        }
    }
    Ok(found)
}

/// The first of these apps whose data has no place on the `available` nodes, and how many nodes it requires.
pub fn unplaceable(
    view: &dyn View,
    stranded: &[StrandedData],
    available: usize,
) -> Result<Option<(Name, usize)>, Fault> {
    for data in stranded {
        let group = addons::replication::working_group(view, &data.app)?;
        let required = group.map_or(1, |(_, group)| group.members.len());
        if required > available {
            return Ok(Some((data.app.clone(), required)));
        }
    }
    Ok(None)
}

/// The commands that empty a node which is about to be replaced, or `None` once no app data depends on it.
pub fn handover(view: &dyn View, node: NodeId) -> Result<Option<Vec<crate::Command>>, Fault> {
    let stranded = stranded(view, &BTreeSet::from([node]))?;
    let waiting = stranded.iter().filter(|data| !data.is_moving);
    let mut commands = Vec::from_iter(
        waiting
            .take(HANDOVER_BATCH_MAX)
            .map(|it| super::DirectoryCommand::Evacuate.on(&it.app)),
    );
    if !commands.is_empty() {
        commands.insert(0, crate::Command::Nodes(nodes::Command::Drain { node }));
    }
    Ok((!stranded.is_empty()).then_some(commands))
}

/// The deleted apps whose data is still on a node. It cannot move, and stays until someone deletes it too.
pub fn deleted_apps_on(view: &dyn View, node: NodeId) -> Result<BTreeSet<Name>, Fault> {
    let mut found = BTreeSet::new();
    for (app, home) in list(view)? {
        if home.node == node && apps::get(view, &app)?.is_none_or(|it| it.deleting) {
            found.insert(app);
        }
    }
    Ok(found)
}

/// The commands that cancel what a restored state has in progress, and keep its apps waiting for their nodes.
pub fn interruptions(view: &dyn View) -> Result<Vec<crate::Command>, Fault> {
    let mut names = BTreeSet::from_iter(list(view)?.into_iter().map(|(app, _)| app));
    names.extend(all_directories(view)?.into_iter().map(|(app, _)| app));
    let restored = super::all_backups(view)?
        .into_iter()
        .filter(|(_, row)| row.restoring.is_some());
    names.extend(restored.map(|(app, _)| app));
    let interrupt = |app| super::DirectoryCommand::Interrupt.on(&app);
    Ok(names
        .into_iter()
        .map(interrupt)
        .chain(addons::replication::resets(view)?)
        .collect())
}

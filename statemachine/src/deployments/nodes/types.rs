use crate::core::{Actor, Fault, Millis, NodeId, Range, Revision, Table, Tables, View};
use crate::deployments::agents;
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most labels of a node.
pub const LABELS_MAX: usize = 64;

/// A node that runs no apps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drained {
    /// Log time.
    pub since: Millis,
    pub by: Actor,
    pub modified: Revision,
}

/// The labels and the offer of a node, used to place apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProfile {
    /// The labels that users set.
    pub labels: BTreeMap<String, String>,
    /// The node's offer, once it has reported one.
    pub offer: Option<Offer>,
    pub modified: Revision,
}

/// The capabilities that a node offers to apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Offer {
    /// Whether it has a container engine that it may use.
    pub containers: bool,
    /// Whether it runs plain processes.
    pub processes: bool,
    /// The memory of the machine.
    pub memory_mib: u32,
}

/// The profiles of all nodes. Those of agents include the labels that they have from their machines or tokens.
pub fn places(view: &dyn View) -> Result<BTreeMap<NodeId, NodeProfile>, Fault> {
    let rows = PLACES.list(view, &Range::all(), usize::MAX)?;
    let mut places = BTreeMap::from_iter(rows.into_iter().map(|(node, row)| (NodeId(node), row)));
    for (node, agent) in agents::list(view)? {
        let labels = &mut places.entry(node).or_default().labels;
        for (name, value) in agent.labels {
            labels.entry(name).or_insert(value);
        }
    }
    Ok(places)
}

/// The nodes that are drained.
pub fn drained(view: &dyn View) -> Result<BTreeMap<NodeId, Drained>, Fault> {
    let rows = DRAINED.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

pub(super) const DRAINED: Table<u64, Drained> = Table::new(keys::DRAINED_NODES, "drained nodes");
pub(super) const PLACES: Table<u64, NodeProfile> = Table::new(keys::NODE_PLACES, "node places");
pub(crate) const TABLES: Tables = &[&DRAINED, &PLACES];

use crate::core::{Actor, Fault, Millis, NodeId, Range, Revision, Table, Tables, View};
use crate::deployments::agents;
use crate::deployments::apps::{GPUS_MAX, Reserve};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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

/// The resources of a node that replicas can reserve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Capacity {
    pub memory_mib: u32,
    pub cpu_milli: u32,
    /// The UUIDs of its GPUs.
    pub gpus: BTreeSet<String>,
}

impl Capacity {
    pub fn amount(&self) -> Reserve {
        Reserve {
            memory_mib: self.memory_mib,
            cpu_milli: self.cpu_milli,
            gpus: self.gpus.len() as u32,
        }
    }

    /// The IDs of GPUs become part of a comma-separated variable.
    pub fn has_valid_gpus(&self) -> bool {
        let is_id = |id: &String| {
            (1..=128).contains(&id.len())
                && id
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-_:./".contains(&b))
        };
        self.gpus.len() <= GPUS_MAX as usize && self.gpus.iter().all(is_id)
    }
}

pub fn capacity(view: &dyn View, node: NodeId) -> Result<Option<Capacity>, Fault> {
    CAPACITIES.get(view, &node.0)
}

pub fn capacities(view: &dyn View) -> Result<BTreeMap<NodeId, Capacity>, Fault> {
    let rows = CAPACITIES.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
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

/// The labels that users have set on a node.
pub fn labels(view: &dyn View, node: NodeId) -> Result<BTreeMap<String, String>, Fault> {
    Ok(PLACES.get(view, &node.0)?.unwrap_or_default().labels)
}

/// The nodes that are drained.
pub fn drained(view: &dyn View) -> Result<BTreeMap<NodeId, Drained>, Fault> {
    let rows = DRAINED.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

/// The feature level from which nodes report a nearly full disk.
pub const DISKS_FEATURE_LEVEL: u32 = 12;

/// The nodes whose disk is nearly full.
pub fn full(view: &dyn View) -> Result<BTreeSet<NodeId>, Fault> {
    let rows = FULL.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, ())| NodeId(node)).collect())
}

pub(super) const FULL: Table<u64, ()> = Table::new(keys::FULL_NODES, "full nodes");
pub(super) const DRAINED: Table<u64, Drained> = Table::new(keys::DRAINED_NODES, "drained nodes");
pub(super) const PLACES: Table<u64, NodeProfile> = Table::new(keys::NODE_PLACES, "node places");
pub(super) const CAPACITIES: Table<u64, Capacity> = Table::new(keys::NODE_CAPACITIES, "node capacities");

pub(crate) const TABLES: Tables = &[&DRAINED, &PLACES, &CAPACITIES, &FULL];

//! Nodes as places for apps.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// The nodes with their apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Nodes {
    /// Every node that runs apps, or is drained.
    pub nodes: Vec<Node>,
}

/// A node as a place for apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// The id of the node.
    pub node: u64,
    /// The apps that run on the node.
    pub apps: Vec<String>,
    /// The node's labels, by which apps may select it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The node's capabilities, once it has reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<Offer>,
    /// The sum of the memory limits of the node's apps, in MiB.
    #[serde(default)]
    pub promised_mib: u64,
    /// Since when the node is drained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_since: Option<Time>,
    /// The actor who drained the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_by: Option<String>,
}

/// The capabilities of a node for apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeOffer)]
pub struct Offer {
    /// Whether the node has a container engine that it may use.
    pub containers: bool,
    /// Whether the node runs plain processes.
    pub processes: bool,
    /// The memory of the machine, in MiB.
    pub memory_mib: u32,
}

/// Changes of a node's labels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodeLabels)]
pub struct Labels {
    /// Labels to add or change.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
    /// Names of labels to remove, if present.
    #[serde(default)]
    pub remove: BTreeSet<String>,
}

//! Nodes as places for apps.

use super::common::Time;
use super::latest::apps::Reserve;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// The nodes with their apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Nodes {
    /// Every agent, and every server that can run apps or is drained.
    pub nodes: Vec<Node>,
}

/// A node that can run apps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Node {
    /// The ID of the node.
    pub node: u64,
    /// The apps that run on the node.
    pub apps: Vec<String>,
    /// The node's labels, used for app placement.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The node's capabilities, once it has reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<Offer>,
    /// The sum of the memory limits of the node's apps, in MiB.
    #[serde(default)]
    pub promised_mib: u64,
    /// When the node was drained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_since: Option<Time>,
    /// The actor who drained the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_by: Option<String>,
    /// Details of an agent. Omitted for a server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// Details of a Kubernetes cluster. `agent` then has its name, and the URL and version of its API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<super::kubernetes::Cluster>,
    /// The resources that replicas can reserve on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Capacity>,
    /// The resources that replicas have reserved on the node.
    #[serde(default, skip_serializing_if = "Reserve::is_empty")]
    pub reserved: Reserve,
}

/// The resources that replicas can reserve on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeCapacity)]
pub struct Capacity {
    /// Memory, in MiB.
    pub memory_mib: u32,
    /// CPU, in thousandths of a core.
    pub cpu_milli: u32,
    /// The UUIDs of the node's GPUs.
    pub gpus: Vec<String>,
}

/// A node's capabilities for running apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeOffer)]
pub struct Offer {
    /// Whether the node has access to a container runtime.
    pub containers: bool,
    /// Whether the node can run apps as processes outside containers.
    pub processes: bool,
    /// The node's total memory, in MiB.
    pub memory_mib: u32,
}

/// Changes to a node's labels.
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

/// A node that runs apps without being a member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Agent {
    /// The name of the agent's machine, the name given in the invitation, or the host name.
    pub name: String,
    /// `joined` (the agent has not connected yet), `ready`, `lost` or `unreachable` (many agents have failed together, or the API of a Kubernetes cluster fails). Later versions may add states.
    pub state: String,
    /// Whether the agent serves all routes and published ports.
    pub ingress: bool,
    /// Whether the agent builds apps.
    pub builder: bool,
    /// The serial number of the agent's machine, if Onward booted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The address at which other nodes reach the agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The version of Onward that the agent last reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// When the agent joined.
    pub joined_at: Time,
    /// When the agent was lost, if it has not returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_since: Option<Time>,
}

/// A request for an agent's join token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodeInvite)]
pub struct Invite {
    /// The SHA-256 hash of a random secret that begins with `onward_`, in hexadecimal.
    pub hash: String,
    /// How long the token is valid, in milliseconds (maximum 7 days).
    pub valid_ms: u64,
    /// The agent's name. Defaults to its host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Labels that the agent has from the start.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Whether the agent serves all routes and published ports.
    #[serde(default)]
    pub ingress: bool,
    /// Whether the agent builds apps.
    #[serde(default)]
    pub builder: bool,
    /// The agent whose node ID, labels and app data the new one takes over. The old key is revoked when the token is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
}

/// What an agent needs to join, besides the secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeInvited)]
pub struct Invited {
    /// The URLs of the servers.
    pub servers: Vec<String>,
    /// The fingerprint by which the agent recognizes the servers. The join token is `SECRET.FINGERPRINT`.
    pub fingerprint: String,
}

/// Changes to an agent's roles. An omitted role is not changed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = NodeRoles)]
pub struct Roles {
    /// Whether the agent serves all routes and published ports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<bool>,
    /// Whether the agent builds apps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builder: Option<bool>,
}

/// The file systems that a node uses for apps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = NodeDisks)]
pub struct Disks {
    /// The ID of the node.
    pub node: u64,
    /// Empty if the node does not respond.
    pub file_systems: Vec<FileSystem>,
}

/// The space on one file system.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = NodeFileSystem)]
pub struct FileSystem {
    /// One of the node's directories on this file system.
    pub directory: String,
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// The free space below which the node stops apps that keep writing.
    pub reserve_bytes: u64,
    /// Null if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
    /// Whether space or inodes are below the reserve.
    pub nearly_full: bool,
    /// Whether the kernel enforces the teams' disk quotas here, in addition to the node's polling.
    #[serde(default)]
    pub kernel_quotas: bool,
}

//! Kubernetes clusters as nodes (docs/design/scheduling.md).
//!
//! Each cluster has an agent's row, so that it is placed on, labeled and drained like any node. No machine holds that agent's
//! key: the leader runs its apps through the Kubernetes API.

use super::command::{Refusal, at_most, check_labels, next_id, refuse, valid};
use super::types::*;
use super::{Event, query};
use crate::access::Hash;
use crate::core::{Accepted, Decision, Fault, NodeId, Range, Stop, Table, View, check_label, check_length};
use crate::keys;
use crate::machines::registry::Selector;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the secrets that hold the clusters' credentials.
pub const SECRETS: &str = "onward.kubernetes.";
/// The label that has the name of a cluster as its value.
pub const LABEL: &str = "kubernetes";
/// The label of Onward's objects in Kubernetes, whose value is the scope.
pub const SCOPE_LABEL: &str = "onward-scope";
pub const CLUSTERS_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 40;
const NETWORKS_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubernetesCluster {
    /// The value of the label that marks Onward's objects. It never changes, so a restored site finds its pods and volumes.
    pub scope: String,
    pub namespace: String,
    /// The `host:port` in the names of the images that it pulls from Onward.
    pub registry: String,
    /// Whether replicas are reached at node ports rather than at the addresses of their pods.
    pub uses_node_ports: bool,
    /// The networks that may connect to pods, besides the addresses of Onward's nodes.
    pub allowed_networks: BTreeSet<IpNet>,
    /// `None` for the cluster's default.
    pub storage_class: Option<String>,
    /// The size of each app's volume claim.
    pub volume_gib: u32,
}

impl KubernetesCluster {
    /// The label selector that matches Onward's objects.
    pub fn selector(&self) -> String {
        format!("{SCOPE_LABEL}={}", self.scope)
    }
}

/// A request to add a cluster, or to change the one with this name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub cluster: KubernetesCluster,
    /// The URL and the version of its API server.
    pub registration: Registration,
    /// The highest ID of any member.
    pub last_member: NodeId,
}

pub(super) const CLUSTERS: Table<u64, KubernetesCluster> =
    Table::new(keys::KUBERNETES_CLUSTERS, "kubernetes clusters");

pub fn get(view: &dyn View, node: NodeId) -> Result<Option<KubernetesCluster>, Fault> {
    CLUSTERS.get(view, &node.0)
}

pub fn list(view: &dyn View) -> Result<BTreeMap<NodeId, KubernetesCluster>, Fault> {
    let rows = CLUSTERS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

/// The name of the secret with the credentials of a cluster.
pub fn secret(name: &str) -> String {
    format!("{SECRETS}{name}")
}

/// Whether a selector places apps on a cluster with these labels. Apps must opt in by requiring a label, because their
/// declarations do not show whether they use `$DATA_DIR` or private names, which pods lack.
pub fn is_selected(selector: &Selector, labels: &BTreeMap<String, String>) -> bool {
    selector.needs_labels() && selector.matches_labels(labels)
}

/// A value that is unique, but not the hash of any certificate.
fn unusable_key(node: NodeId) -> Hash {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&node.0.to_be_bytes());
    key
}

fn check(declaration: &Declaration) -> Result<(), Stop<Refusal>> {
    let cluster = &declaration.cluster;
    valid(check_length("name", &declaration.name, NAME_BYTES_MAX))?;
    valid(check_label("name", &declaration.name))?;
    check_labels(&declaration.labels)?;
    valid(check_label("scope", &cluster.scope))?;
    valid(check_label("namespace", &cluster.namespace))?;
    at_most("allowed networks", cluster.allowed_networks.len(), NETWORKS_MAX)?;
    let texts = [
        ("API server URL", &declaration.registration.address),
        ("Kubernetes version", &declaration.registration.version),
        ("registry", &cluster.registry),
    ];
    let storage_class = cluster.storage_class.iter().map(|class| ("storage class", class));
    texts
        .into_iter()
        .chain(storage_class)
        .try_for_each(|(field, text)| valid(check_length(field, text, TEXT_BYTES_MAX)))
}

pub(super) fn declare(view: &dyn View, declaration: &Declaration) -> Decision<Event, Refusal> {
    check(declaration)?;
    let Declaration {
        name,
        mut cluster,
        registration,
        ..
    } = declaration.clone();
    let mut labels = declaration.labels.clone();
    labels.insert(LABEL.to_owned(), name.clone());
    let agents = query::list(view)?;
    let mut events = Vec::new();
    let known = agents.iter().find(|(_, agent)| agent.name == name);
    let node = match known {
        Some((&node, agent)) => {
            match get(view, node)? {
                None => return refuse(Refusal::NameTaken { name, node }),
                Some(KubernetesCluster { namespace, .. }) if namespace != cluster.namespace => {
                    return refuse(Refusal::Namespace { name, namespace });
                }
                Some(stored) => cluster.scope = stored.scope,
            }
            // Only a restore marks a cluster as lost, so that a trial restore does not take over its pods.
            if agent.lost_since.is_some() {
                events.push(Event::Returned { node });
            }
            if agent.labels != labels {
                events.push(Event::Inherited { node, name, labels });
            }
            node
        }
        None => {
            at_most("Kubernetes clusters", list(view)?.len() + 1, CLUSTERS_MAX)?;
            let node = next_id(view, agents.len(), declaration.last_member)?;
            events.push(Event::Joined {
                node,
                name,
                key: unusable_key(node),
                roles: Roles::default(),
                machine: None,
                labels,
            });
            node
        }
    };
    if get(view, node)?.as_ref() != Some(&cluster) {
        events.push(Event::KubernetesSet { node, cluster });
    }
    if known.and_then(|(_, agent)| agent.registration.as_ref()) != Some(&registration) {
        events.push(Event::Registered { node, registration });
    }
    Ok(Accepted::events(events))
}

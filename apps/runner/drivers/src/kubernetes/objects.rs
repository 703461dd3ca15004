//! The objects that the driver creates.
//!
//! Each pod has a Secret with its variables and its registry login. The Secret owns the pod and its Service, so deleting it removes
//! all three, and `kubectl drain` evicts the pod, which it refuses for pods without a controller.

use super::pod::Notes;
use crate::InstanceId;
use crate::container::Contained;
use crate::container::declared::{self, DATA_DIR};
use base64::prelude::{BASE64_STANDARD, Engine};
use bollard::models::ImageConfig;
use ipnet::IpNet;
use onward_statemachine::deployments::agents::kubernetes::{KubernetesCluster, SCOPE_LABEL};
use onward_statemachine::deployments::apps::Name;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const TEAM_LABEL: &str = "onward-team";
const CLAIM_LABEL: &str = "onward-claim";
const POD_LABEL: &str = "onward-pod";
pub(super) const NOTES_ANNOTATION: &str = "onward-notes";
pub(super) const CONTAINER: &str = "app";
/// A group that may write to volumes, whichever user the image has.
const VOLUME_GROUP: u32 = 65_534;
/// How long a pod stays on a machine that does not respond. Kubernetes's default is five minutes.
const UNREACHABLE_S: u32 = 30;

/// A name that is readable, unique and a valid DNS label.
fn name(cluster: &KubernetesCluster, readable: &str, identity: &str) -> String {
    let hash = Sha256::digest(format!("{} {identity}", cluster.scope));
    let hash = String::from_iter(hash[..5].iter().map(|byte| format!("{byte:02x}")));
    format!("onward-{readable:.45}-{hash}")
}

pub(super) fn instance_name(cluster: &KubernetesCluster, id: &InstanceId) -> String {
    name(
        cluster,
        &format!("{:.32}-{}", id.app.0, id.ordinal),
        &id.to_string(),
    )
}

pub(super) fn command_name(cluster: &KubernetesCluster, app: &Name) -> String {
    name(
        cluster,
        &format!("{:.32}-run", app.0),
        &uuid::Uuid::new_v4().to_string(),
    )
}

pub fn claim_name(cluster: &KubernetesCluster, app: &Name) -> String {
    name(cluster, &app.0, &app.0)
}

pub(super) fn policy_name(cluster: &KubernetesCluster, team: &str) -> String {
    name(cluster, &format!("team-{team}"), team)
}

fn metadata(cluster: &KubernetesCluster, name: &str) -> Value {
    json!({"name": name, "labels": {"app.kubernetes.io/managed-by": "onward", SCOPE_LABEL: cluster.scope}})
}

/// Only the team's own pods and `nodes` may connect to the team's pods.
pub(super) fn policy(cluster: &KubernetesCluster, team: &str, nodes: &BTreeSet<IpNet>) -> Value {
    let pods = json!({"matchLabels": {SCOPE_LABEL: cluster.scope, TEAM_LABEL: team}});
    let mut from = vec![json!({"podSelector": pods})];
    let networks = nodes.union(&cluster.allowed_networks);
    from.extend(networks.map(|network| json!({"ipBlock": {"cidr": network.trunc()}})));
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": metadata(cluster, &policy_name(cluster, team)),
        "spec": {"podSelector": pods, "policyTypes": ["Ingress"], "ingress": [{"from": from}]},
    })
}

pub(super) fn claim(cluster: &KubernetesCluster, app: &Name) -> Value {
    let mut metadata = metadata(cluster, &claim_name(cluster, app));
    metadata["labels"]["app.kubernetes.io/name"] = json!(app.0);
    json!({
        "metadata": metadata,
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": cluster.storage_class,
            "resources": {"requests": {"storage": format!("{}Gi", cluster.volume_gib)}},
        },
    })
}

/// Everything that the objects of one pod are made from.
pub(super) struct Template<'a> {
    pub(super) cluster: &'a KubernetesCluster,
    pub(super) name: &'a str,
    pub(super) app: &'a Name,
    pub(super) order: &'a Contained,
    pub(super) image: &'a str,
    pub(super) config: &'a ImageConfig,
    pub(super) variables: BTreeMap<String, String>,
}

fn quantities(memory_mib: Option<u32>, cpu_milli: Option<u32>) -> Map<String, Value> {
    let all = [("memory", memory_mib, "Mi"), ("cpu", cpu_milli, "m")].into_iter();
    all.filter_map(|(resource, amount, unit)| {
        let amount = amount.filter(|amount| *amount > 0)?;
        Some((resource.to_owned(), json!(format!("{amount}{unit}"))))
    })
    .collect()
}

impl Template<'_> {
    fn metadata(&self, owner: Option<&Value>) -> Value {
        let mut metadata = metadata(self.cluster, self.name);
        let labels = &mut metadata["labels"];
        labels["app.kubernetes.io/name"] = json!(self.app.0);
        labels[TEAM_LABEL] = json!(self.order.pod.team);
        labels[POD_LABEL] = json!(self.name);
        if let Some(secret) = owner {
            metadata["ownerReferences"] = json!([{
                "apiVersion": "v1", "kind": "Secret", "name": self.name, "uid": secret["metadata"]["uid"], "controller": true,
            }]);
        }
        metadata
    }

    pub(super) fn secret(&self, password: &str) -> Value {
        let login = json!({"auths": {&self.cluster.registry: {"username": "onward", "password": password}}});
        let mut data = self.variables.clone();
        data.insert(".dockerconfigjson".to_owned(), login.to_string());
        data.values_mut()
            .for_each(|value| *value = BASE64_STANDARD.encode(&*value));
        json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/dockerconfigjson",
            "metadata": self.metadata(None), "data": data,
        })
    }

    /// The traffic policy preserves the client's address, which the network policy checks.
    pub(super) fn service(&self, secret: &Value) -> Value {
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": self.metadata(Some(secret)),
            "spec": {
                "type": "NodePort", "externalTrafficPolicy": "Local", "selector": {POD_LABEL: self.name},
                "ports": [{"protocol": "TCP", "port": self.order.port(self.config)}],
            },
        })
    }

    /// As in a container, each volume is a subdirectory of the data directory.
    fn mounts(&self) -> Vec<Value> {
        let volumes = &self.order.container.volumes;
        let mount = |(name, path)| json!({"name": "data", "subPath": name, "mountPath": path});
        let mut mounts = Vec::from_iter(volumes.iter().map(mount));
        if !volumes.is_empty()
            && volumes
                .values()
                .all(|path| path.trim_end_matches('/') != DATA_DIR)
        {
            mounts.insert(0, json!({"name": "data", "mountPath": DATA_DIR}));
        }
        mounts
    }

    fn container(&self, notes: &Notes) -> Value {
        let order = self.order;
        let command = if notes.instance.is_none() {
            // The command itself is an exec session, so that none of its output is missed.
            declared::by_shell("read -r _")
        } else if order.run.is_empty() {
            Vec::new()
        } else {
            order.command(self.config, crate::container::shell::until_stopped(&order.run))
        };
        // Kubernetes would expand `$(NAME)` and `$$`.
        let command = Vec::from_iter(command.iter().map(|word| word.replace('$', "$$")));
        let variable =
            |name| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": self.name, "key": name}}});
        let reserve = order.pod.reserve;
        json!({
            "name": CONTAINER,
            "image": self.image,
            "imagePullPolicy": "IfNotPresent",
            "command": command,
            "stdin": notes.instance.is_none(),
            "env": Vec::from_iter(self.variables.keys().map(variable)),
            "resources": {
                "limits": quantities(order.limits.memory_for(order.container.memory_mib), order.container.cpu_milli),
                "requests": quantities(Some(reserve.memory_mib), Some(reserve.cpu_milli)),
            },
            "volumeMounts": self.mounts(),
            "securityContext": {"allowPrivilegeEscalation": false},
        })
    }

    pub(super) fn pod(&self, secret: &Value, notes: &Notes) -> Value {
        let toleration = |state| json!({"key": format!("node.kubernetes.io/{state}"), "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": UNREACHABLE_S});
        let mut pod = json!({
            "metadata": self.metadata(Some(secret)),
            "spec": {
                "containers": [self.container(notes)],
                "restartPolicy": "Never",
                "imagePullSecrets": [{"name": self.name}],
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                // Otherwise the app is process 1, which ignores SIGTERM unless it has a handler.
                "shareProcessNamespace": notes.instance.is_none() || !declared::has_init(self.config),
                "terminationGracePeriodSeconds": self.order.pod.stop_grace_ms.div_ceil(1000),
                "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
                "tolerations": [toleration("unreachable"), toleration("not-ready")],
                "topologySpreadConstraints": [{
                    "topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": {"matchLabels": {SCOPE_LABEL: self.cluster.scope, "app.kubernetes.io/name": self.app.0}},
                }],
            },
        });
        pod["metadata"]["annotations"] = json!({NOTES_ANNOTATION: json!(notes).to_string()});
        if !self.order.container.volumes.is_empty() {
            let claim = claim_name(self.cluster, self.app);
            pod["metadata"]["labels"][CLAIM_LABEL] = json!(claim);
            let spec = &mut pod["spec"];
            // A `ReadWriteOnce` volume is attached to one node. The first pod is scheduled because it matches its own term.
            spec["affinity"] = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{
                "topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {CLAIM_LABEL: claim}},
            }]}});
            spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
            spec["securityContext"]["fsGroup"] = json!(VOLUME_GROUP);
            spec["securityContext"]["fsGroupChangePolicy"] = json!("OnRootMismatch");
        }
        pod
    }
}

//! The passwords with which Kubernetes clusters pull images. Each is valid for one app on one cluster, until that cluster is
//! removed or the servers' keys are renewed. They are signed rather than stored.

use onward_access::Vault;
use onward_statemachine::NodeId;

const PREFIX: &str = "onward_pull.";

fn claim(node: NodeId, app: &str) -> String {
    format!("{PREFIX}{node} {app}")
}

pub fn create(vault: &Vault, node: NodeId, app: &str) -> String {
    format!("{PREFIX}{node}.{}", vault.pass(&claim(node, app)))
}

/// The node that a password was created for, if it is valid for this app.
pub fn verify(vault: &Vault, password: &str, app: &str) -> Option<NodeId> {
    let (node, signature) = password.strip_prefix(PREFIX)?.split_once('.')?;
    let node = NodeId(node.parse().ok()?);
    vault.is_pass(&claim(node, app), signature).then_some(node)
}

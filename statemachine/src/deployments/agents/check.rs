use super::query::list;
use super::types::*;
use crate::core::{Fault, View, Violation};
use std::collections::BTreeSet;

/// Agents have distinct keys and machines, and no ID is above the last one that was given out.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("agents", what));
    let last = LAST.get(view, &())?.unwrap_or(0);
    let mut keys = BTreeSet::new();
    let mut machines = BTreeSet::new();
    for (node, agent) in list(view)? {
        if node.0 > last {
            broken(format!(
                "agent {node} has an ID above the last assigned ID ({last})"
            ));
        }
        if !keys.insert(agent.key) {
            broken(format!("agent {node} has the same key as another agent"));
        }
        if agent.machine.is_some_and(|serial| !machines.insert(serial)) {
            broken(format!("agent {node} has the same machine as another agent"));
        }
    }
    for node in super::kubernetes::list(view)?.into_keys() {
        if !AGENTS.contains(view, &node.0)? {
            broken(format!("the Kubernetes cluster of node {node} has no agent"));
        }
    }
    Ok(())
}

use super::types::*;
use crate::core::{Fault, NodeId, Range, View, Violation};
use std::collections::BTreeMap;

pub fn get(view: &dyn View) -> Result<Option<Upgrade>, Fault> {
    UPGRADE.get(view, &())
}

pub fn release(view: &dyn View) -> Result<Option<Release>, Fault> {
    RELEASE.get(view, &())
}

pub fn step(view: &dyn View, node: NodeId) -> Result<Option<Step>, Fault> {
    STEPS.get(view, &node.0)
}

pub fn steps(view: &dyn View) -> Result<BTreeMap<NodeId, Step>, Fault> {
    let rows = STEPS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(node, row)| (NodeId(node), row)).collect())
}

/// The feature level that the cluster must not exceed while an upgrade can still be rolled back.
pub fn held_level(view: &dyn View) -> Result<Option<u32>, Fault> {
    let open = get(view)?.filter(|upgrade| !upgrade.phase.is_final());
    Ok(open.map(|upgrade| upgrade.held_level))
}

pub fn order(view: &dyn View, node: NodeId) -> Result<Order, Fault> {
    let Some(upgrade) = get(view)? else {
        return Ok(Order::default());
    };
    let step = step(view, node)?;
    let must_revert =
        upgrade.phase == Phase::RolledBack || step.as_ref().is_some_and(|step| step.goal == Goal::Previous);
    let task = match step {
        Some(step) if step.goal == upgrade.phase.goal() => Some(Task {
            upgrade: upgrade.id,
            step,
            release: RELEASE.expect(view, &())?,
            timeout_ms: upgrade.options.node_timeout_ms,
        }),
        _ => None,
    };
    Ok(Order {
        confirmed: upgrade.last_confirmed,
        allowed: (!must_revert).then_some(upgrade.id),
        task,
    })
}

/// The release and the steps belong to the upgrade.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let upgrade = get(view)?;
    if upgrade.as_ref().map(|it| &it.version) != release(view)?.as_ref().map(|it| &it.version) {
        violations.push(Violation::new(
            "upgrades",
            "the upgrade does not match its release".to_owned(),
        ));
    }
    for (node, step) in steps(view)? {
        if upgrade.as_ref().is_none_or(|upgrade| step.ordered < upgrade.id) {
            let what = format!("node {node} has a step of an earlier upgrade");
            violations.push(Violation::new("upgrades", what));
        }
    }
    Ok(())
}

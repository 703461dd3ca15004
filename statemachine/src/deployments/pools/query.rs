use super::types::*;
use crate::core::{Fault, Range, View, Violation};
use crate::machines::registry::Selector;
use std::collections::BTreeSet;

pub fn get(view: &dyn View, name: &str) -> Result<Option<Pool>, Fault> {
    POOLS.get(view, &name.to_owned())
}

pub fn list(view: &dyn View) -> Result<Vec<Pool>, Fault> {
    let rows = POOLS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(_, pool)| pool).collect())
}

pub fn machines(view: &dyn View, pool: &str) -> Result<Machines, Fault> {
    let rows = MACHINES.list(view, &Range::within(&pool.to_owned()), usize::MAX)?;
    Ok(rows.into_iter().map(|((_, name), row)| (name, row)).collect())
}

/// Whether a pool may add a node that matches a selector. There are no pools below [`FEATURE_LEVEL`].
pub fn may_supply(view: &dyn View, selector: &Selector) -> Result<bool, Fault> {
    let may_grow =
        |pool: &Pool| pool.size > 0 || (pool.spec.autoscale && pool.spec.max > 0 && !pool.is_deleting);
    Ok(list(view)?
        .iter()
        .any(|pool| may_grow(pool) && selector.matches_labels(&pool.spec.node_labels())))
}

/// Sizes are within their limits, every machine has a pool, and no two machines of a pool have the same ID.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("pools", what));
    for Pool {
        spec,
        size,
        is_deleting,
        ..
    } in list(view)?
    {
        let allowed = if is_deleting { 0..=0 } else { spec.min..=spec.max };
        if !allowed.contains(&size) {
            broken(format!(
                "pool `{}` has the size {size}, which is outside {allowed:?}",
                spec.name
            ));
        }
    }
    let mut ids = BTreeSet::new();
    for ((pool, name), machine) in MACHINES.list(view, &Range::all(), usize::MAX)? {
        if !POOLS.contains(view, &pool)? {
            broken(format!("machine `{name}` belongs to the missing pool `{pool}`"));
        }
        if machine.id.is_some_and(|id| !ids.insert((pool, id))) {
            broken(format!("machine `{name}` has the same ID as another machine"));
        }
    }
    Ok(())
}

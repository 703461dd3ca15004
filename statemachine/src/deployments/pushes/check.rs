use super::types::*;
use crate::core::{Fault, Range, View, Violation};
use std::collections::BTreeSet;

/// Rows keep to their limits, and no pack stands twice.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("pushes", what));
    for (app, row) in watches(view)? {
        if row.deliveries.len() > DELIVERIES_KEPT || row.requested.len() > REFS_MAX {
            broken(format!("app `{app}` has too many stored webhook deliveries"));
        }
    }
    for (app, open) in PULL_REQUESTS.list(view, &Range::all(), usize::MAX)? {
        if open.len() > REFS_MAX || !WATCHES.contains(view, &app)? {
            broken(format!(
                "app `{app}` has too many stored pull requests, or does not watch a repository"
            ));
        }
    }
    for (app, row) in repositories(view)? {
        if row.refs.len() > REFS_MAX || BTreeSet::from_iter(&row.packs).len() < row.packs.len() {
            broken(format!(
                "the stored git repository of app `{app}` is invalid: it has too many branches and tags, \
                 or lists the same packfile twice"
            ));
        }
    }
    Ok(())
}

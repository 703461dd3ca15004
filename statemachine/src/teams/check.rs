use super::owners::Owners;
use super::query::exists;
use super::types::DELETED;
use crate::core::{Fault, View, Violation};

/// Every team that owns a name, or that an app is shared with, exists.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    for (object, owner) in Owners::read(view)?.all() {
        for team in owner.shared_with.iter().chain([&owner.team]) {
            if team != DELETED && !exists(view, team)? {
                let what = format!(
                    "stored team data is inconsistent: `{object}` refers to team `{team}`, which does not exist"
                );
                violations.push(Violation::new("teams", what));
            }
        }
    }
    Ok(())
}

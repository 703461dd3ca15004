use super::query;
use super::types::*;
use crate::core::{Fault, Range, View, Violation};
use std::collections::BTreeMap;

/// The index of service apps matches the add-ons, a ready add-on has a service, and an outage or a share has an add-on.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("addons", what));
    let mut expected = BTreeMap::new();
    for (id, row) in query::list(view)? {
        let replication = super::replication::get(view, &id)?.unwrap_or_default();
        expected.extend(replication.apps().map(|member| (member.clone(), id.clone())));
        match row.service {
            Some(service) => drop(expected.insert(service.app, id)),
            None if matches!(row.state, State::Ready { .. }) => {
                broken(format!("{id} is ready but has no server"));
            }
            None => {}
        }
    }
    for (key, _) in super::health::OUTAGES.list(view, &Range::all(), usize::MAX)? {
        if !ADDONS.contains(view, &key)? {
            broken(format!("the removed add-on {key:?} has an outage"));
        }
    }
    for ((app, kind), share) in super::shares::SHARES.list(view, &Range::all(), usize::MAX)? {
        if !ADDONS.contains(view, &(share.owner, kind))? {
            broken(format!("app `{app}` uses a removed add-on"));
        }
    }
    let indexed = BTreeMap::from_iter(query::services(view)?);
    if indexed != expected {
        broken(format!(
            "the index of service apps does not match the add-ons (found {indexed:?}, expected {expected:?})"
        ));
    }
    Ok(())
}

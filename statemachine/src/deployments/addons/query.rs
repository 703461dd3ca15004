use super::types::*;
use crate::core::{Fault, Range, Stop, View};
use crate::deployments::apps::{self, Name, Spec};
use std::collections::BTreeSet;

pub fn get(view: &dyn View, id: &Id) -> Result<Option<Addon>, Fault> {
    ADDONS.get(view, &id.key())
}

fn with_ids(rows: Vec<((Name, String), Addon)>) -> Vec<(Id, Addon)> {
    rows.into_iter()
        .map(|((app, kind), row)| (Id { app, kind }, row))
        .collect()
}

pub fn list(view: &dyn View) -> Result<Vec<(Id, Addon)>, Fault> {
    Ok(with_ids(ADDONS.list(view, &Range::all(), usize::MAX)?))
}

pub fn of_app(view: &dyn View, app: &Name) -> Result<Vec<(Id, Addon)>, Fault> {
    Ok(with_ids(ADDONS.list(view, &Range::within(app), usize::MAX)?))
}

/// The add-on of which this app is the service app or a member.
pub fn served_by(view: &dyn View, app: &Name) -> Result<Option<Id>, Fault> {
    SERVICES.get(view, app)
}

/// All service apps with their add-ons.
pub fn services(view: &dyn View) -> Result<Vec<(Name, Id)>, Fault> {
    SERVICES.list(view, &Range::all(), usize::MAX)
}

/// The kinds of add-on that a deploy requires: those in `needs`, and for an environment or a preview those of its parent.
pub fn required(view: &dyn View, spec: &Spec) -> Result<BTreeSet<String>, Fault> {
    let mut kinds = BTreeSet::from_iter(spec.needs.iter().map(|need| super::parse_need(need).0.to_owned()));
    if let Some(parent) = &spec.delivery.parent {
        for (id, row) in of_app(view, &parent.app)? {
            if row.service.is_some() && !row.is_removing() {
                kinds.insert(id.kind);
            }
        }
    }
    Ok(kinds)
}

fn is_retired(view: &dyn View, id: &Id, app: &Name) -> Result<bool, Fault> {
    let row = super::replication::get(view, id)?.unwrap_or_default();
    Ok(row.retired.iter().any(|it| it.app == *app))
}

/// Refuses to delete a service app whose add-on is still in use.
pub(crate) fn check_deletable(view: &dyn View, app: &Name) -> Result<(), Stop<apps::Refusal>> {
    match served_by(view, app)? {
        Some(id) if !ADDONS.expect(view, &id.key())?.is_removing() && !is_retired(view, &id, app)? => {
            Err(Stop::Refuse(apps::Refusal::ServesAddon {
                app: app.clone(),
                owner: id.app,
                addon: id.kind,
            }))
        }
        _ => Ok(()),
    }
}

/// Whether the add-on's app is rolled out once the add-on is ready.
pub(crate) fn deploys_when_ready(view: &dyn View, id: &Id) -> Result<bool, Fault> {
    DEPLOYS.contains(view, &id.key())
}

/// Whether the add-on's secret has the variables for its app. That stays so during a repair.
pub fn has_variables(view: &dyn View, id: &Id, row: &Addon) -> Result<bool, Fault> {
    Ok(row.has_been_ready() && !RESTORED.contains(view, &id.key())?)
}

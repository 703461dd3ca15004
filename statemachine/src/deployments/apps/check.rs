//! Invariants of apps.

use super::types::*;
use super::validate::check_spec;
use crate::core::{Fault, Order, Range, View, Violation};
use crate::log::system::FEATURE_LEVEL_MAX;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Declarations are valid, and the route index has exactly the declared routes.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("apps", what));
    if !super::indexes::is_index_correct(view)? {
        broken("the index of ports, secrets and repositories does not match the apps".to_owned());
    }
    if !crate::deployments::references::is_index_correct(view)? {
        broken("the index of references does not match the apps and releases".to_owned());
    }
    let mut routes = BTreeMap::new();
    APPS.scan(view, &Range::all(), Order::Ascending, |name, app| {
        if let Err(refusal) = check_spec(&name, &app.spec, FEATURE_LEVEL_MAX) {
            broken(format!("app `{name}`: {refusal}"));
        }
        if app.deleting && (app.running || !app.spec.routes.is_empty()) {
            broken(format!(
                "app `{name}` is being deleted but is still running or has routes"
            ));
        }
        if app.created > app.modified || app.generation.0 == 0 {
            broken(format!("app `{name}` has inconsistent fields: {app:?}"));
        }
        for route in app.spec.routes {
            if let Some(other) = routes.insert((route.host, route.path), name.clone()) {
                broken(format!("apps `{other}` and `{name}` have the same route"));
            }
        }
        Ok(ControlFlow::Continue(()))
    })?;
    let indexed: BTreeMap<_, _> = ROUTES
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .collect();
    if indexed != routes {
        broken(format!(
            "stored app data is inconsistent: the routing table does not match the apps' routes (found \
             {indexed:?}, expected {routes:?})"
        ));
    }
    Ok(())
}

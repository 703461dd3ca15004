//! The index of the routes that active replicas serve. Their apps need not declare those routes any more.

use super::types::{SERVING, Serving};
use crate::core::{Fault, Range, Table, Txn, View};
use crate::deployments::apps::{Name, Route};
use crate::deployments::has_indexes;
use crate::keys;
use std::cell::OnceCell;
use std::collections::BTreeSet;

/// A host, an app and a path.
type Key = (String, Name, String);

pub(super) const SERVED: Table<Key, ()> = Table::new(keys::SERVED_ROUTES, "served routes");

/// Looks up served routes. Without the index, the first lookup reads all apps.
#[derive(Default)]
pub(crate) struct ServedRoutes(OnceCell<BTreeSet<Key>>);

impl ServedRoutes {
    /// The paths that are served on a host, with their apps.
    pub(crate) fn paths_of(&self, view: &dyn View, host: &str) -> Result<Vec<(String, Name)>, Fault> {
        let paths = |keys: &BTreeSet<Key>| {
            let of_host = keys.iter().filter(|key| key.0 == host);
            of_host
                .map(|(_, app, path)| (path.clone(), app.clone()))
                .collect()
        };
        if has_indexes(view)? {
            return Ok(paths(&indexed(view, &Range::within(&host.to_owned()))?));
        }
        if let Some(all) = self.0.get() {
            return Ok(paths(all));
        }
        let all = scanned(view)?;
        Ok(paths(self.0.get_or_init(|| all)))
    }
}

pub(super) fn routes(serving: Option<&Serving>) -> BTreeSet<Route> {
    let active = serving.into_iter().flat_map(|serving| &serving.active);
    BTreeSet::from_iter(active.flat_map(|active| &active.routes))
        .into_iter()
        .cloned()
        .collect()
}

fn key(app: &Name, route: &Route) -> Key {
    (route.host.clone(), app.clone(), route.path.clone())
}

fn indexed(view: &dyn View, range: &Range) -> Result<BTreeSet<Key>, Fault> {
    Ok(SERVED
        .list(view, range, usize::MAX)?
        .into_iter()
        .map(|(key, ())| key)
        .collect())
}

fn scanned(view: &dyn View) -> Result<BTreeSet<Key>, Fault> {
    let mut all = BTreeSet::new();
    for (app, serving) in SERVING.list(view, &Range::all(), usize::MAX)? {
        all.extend(routes(Some(&serving)).iter().map(|route| key(&app, route)));
    }
    Ok(all)
}

pub(crate) fn build_index(txn: &mut Txn<'_>) -> Result<(), Fault> {
    for key in scanned(txn)? {
        SERVED.put(txn, &key, &());
    }
    Ok(())
}

pub(super) fn update_index(txn: &mut Txn<'_>, app: &Name, before: &BTreeSet<Route>, after: &BTreeSet<Route>) {
    for route in before.difference(after) {
        SERVED.delete(txn, &key(app, route));
    }
    for route in after.difference(before) {
        SERVED.put(txn, &key(app, route), &());
    }
}

pub(super) fn is_index_correct(view: &dyn View) -> Result<bool, Fault> {
    Ok(!has_indexes(view)? || indexed(view, &Range::all())? == scanned(view)?)
}

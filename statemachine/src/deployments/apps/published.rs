//! The index of the ports that apps publish. An app that is being deleted publishes none.

use super::types::{APPS, App, Name};
use crate::core::{Fault, Range, Table, Txn, View};
use crate::deployments::has_indexes;
use crate::keys;

pub(super) const PUBLISHED: Table<(u16, Name), ()> = Table::new(keys::PUBLISHED_PORTS, "published ports");

/// The ports that apps other than `app` publish, in ascending order.
pub(crate) fn by_others(view: &dyn View, app: &Name) -> Result<Vec<(u16, Name)>, Fault> {
    let mut all = if has_indexes(view)? {
        indexed(view)?
    } else {
        scanned(view)?
    };
    all.retain(|(_, owner)| owner != app);
    Ok(all)
}

fn ports(row: Option<&App>) -> impl Iterator<Item = u16> {
    row.into_iter()
        .filter(|row| !row.deleting)
        .flat_map(|row| row.spec.ports.keys().copied())
}

fn indexed(view: &dyn View) -> Result<Vec<(u16, Name)>, Fault> {
    Ok(PUBLISHED
        .list(view, &Range::all(), usize::MAX)?
        .into_iter()
        .map(|(key, ())| key)
        .collect())
}

fn scanned(view: &dyn View) -> Result<Vec<(u16, Name)>, Fault> {
    let mut all = Vec::new();
    for (name, row) in APPS.list(view, &Range::all(), usize::MAX)? {
        all.extend(ports(Some(&row)).map(|port| (port, name.clone())));
    }
    all.sort();
    Ok(all)
}

pub(crate) fn build_index(txn: &mut Txn<'_>) -> Result<(), Fault> {
    for key in scanned(txn)? {
        PUBLISHED.put(txn, &key, &());
    }
    Ok(())
}

/// Stores an app and updates the index.
pub(super) fn put_app(txn: &mut Txn<'_>, name: &Name, row: &App) -> Result<(), Fault> {
    if has_indexes(txn)? {
        for port in ports(APPS.get(txn, name)?.as_ref()) {
            PUBLISHED.delete(txn, &(port, name.clone()));
        }
        for port in ports(Some(row)) {
            PUBLISHED.put(txn, &(port, name.clone()), &());
        }
    }
    APPS.put(txn, name, row);
    Ok(())
}

pub(super) fn is_index_correct(view: &dyn View) -> Result<bool, Fault> {
    Ok(!has_indexes(view)? || indexed(view)? == scanned(view)?)
}

//! Counts the declarations and releases that refer to each secret and source archive.

use super::apps::{self, Spec};
use super::{has_indexes, instances, releases};
use crate::core::{Fault, Range, Table, Txn, View};
use crate::keys;
use crate::teams::{Object, Owned};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const REFERENCES: Table<String, u64> = Table::new(keys::APP_REFERENCES, "app references");

/// A rollback reads a release's secrets again, but not its archive.
pub(super) fn of_release(spec: &Spec) -> BTreeSet<String> {
    let secrets = spec.secrets().map(|(_, name)| Object::new(Owned::Secret, name));
    secrets.map(|object| object.to_string()).collect()
}

pub(super) fn of_declaration(spec: Option<&Spec>) -> BTreeSet<String> {
    let mut all = spec.map(of_release).unwrap_or_default();
    let archives = spec.into_iter().flat_map(Spec::archives);
    all.extend(archives.map(|name| Object::new(Owned::File, name).to_string()));
    let passwords = spec.into_iter().flat_map(Spec::password_secrets);
    all.extend(passwords.map(|name| Object::new(Owned::Secret, name).to_string()));
    all
}

pub(crate) fn is_referenced(view: &dyn View, object: &Object) -> Result<bool, Fault> {
    if has_indexes(view)? {
        REFERENCES.contains(view, &object.to_string())
    } else {
        Ok(scanned(view)?.contains_key(&object.to_string()))
    }
}

/// An app whose replicas could not restart without a secret. It reads the apps only if some release has the secret. Always
/// `None` below the feature level of the index.
pub(crate) fn live_user(view: &dyn View, secret: &str) -> Result<Option<apps::Name>, Fault> {
    let key = Object::new(Owned::Secret, secret).to_string();
    if !has_indexes(view)? || !REFERENCES.contains(view, &key)? {
        return Ok(None);
    }
    for (name, app) in apps::list(view, None, usize::MAX)?.items {
        let serving = instances::serving(view, &name)?.unwrap_or_default();
        for number in BTreeSet::from_iter(serving.active.iter().map(|it| it.release).chain(serving.release)) {
            let needs_it =
                |release: releases::Release| release.spec.runtime_secrets().any(|name| name == secret);
            if !app.deleting && releases::get(view, &name, number)?.is_some_and(needs_it) {
                return Ok(Some(name));
            }
        }
    }
    Ok(None)
}

/// Records that one row refers to `new` instead of `old`.
pub(super) fn replace(
    txn: &mut Txn<'_>,
    old: &BTreeSet<String>,
    new: &BTreeSet<String>,
) -> Result<(), Fault> {
    if !has_indexes(txn)? {
        return Ok(());
    }
    for key in old.difference(new) {
        match REFERENCES.expect(txn, key)? {
            1 => REFERENCES.delete(txn, key),
            count => REFERENCES.put(txn, key, &(count - 1)),
        }
    }
    for key in new.difference(old) {
        let count = REFERENCES.get(txn, key)?.unwrap_or_default();
        REFERENCES.put(txn, key, &(count + 1));
    }
    Ok(())
}

fn scanned(view: &dyn View) -> Result<BTreeMap<String, u64>, Fault> {
    let mut counts = BTreeMap::new();
    for (name, app) in apps::list(view, None, usize::MAX)?.items {
        let releases = releases::list(view, &name, None, usize::MAX)?.items;
        let released = releases.iter().flat_map(|(_, release)| of_release(&release.spec));
        for key in released.chain(of_declaration(Some(&app.spec))) {
            *counts.entry(key).or_default() += 1;
        }
    }
    Ok(counts)
}

pub(super) fn build_index(txn: &mut Txn<'_>) -> Result<(), Fault> {
    for (key, count) in scanned(txn)? {
        REFERENCES.put(txn, &key, &count);
    }
    Ok(())
}

pub(super) fn is_index_correct(view: &dyn View) -> Result<bool, Fault> {
    let indexed = BTreeMap::from_iter(REFERENCES.list(view, &Range::all(), usize::MAX)?);
    Ok(!has_indexes(view)? || indexed == scanned(view)?)
}

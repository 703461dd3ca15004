use super::leases::{self, LEASE_KEYS, LEASES};
use super::types::*;
use super::versions::{CHANGES, DELETIONS};
use crate::core::{Fault, Order, Range, View, Violation};
use crate::log::system;
use std::ops::ControlFlow;

/// Keys and values are within their limits, no pair is from the future, and the indexes match their rows.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("kv", what));
    let now = system::clock(view)?.revision;
    PAIRS.scan(view, &Range::all(), Order::Ascending, |key, pair| {
        let sizes = (1..=KEY_BYTES_MAX).contains(&key.len()) && pair.value.len() <= VALUE_BYTES_MAX;
        let key = Key(key);
        if !sizes || pair.version == 0 || pair.created > pair.modified || pair.modified > now {
            let (created, modified, version) = (pair.created, pair.modified, pair.version);
            let bytes = pair.value.len();
            broken(format!(
                "the stored entry for key `{key}` is invalid (size {bytes} bytes, created at revision \
                 {created}, modified at revision {modified}, version {version})"
            ));
        }
        if let Some(id) = pair.lease
            && !LEASE_KEYS.contains(view, &(id.0, key.0.clone()))?
        {
            broken(format!("key `{key}` is missing from its lease {id}"));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    LEASE_KEYS.scan(view, &Range::all(), Order::Ascending, |(id, key), ()| {
        let is_attached = PAIRS
            .get(view, &key)?
            .is_some_and(|pair| pair.lease == Some(LeaseId(id)));
        if !is_attached || !LEASES.contains(view, &id)? {
            broken(format!(
                "key `{}` is wrongly listed for lease {}",
                Key(key),
                LeaseId(id)
            ));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    LEASES.scan(view, &Range::all(), Order::Ascending, |id, lease| {
        if leases::keys(view, LeaseId(id))?.len() != lease.keys {
            broken(format!("lease {} has the wrong number of keys", LeaseId(id)));
        }
        Ok(ControlFlow::Continue(()))
    })?;
    DELETIONS.scan(view, &Range::all(), Order::Ascending, |(key, revision), ()| {
        if !CHANGES.contains(view, &(revision, key.clone()))? {
            broken(format!(
                "the deletion of key `{}` at revision {revision} has no change",
                Key(key)
            ));
        }
        Ok(ControlFlow::Continue(()))
    })
}

//! The work whose size grows with a bucket: restores, the expiry of versions and uploads, and deletion. Each step is small, so that
//! it does not delay other writes.

use super::types::*;
use super::{Change, Event, Settings, query};
use crate::core::{Fault, Millis, Order, Range, View};
use crate::deployments::apps::Name;
use crate::operations::{self, Outcome};
use crate::teams;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// A step ends once it has this many keys and chunks.
const STEP_MAX: usize = 256;
const BUDGET_BYTES_MIN: u64 = 1 << 30;

pub fn is_due(view: &dyn View, bucket: &Name, now: Millis) -> Result<bool, Fault> {
    Ok(!next_step(view, bucket, now)?.is_empty())
}

pub(super) fn next_step(view: &dyn View, bucket: &Name, now: Millis) -> Result<Vec<Event>, Fault> {
    let Some(row) = query::get(view, bucket)? else {
        return Ok(Vec::new());
    };
    let usage = query::usage(view, bucket)?;
    if let Some(restore) = query::restore(view, bucket)? {
        return continue_restore(view, bucket, &restore, usage.restored_through.as_ref());
    }
    // The restore of another bucket needs this one's history.
    if query::restoring(view)?.iter().any(|(_, it)| it.source == *bucket) {
        return Ok(Vec::new());
    }
    let mut changes = Vec::new();
    if usage.uploads > 0 {
        let mut uploads = query::uploads(view, bucket)?.into_iter();
        let abandoned =
            uploads.find(|(.., it)| row.is_discarded || now.since(it.active_at) >= UPLOAD_IDLE_MS);
        changes.extend(abandoned.map(|(key, upload, _)| Change::UploadEnded { key, upload }));
    }
    if row.is_discarded {
        changes.extend(expire(view, bucket, &usage, Millis(u64::MAX), 0)?);
        if changes.is_empty() {
            let keys = OBJECTS.list(view, &Range::within(bucket), STEP_MAX)?.into_iter();
            changes.extend(keys.map(|((_, key), _)| Change::Set { key, object: None }));
        }
        if changes.is_empty() {
            let bucket = bucket.clone();
            return Ok(vec![Event::Deleted { bucket }]);
        }
    } else if let Some(settings) = Settings::read(view, bucket)? {
        let period_began = Millis(now.0.saturating_sub(u64::from(settings.recovery_days) * DAY_MS));
        // Even without a period, a restore can be undone for a day.
        let undo = row.last_restore.map(|it| it.restore.began.at);
        let before = undo
            .filter(|at| now.since(*at) < DAY_MS)
            .map_or(period_began, |at| at.min(period_began));
        changes.extend(expire(
            view,
            bucket,
            &usage,
            before,
            budget(view, bucket, &settings, &usage)?,
        )?);
    }
    Ok(Vec::from_iter(Event::changed(bucket, changes)))
}

/// By default, the history has room for the loss of all objects, which is when it is needed most. It does not count toward the
/// quota of a team, so that quota also limits its size.
fn budget(view: &dyn View, bucket: &Name, settings: &Settings, usage: &Usage) -> Result<u64, Fault> {
    let quota = teams::quota_of(view, &teams::team_of(view, bucket)?)?.storage_mib;
    let bytes = settings
        .history_budget_bytes
        .unwrap_or(BUDGET_BYTES_MIN.saturating_add(usage.peak_bytes));
    Ok(quota.map_or(bytes, |mib| bytes.min(mib.saturating_mul(2 << 20))))
}

/// The oldest versions, as far as they were replaced before a time or exceed the budget.
fn expire(
    view: &dyn View,
    bucket: &Name,
    usage: &Usage,
    before: Millis,
    budget: u64,
) -> Result<Vec<Change>, Fault> {
    let (mut changes, mut work, mut bytes) = (Vec::new(), 0, usage.history_bytes);
    // Starting at the horizon skips the tombstones of the rows that have expired.
    let range = Range::within(bucket).at_least(&(bucket.clone(), usage.horizon));
    TIMELINE.scan(view, &range, Order::Ascending, |(_, replaced, key), ()| {
        if work >= STEP_MAX || (replaced.at >= before && bytes <= budget) {
            return Ok(ControlFlow::Break(()));
        }
        let version = VERSIONS.expect(view, &(bucket.clone(), key.clone(), replaced))?;
        bytes -= history_bytes(version.as_ref());
        work += version.map_or(1, |it| it.chunks.len().max(1));
        changes.push(Change::Expired { replaced, key });
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(changes)
}

fn continue_restore(
    view: &dyn View,
    bucket: &Name,
    restore: &Restore,
    through: Option<&String>,
) -> Result<Vec<Event>, Fault> {
    let ended = |is_done| Event::RestoreEnded {
        bucket: bucket.clone(),
        is_done,
    };
    if let Some(id) = restore.after.filter(|_| through.is_none()) {
        match operations::get(view, id)?.map(|it| it.end) {
            Some(None) => return Ok(Vec::new()),
            Some(Some((_, Outcome::Succeeded))) => {}
            _ => return Ok(vec![ended(false)]),
        }
    }
    let (mut changes, mut work, mut last) = (Vec::new(), 0, None);
    for key in next_keys(view, bucket, &restore.source, through)? {
        let object = query::object_at(view, &restore.source, &key, restore.to)?;
        work += object.as_ref().map_or(1, |it| it.chunks.len().max(1));
        if object != query::object(view, bucket, &key)? {
            changes.push(Change::Set {
                key: key.clone(),
                object,
            });
        }
        last = Some(key);
        // Keys after these may be missing from the set.
        if work >= STEP_MAX {
            break;
        }
    }
    changes.extend(last.map(|key| Change::RestoredThrough { key }));
    Ok(vec![
        Event::changed(bucket, changes).unwrap_or_else(|| ended(true)),
    ])
}

/// At least the next [`STEP_MAX`] keys that a restore may have to change. Within one bucket, only those with a history can differ.
fn next_keys(
    view: &dyn View,
    bucket: &Name,
    source: &Name,
    after: Option<&String>,
) -> Result<BTreeSet<String>, Fault> {
    let beyond = |bucket: &Name, key: Option<&String>| match key {
        Some(key) => Range::within(bucket).beyond(&Range::within(&(bucket.clone(), key.clone()))),
        None => Range::within(bucket),
    };
    let mut keys = BTreeSet::new();
    while keys.len() < STEP_MAX {
        let range = beyond(source, keys.last().or(after));
        let Some(((_, key, _), _)) = VERSIONS.list(view, &range, 1)?.pop() else {
            break;
        };
        keys.insert(key);
    }
    if source != bucket {
        for name in [source, bucket] {
            let rows = OBJECTS.list(view, &beyond(name, after), STEP_MAX)?;
            keys.extend(rows.into_iter().map(|((_, key), _)| key));
        }
    }
    Ok(keys)
}

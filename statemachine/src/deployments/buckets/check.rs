use super::types::*;
use crate::core::{Fault, Order, Range, View, Violation};
use crate::deployments::apps::Name;
use std::collections::BTreeMap;
use std::ops::ControlFlow::Continue;

/// The usage of each bucket matches its rows, and the timeline matches the versions. `files` checks the references to content.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut broken = |what: String| violations.push(Violation::new("buckets", what));
    let mut found: BTreeMap<Name, Usage> = BTreeMap::new();
    let all = Range::all();
    OBJECTS.scan(view, &all, Order::Ascending, |(bucket, _), object| {
        let usage = found.entry(bucket).or_default();
        usage.objects += 1;
        usage.bytes += object.size();
        Ok(Continue(()))
    })?;
    UPLOADS.scan(view, &all, Order::Ascending, |(bucket, ..), _| {
        found.entry(bucket).or_default().uploads += 1;
        Ok(Continue(()))
    })?;
    PARTS.scan(view, &all, Order::Ascending, |(bucket, ..), part| {
        found.entry(bucket).or_default().upload_bytes += part.chunk.size;
        Ok(Continue(()))
    })?;
    let mut unlisted = 0i64;
    VERSIONS.scan(view, &all, Order::Ascending, |(bucket, ..), version| {
        found.entry(bucket).or_default().history_bytes += history_bytes(version.as_ref());
        unlisted += 1;
        Ok(Continue(()))
    })?;
    TIMELINE.scan(view, &all, Order::Ascending, |(bucket, replaced, key), ()| {
        if !VERSIONS.contains(view, &(bucket.clone(), key, replaced))? {
            broken(format!(
                "the timeline of bucket `{bucket}` lists a version that does not exist"
            ));
        }
        unlisted -= 1;
        Ok(Continue(()))
    })?;
    if unlisted > 0 {
        broken(format!("{unlisted} versions of objects are not in a timeline"));
    }
    let counts = |it: &Usage| {
        [
            it.objects,
            it.bytes,
            it.uploads,
            it.upload_bytes,
            it.history_bytes,
        ]
    };
    for (bucket, _) in BUCKETS.list(view, &all, usize::MAX)? {
        let counted = counts(&found.remove(&bucket).unwrap_or_default());
        let recorded = USAGE.get(view, &bucket)?.as_ref().map(counts);
        if recorded != Some(counted) {
            broken(format!(
                "bucket `{bucket}` has the usage {counted:?}, but {recorded:?} is recorded"
            ));
        }
    }
    for bucket in found.keys() {
        broken(format!("the deleted bucket `{bucket}` has rows"));
    }
    for (bucket, restore) in RESTORES.list(view, &all, usize::MAX)? {
        if !BUCKETS.contains(view, &bucket)? || !BUCKETS.contains(view, &restore.source)? {
            broken(format!(
                "the restore of bucket `{bucket}` refers to a deleted bucket"
            ));
        }
    }
    Ok(())
}

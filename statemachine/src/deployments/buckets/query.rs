use super::types::*;
use crate::core::{Fault, Order, Range, View};
use crate::deployments::addons::{self, Addon};
use crate::deployments::apps::Name;
use crate::files::Digest;
use crate::teams;
use std::ops::ControlFlow;

pub fn get(view: &dyn View, bucket: &Name) -> Result<Option<Bucket>, Fault> {
    BUCKETS.get(view, bucket)
}

pub fn exists(view: &dyn View, bucket: &Name) -> Result<bool, Fault> {
    BUCKETS.contains(view, bucket)
}

pub fn names(view: &dyn View) -> Result<Vec<Name>, Fault> {
    let rows = BUCKETS.list(view, &Range::all(), usize::MAX)?;
    Ok(rows.into_iter().map(|(name, _)| name).collect())
}

/// The name of an add-on's bucket, if it has one.
pub fn of_addon(view: &dyn View, addon: &Addon) -> Result<Option<Name>, Fault> {
    match &addon.service {
        Some(service) if exists(view, &service.app)? => Ok(Some(service.app.clone())),
        _ => Ok(None),
    }
}

/// The name of the bucket that an app owns.
pub fn of_app(view: &dyn View, app: &Name) -> Result<Option<Name>, Fault> {
    let id = addons::Id {
        app: app.clone(),
        kind: KIND.to_owned(),
    };
    match addons::get(view, &id)? {
        Some(addon) if !addon.is_removing() => of_addon(view, &addon),
        _ => Ok(None),
    }
}

pub fn usage(view: &dyn View, bucket: &Name) -> Result<Usage, Fault> {
    Ok(USAGE.get(view, bucket)?.unwrap_or_default())
}

/// What the bucket of an app counts for in the quota of its team.
pub(crate) fn stored_bytes(view: &dyn View, app: &Name) -> Result<u64, Fault> {
    of_app(view, app)?.map_or(Ok(0), |bucket| Ok(usage(view, &bucket)?.stored_bytes()))
}

/// Its cost grows with the site if the bucket's team has a storage quota.
pub fn quota(view: &dyn View, bucket: &Name, site_bytes: Option<u64>) -> Result<Quota, Fault> {
    let left = teams::storage_left(view, &teams::team_of(view, bucket)?, None)?;
    let stored = usage(view, bucket)?.stored_bytes();
    Ok(Quota {
        bucket_bytes: left.map(|it| it.bytes.saturating_add(stored)),
        site_bytes,
    })
}

pub fn restore(view: &dyn View, bucket: &Name) -> Result<Option<Restore>, Fault> {
    RESTORES.get(view, bucket)
}

/// All restores in progress, by the bucket that they change.
pub fn restoring(view: &dyn View) -> Result<Vec<(Name, Restore)>, Fault> {
    RESTORES.list(view, &Range::all(), usize::MAX)
}

pub fn object(view: &dyn View, bucket: &Name, key: &str) -> Result<Option<Object>, Fault> {
    OBJECTS.get(view, &(bucket.clone(), key.to_owned()))
}

/// The object that a key had at a moment, which must not be before the bucket's horizon.
pub(super) fn object_at(
    view: &dyn View,
    bucket: &Name,
    key: &str,
    at: Moment,
) -> Result<Option<Object>, Fault> {
    let later = Range::within(&(bucket.clone(), key.to_owned())).after(&(bucket.clone(), key.to_owned(), at));
    match VERSIONS.list(view, &later, 1)?.pop() {
        Some((_, replaced)) => Ok(replaced),
        None => object(view, bucket, key),
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    pub objects: Vec<(String, Object)>,
    /// The keys that have the delimiter after the prefix, up to and including it.
    pub groups: Vec<String>,
    /// The last key or group, if more follow.
    pub next: Option<String>,
}

/// At most `limit` objects and groups after `after`. A group costs one seek, however many keys it has.
pub fn list(
    view: &dyn View,
    bucket: &Name,
    (prefix, delimiter): (&str, Option<&str>),
    after: Option<&str>,
    limit: usize,
) -> Result<Listing, Fault> {
    let group_of = |key: &str| {
        let delimiter = delimiter.filter(|it| !it.is_empty())?;
        let end = key.strip_prefix(prefix)?.find(delimiter)? + prefix.len() + delimiter.len();
        Some(key[..end].to_owned())
    };
    let keys_with = |prefix: &str| Range::prefix_within(bucket, prefix.as_bytes());
    let mut listing = Listing::default();
    let mut last = after.map(str::to_owned);
    let mut seeks = limit > 0;
    while std::mem::take(&mut seeks) {
        let range = match &last {
            None => keys_with(prefix),
            Some(key) if let Some(group) = group_of(key) => keys_with(prefix).beyond(&keys_with(&group)),
            Some(key) => keys_with(prefix).after(&(bucket.clone(), key.clone())),
        };
        OBJECTS.scan(view, &range, Order::Ascending, |(_, key), object| {
            if listing.objects.len() + listing.groups.len() == limit {
                listing.next = last.take();
                return Ok(ControlFlow::Break(()));
            }
            if let Some(group) = group_of(&key) {
                listing.groups.push(group.clone());
                (last, seeks) = (Some(group), true);
                return Ok(ControlFlow::Break(()));
            }
            last = Some(key.clone());
            listing.objects.push((key, object));
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(listing)
}

pub fn upload(view: &dyn View, bucket: &Name, key: &str, id: UploadId) -> Result<Option<Upload>, Fault> {
    UPLOADS.get(view, &(bucket.clone(), key.to_owned(), id))
}

/// By key, and then oldest first.
pub fn uploads(view: &dyn View, bucket: &Name) -> Result<Vec<(String, UploadId, Upload)>, Fault> {
    let rows = UPLOADS
        .list(view, &Range::within(bucket), usize::MAX)?
        .into_iter();
    Ok(rows.map(|((_, key, id), upload)| (key, id, upload)).collect())
}

/// At most `limit` parts after the number `after`.
pub fn parts(
    view: &dyn View,
    bucket: &Name,
    id: UploadId,
    after: u16,
    limit: usize,
) -> Result<Vec<(u16, Part)>, Fault> {
    let range = Range::within(&(bucket.clone(), id)).after(&(bucket.clone(), id, after));
    let rows = PARTS.list(view, &range, limit)?.into_iter();
    Ok(rows.map(|((_, _, number), part)| (number, part)).collect())
}

/// Calls `found` for each reference of any bucket to content.
pub(crate) fn referenced_content(view: &dyn View, mut found: impl FnMut(Digest)) -> Result<(), Fault> {
    let mut visit = |chunks: &[Chunk]| {
        chunks
            .iter()
            .filter(|it| it.size > 0)
            .for_each(|it| found(it.digest));
        Ok(ControlFlow::Continue(()))
    };
    let all = Range::all();
    OBJECTS.scan(view, &all, Order::Ascending, |_, object| visit(&object.chunks))?;
    VERSIONS.scan(view, &all, Order::Ascending, |_, version| {
        visit(version.as_ref().map_or(&[], |it| &it.chunks))
    })?;
    PARTS.scan(view, &all, Order::Ascending, |_, part| visit(&[part.chunk]))
}

use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View, Violation};
use crate::deployments::apps::{self, Name};
use crate::deployments::buckets;
use crate::deployments::data::{self, Directory};
use crate::{files, recovery, settings};
use std::collections::BTreeSet;

const DAY_MS: u64 = 24 * 3_600_000;

pub fn get(view: &dyn View, id: Id) -> Result<Option<Entry>, Fault> {
    ENTRIES.get(view, &id.0)
}

pub fn parts(view: &dyn View, id: Id) -> Result<Vec<Part>, Fault> {
    Ok(PARTS.get(view, &id.0)?.unwrap_or_default())
}

/// Oldest first.
pub fn all(view: &dyn View) -> Result<Vec<(Id, Entry)>, Fault> {
    let rows = ENTRIES.list(view, &Range::all(), usize::MAX)?.into_iter();
    Ok(rows.map(|(id, entry)| (Id(id), entry)).collect())
}

pub fn newest_first(
    view: &dyn View,
    before: Option<Id>,
    limit: usize,
) -> Result<Page<(Id, Entry), Id>, Fault> {
    let before = before.map(|id| id.0);
    let page = ENTRIES.page(view, Range::all(), Order::Descending, before.as_ref(), limit)?;
    Ok(page.map(|(id, entry)| (Id(id), entry), Id))
}

/// The entries of an app and of its add-ons, oldest first.
pub fn of_app(view: &dyn View, app: &Name) -> Result<Vec<(Id, Entry)>, Fault> {
    let ids = BY_APP.list(view, &Range::within(app), usize::MAX)?.into_iter();
    ids.map(|((_, id), ())| Ok((Id(id), ENTRIES.expect(view, &id)?)))
        .collect()
}

/// The entry that a deletion in progress fills.
pub fn filling(view: &dyn View, subject: &Subject) -> Result<Option<Id>, Fault> {
    let mut entries = of_app(view, subject.app())?.into_iter();
    Ok(entries
        .find(|(_, entry)| !entry.is_complete && entry.subject == *subject)
        .map(|(id, _)| id))
}

/// Whether an entry needs the files of this holder. It cannot be released then, and counts toward no quota.
pub fn keeps(view: &dyn View, holder: &str) -> Result<bool, Fault> {
    Ok(!HOLDERS
        .list(view, &Range::within(&holder.to_owned()), 1)?
        .is_empty())
}

/// The holders with this prefix that no entry needs.
pub fn unkept_holders(view: &dyn View, prefix: &str) -> Result<Vec<String>, Fault> {
    let mut holders = Vec::new();
    for holder in files::holders(view, prefix)? {
        if !keeps(view, &holder)? {
            holders.push(holder);
        }
    }
    Ok(holders)
}

/// How long entries are kept. If servers disagree, the longest period applies.
pub fn period_ms(view: &dyn View) -> Result<u64, Fault> {
    let values = settings::values_in_force(view, DAYS_SETTING)?;
    let days = values.iter().filter_map(|json| json.parse::<u32>().ok()).max();
    Ok(u64::from(days.unwrap_or(DAYS_DEFAULT)) * DAY_MS)
}

/// The period begins again after a recovery, because the lost part of the log may have restored the entry.
pub fn expires_at(view: &dyn View, entry: &Entry) -> Result<Millis, Fault> {
    let recovered = recovery::last(view)?.map(|it| it.in_service);
    let since = entry.deleted_at.max(recovered.unwrap_or_default());
    Ok(Millis(since.0.saturating_add(period_ms(view)?)))
}

/// The size of the files that these parts keep on the servers.
pub fn stored_bytes(view: &dyn View, parts: &[Part]) -> Result<u64, Fault> {
    let mut contents = BTreeSet::new();
    for holder in parts.iter().flat_map(Part::holders) {
        contents.extend(files::held(view, &holder)?);
    }
    let sizes = data::with_sizes(view, contents)?.into_iter();
    let mut bytes = sizes.map(|(_, size)| size).sum();
    for part in parts {
        if let Part::Addon(row, _) = part
            && let Some(bucket) = buckets::of_addon(view, row)?
        {
            let usage = buckets::usage(view, &bucket)?;
            bytes += usage.stored_bytes() + usage.history_bytes;
        }
    }
    Ok(bytes)
}

/// The directories that only this entry keeps. An app of the same name may have taken others into use.
pub fn directories(view: &dyn View, entry: &Entry, parts: &[Part]) -> Result<Vec<(Name, Directory)>, Fault> {
    let mut found = Vec::new();
    for part in parts {
        let Part::Directories { app, copies, .. } = part else {
            continue;
        };
        let row = data::directories(view, app)?;
        let exists = apps::get(view, app)?.is_some();
        let is_kept = |copy: &&Directory| match entry.subject {
            // The names of servers are random, so a copy that a node reports late is also the add-on's.
            Subject::Addon(_) => !exists,
            _ => copies.contains(&copy.observed.identity) && !row.is_current(copy.id()),
        };
        found.extend(
            row.copies
                .iter()
                .filter(is_kept)
                .map(|copy| (app.clone(), copy.clone())),
        );
    }
    Ok(found)
}

/// The indexes match the entries.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut apps = BTreeSet::new();
    let mut holders = BTreeSet::new();
    for (id, entry) in all(view)? {
        apps.insert(((entry.subject.app().clone(), id.0), ()));
        let parts = parts(view, id)?;
        holders.extend(parts.iter().flat_map(Part::holders).map(|it| ((it, id.0), ())));
    }
    if apps != BTreeSet::from_iter(BY_APP.list(view, &Range::all(), usize::MAX)?)
        || holders != BTreeSet::from_iter(HOLDERS.list(view, &Range::all(), usize::MAX)?)
    {
        violations.push(Violation::new(
            "trash",
            "the indexes of the trash do not match its entries".to_owned(),
        ));
    }
    Ok(())
}

use super::Work;
use super::types::*;
use crate::access;
use crate::core::{Fault, Millis, Range, Revision, View, Violation};
use crate::log::{journal, standby, system};
use std::collections::BTreeMap;

/// No replica is this many revisions behind its own cluster. A restore one second later starts as far ahead.
const LAG_MAX: u64 = 1_000_000;

/// A revision that only the former cluster of a recovery can have had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "revision {revision} was lost when the cluster was restored, or its standby site activated, from revision \
     {shared}; discard what you have read after that revision, and reload the current state"
)]
pub struct Lost {
    pub revision: Revision,
    pub shared: Revision,
}

pub fn last(view: &dyn View) -> Result<Option<Recovery>, Fault> {
    LAST.get(view, &())
}

/// The feature level that a restore of this state requires. Lower levels cannot suspend tokens.
pub fn level_of_restore(view: &dyn View) -> Result<u32, Fault> {
    Ok(if access::is_required(view)? {
        access::INVENTORY_FEATURE_LEVEL
    } else {
        FEATURE_LEVEL
    })
}

/// The last shared revision of each recovery, by the revision at which the cluster continued. Forced activations below
/// [`FEATURE_LEVEL`] are recorded only as forks.
pub fn skips(view: &dyn View) -> Result<BTreeMap<Revision, Revision>, Fault> {
    let forks = standby::forks(view)?.into_iter();
    let mut skips = BTreeMap::from_iter(forks.map(|(revision, fork)| (revision, fork.shared)));
    for (revision, shared) in RECOVERIES.list(view, &Range::all(), usize::MAX)? {
        skips.insert(Revision(revision), shared);
    }
    Ok(skips)
}

/// The revision at which the cluster continued after its last recovery; 0 without one. Counters skip to it, so that no ID of
/// the lost part of the log is used again.
pub(crate) fn last_skip(view: &dyn View) -> Result<Revision, Fault> {
    Ok(skips(view)?.into_keys().next_back().unwrap_or_default())
}

pub fn check_revision(view: &dyn View, revision: Revision) -> Result<Result<(), Lost>, Fault> {
    let next = skips(view)?
        .into_iter()
        .find(|(continued, _)| *continued > revision);
    Ok(match (next, last(view)?) {
        (Some((_, shared)), _) if shared < revision => Err(Lost { revision, shared }),
        // It comes from a cluster that was restored after this one, and would be awaited forever.
        (None, Some(Recovery { shared, .. })) if revision.0 > system::clock(view)?.revision.0 + LAG_MAX => {
            Err(Lost { revision, shared })
        }
        _ => Ok(()),
    })
}

/// The revision of the last recovery up to the log time `at`; 0 if there was none.
pub fn skipped_before(view: &dyn View, at: Millis) -> Result<Revision, Fault> {
    for revision in skips(view)?.into_keys().rev() {
        if journal::at(view, revision)?.is_none_or(|record| record.at <= at) {
            return Ok(revision);
        }
    }
    Ok(Revision(0))
}

/// The serial of the built-in DNS zone, which rises with each revision that is not skipped.
pub fn builtin_serial(view: &dyn View) -> Result<u32, Fault> {
    let revision = system::clock(view)?.revision.0;
    Ok(match last(view)? {
        Some(last) => last
            .serial
            .wrapping_add(revision.wrapping_sub(last.revision.0) as u32),
        None => revision as u32,
    })
}

/// Whether appliers must leave this work alone, because it is paused or was cancelled.
pub fn is_paused(view: &dyn View, work: &Work) -> Result<bool, Fault> {
    Ok(PAUSED.get(view, &work.id())?.is_some_and(|row| row.work == *work))
}

/// The work that waits for a user to resume or cancel it.
pub fn paused(view: &dyn View) -> Result<Vec<Work>, Fault> {
    let mut listed = Vec::new();
    for (_, row) in PAUSED.list(view, &Range::all(), usize::MAX)? {
        if is_listed(view, &row)? {
            listed.push(row.work);
        }
    }
    Ok(listed)
}

pub(super) fn is_listed(view: &dyn View, row: &PausedWork) -> Result<bool, Fault> {
    Ok(!row.is_cancelled && row.work.is_current(view)?)
}

/// The number of restores and forced activations in the cluster's history.
pub(crate) fn count(view: &dyn View) -> Result<u32, Fault> {
    Ok(RECOVERIES.list(view, &Range::all(), usize::MAX)?.len() as u32)
}

pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let newest = RECOVERIES.last(view, &Range::all())?;
    if newest != last(view)?.map(|last| (last.revision.0, last.shared)) {
        let what = "the last recovery differs from the list of recoveries".to_owned();
        violations.push(Violation::new("recovery", what));
    }
    for (id, row) in PAUSED.list(view, &Range::all(), usize::MAX)? {
        if id != row.work.id() {
            let what = format!("paused work `{}` is stored as `{id}`", row.work.id());
            violations.push(Violation::new("recovery", what));
        }
    }
    Ok(())
}

//! What is known about a database's WAL archive from [`SAFEGUARDS_FEATURE_LEVEL`] on: where it ends, how large it is, and
//! what is wrong with it. Its periods are the [chains](super::Chain) of [`Directories`].

mod command;
mod event;
mod expiry;
mod segment;

pub use command::ArchiveCommand;
pub use event::ArchiveEvent;
pub(super) use event::evolve;
pub use expiry::{expires_at, needs_base};
pub use segment::{Position, SEGMENT_BYTES, Segment, first_break};

use super::{Directories, Identity, SAFEGUARDS_FEATURE_LEVEL, directories};
use crate::core::{Fault, Millis, Range, Revision, Table, View};
use crate::deployments::addons::replication;
use crate::deployments::apps::Name;
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// The last file of the newest chain, and the member that has archived it.
    pub(super) end: Option<(Segment, Name)>,
    /// Where each base of that chain ends, until the WAL has reached it.
    pub(super) awaited: BTreeMap<u64, Position>,
    /// The size of all batches.
    pub bytes: u64,
    /// The limit for `bytes`. The leader sets the default.
    pub budget: Option<u64>,
    /// Whether the budget only raises an alarm, because the archive is older than budgets.
    pub is_unbounded: bool,
    /// Whether the budget has shortened the recoverable period.
    pub is_shortened: bool,
    /// The last gap, until a user acknowledges it or it expires.
    pub gap: Option<Gap>,
    /// A directory that lacks archived writes.
    behind: Option<Identity>,
    /// The last batch that was accepted without a proof that it continues its chain.
    pub unproven: Revision,
    /// The last batch that a server has read since, to find gaps.
    pub checked: Revision,
    /// When a batch or a base was last added.
    pub changed: Revision,
    /// What the last recovery of this app has reached.
    pub recovery: Recovery,
}

/// The end of a recoverable period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub cause: GapCause,
    /// The last recoverable time before it.
    pub after: Millis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum GapCause {
    #[error("WAL files were lost before they were archived")]
    Missing,
    #[error("the database has continued from an earlier state than its archive")]
    Diverged,
    #[error("the archived WAL does not replay")]
    Unreplayable,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The hook's account of where the replay has ended.
    pub notes: String,
    /// The time of the last archived write that a gap has put out of reach.
    pub missing_until: Option<Millis>,
}

/// What a node must know about the archive to which one of its databases adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveEnd {
    pub segment: Segment,
    pub writer: ArchiveWriter,
}

/// How an app relates to the last file of an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveWriter {
    /// It has written the file, and runs without standbys.
    Itself,
    /// It is a member of a replicated database, and may lack the file as long as it is a standby.
    Group,
    /// It runs alone, and the file is from a former member or from other data.
    Other,
}

pub(super) const ARCHIVES: Table<Name, Archive> = Table::new(keys::WAL_ARCHIVES, "wal archives");
pub(super) const SEGMENTS: Table<(Name, u64), Vec<Segment>> = Table::new(keys::WAL_SEGMENTS, "wal segments");
pub(super) const FLUSHES: Table<Name, Revision> = Table::new(keys::WAL_FLUSHES, "wal flushes");

impl Archive {
    pub fn needs_check(&self) -> bool {
        self.unproven > self.checked
    }

    /// Whether this share of the budget is used.
    fn has_used(&self, percent: u64) -> bool {
        !self.is_unbounded && self.budget.is_some_and(|it| self.bytes >= it / 100 * percent)
    }
}

pub fn archive(view: &dyn View, app: &Name) -> Result<Archive, Fault> {
    if let Some(archive) = ARCHIVES.get(view, app)? {
        return Ok(archive);
    }
    // Any chain is from an earlier feature level.
    let last = directories(view, app)?.chains.last().map(|it| it.last);
    let has_level = system::gate(view)?.feature_level >= SAFEGUARDS_FEATURE_LEVEL;
    Ok(Archive {
        unproven: last.filter(|_| has_level).unwrap_or_default(),
        is_unbounded: last.is_some(),
        ..Archive::default()
    })
}

/// The end of the archive to which an app adds, if more WAL can continue it.
pub fn archive_end(view: &dyn View, app: &Name) -> Result<Option<ArchiveEnd>, Fault> {
    let group = replication::group_of(view, app)?;
    let owner = group.as_ref().map_or(app, |(_, group)| group.service());
    if directories(view, owner)?.growing_chain().is_none() {
        return Ok(None);
    }
    let Some((segment, member)) = archive(view, owner)?.end else {
        return Ok(None);
    };
    let writer = match &group {
        None if member == *app => ArchiveWriter::Itself,
        Some((_, group)) if owner != app || !replication::is_frozen(view, group)? => ArchiveWriter::Group,
        _ => ArchiveWriter::Other,
    };
    Ok(Some(ArchiveEnd { segment, writer }))
}

/// Whether a database is down because it lacks writes that it has archived.
pub fn is_behind_archive(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    if let Some((_, group)) = replication::working_group(view, app)? {
        let mut is_behind = false;
        for member in group.members.iter().filter(|it| group.is_in_sync(it)) {
            is_behind |= replication::is_behind_archive(view, &group, member)?;
        }
        return Ok(is_behind && group.leader().is_none() && group.service() == app);
    }
    let Some(behind) = ARCHIVES.get(view, app)?.and_then(|it| it.behind) else {
        return Ok(false);
    };
    let row = directories(view, app)?;
    Ok(row.current == Some(behind) && row.growing_chain().is_some())
}

/// As [`Directories::default_time`]. Data that is behind its archive is as good as lost.
pub fn default_time(view: &dyn View, app: &Name, row: &Directories) -> Result<Option<Millis>, Fault> {
    let is_behind = is_behind_archive(view, app)?;
    let data = super::get(view, app)?;
    Ok(row.default_time(data.as_ref().filter(|_| !is_behind)))
}

/// The files of a batch. Empty if it was archived without them.
pub fn segments(view: &dyn View, app: &Name, batch: Revision) -> Result<Vec<Segment>, Fault> {
    Ok(SEGMENTS.get(view, &(app.clone(), batch.0))?.unwrap_or_default())
}

/// The last request to archive an app's latest writes, until they are archived.
pub fn pending_flush(view: &dyn View, app: &Name) -> Result<Option<Revision>, Fault> {
    FLUSHES.get(view, app)
}

/// The apps that archive their WAL, each with the revision at which it last added to its archive.
pub fn archiving(view: &dyn View) -> Result<Vec<(Name, Revision)>, Fault> {
    let mut found = Vec::new();
    for (app, archive) in ARCHIVES.list(view, &Range::all(), usize::MAX)? {
        if directories(view, &app)?.growing_chain().is_some() {
            found.push((app, archive.changed));
        }
    }
    Ok(found)
}

//! Which of the cluster's files an app's backups consist of. Each file has a holder of its own, so backups can share it.

use super::wal::{WAL, batches};
use super::{HOLDERS, Operation, backups, directories, holder};
use crate::core::{Fault, Millis, Range, Table, View};
use crate::deployments::apps::Name;
use crate::deployments::trash;
use crate::files::{self, Digest};
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of packs of one backup, all of which are in one log entry.
pub const PACKS_MAX: usize = 30_000;

/// How a backup is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Layout {
    /// Its file is the archive.
    Archive,
    /// As [`Layout::Archive`], and WAL can advance it from this time on.
    Base { from: Millis },
    /// Its file is an index of chunks in these packs.
    Incremental { packs: Vec<Digest> },
    /// As [`Layout::Base`], with the last WAL file that it contains. From feature level 13 on.
    LocatedBase { from: Millis, end: super::Position },
}

impl Layout {
    pub fn is_base(&self) -> bool {
        matches!(self, Layout::Base { .. } | Layout::LocatedBase { .. })
    }
}

/// The files that a node needs for the backup or the restore in progress, beside the restored backup's own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskFiles {
    #[default]
    None,
    /// Of the backup that is restored, or of the one before a new backup. Each pack comes with its size.
    Incremental {
        index: Digest,
        packs: Vec<(Digest, u64)>,
    },
    Wal {
        batches: Vec<Digest>,
        target: Option<Millis>,
    },
    ExpiredWal,
    /// The backup is of this directory, instead of the app's own. From feature level 13 on.
    Copy(super::DatabaseCopy),
}

impl TaskFiles {
    pub fn contains(&self, digest: Digest) -> bool {
        match self {
            TaskFiles::Incremental { index, packs } => {
                *index == digest || packs.iter().any(|(pack, _)| *pack == digest)
            }
            TaskFiles::Wal { batches, .. } => batches.contains(&digest),
            TaskFiles::None | TaskFiles::ExpiredWal | TaskFiles::Copy(_) => false,
        }
    }
}

pub(super) const PACKS: Table<(Name, u64), Vec<Digest>> = Table::new(keys::BACKUP_PACKS, "backup packs");

/// `None` unless the backup is incremental.
pub fn packs(view: &dyn View, app: &Name, backup: u64) -> Result<Option<Vec<Digest>>, Fault> {
    PACKS.get(view, &(app.clone(), backup))
}

pub fn with_sizes(
    view: &dyn View,
    digests: impl IntoIterator<Item = Digest>,
) -> Result<Vec<(Digest, u64)>, Fault> {
    let sized = |digest| Ok((digest, files::content(view, &digest)?.map_or(0, |it| it.size)));
    digests.into_iter().map(sized).collect()
}

pub fn task_files(view: &dyn View, app: &Name) -> Result<TaskFiles, Fault> {
    let row = directories(view, app)?;
    if let Some(copy) = row.saved_copy() {
        return Ok(TaskFiles::Copy(copy.clone()));
    }
    if let (Some(replay), Some(Operation::Unpack { .. })) = (row.replay, row.operation) {
        let found = batches(view, &replay.source, replay.first, replay.last)?;
        if found.len() as u64 != replay.batches {
            return Ok(TaskFiles::ExpiredWal);
        }
        let batches = found.into_iter().map(|(_, batch)| batch.digest).collect();
        return Ok(TaskFiles::Wal {
            batches,
            target: replay.target,
        });
    }
    let all = backups(view, app)?;
    let restored = all.restoring.and_then(|it| it.backup);
    for backup in all
        .kept
        .iter()
        .rev()
        .filter(|it| restored.map_or(it.number > row.distrusted_through, |number| it.number == number))
    {
        if let Some(packs) = packs(view, app, backup.number)? {
            return Ok(TaskFiles::Incremental {
                index: backup.digest,
                packs: with_sizes(view, packs)?,
            });
        }
    }
    Ok(TaskFiles::None)
}

/// The files of some of an app's backups.
pub fn backup_files(
    view: &dyn View,
    app: &Name,
    is_counted: impl Fn(u64) -> bool,
) -> Result<BTreeSet<Digest>, Fault> {
    let mut all = BTreeSet::new();
    for backup in backups(view, app)?.kept.iter().filter(|it| is_counted(it.number)) {
        all.insert(backup.digest);
        all.extend(packs(view, app, backup.number)?.into_iter().flatten());
    }
    Ok(all)
}

/// Releases the files that are in none of an app's backups, which includes the packs of a backup in progress.
pub fn release_expired(view: &dyn View, app: &Name) -> Result<Vec<crate::Command>, Fault> {
    const BATCH: usize = 200;
    let needed = needed_holders(view, app)?;
    let can_check = system::gate(view)?.feature_level >= super::SAFEGUARDS_FEATURE_LEVEL;
    let mut expired = trash::unkept_holders(view, &format!("{HOLDERS}{app}/"))?;
    expired.retain(|holder| !needed.contains(holder));
    let release = |holder: &String| {
        crate::Command::Files(files::Command::Release {
            holder: holder.clone(),
        })
    };
    let batch = |holders: &[String]| {
        let check = super::Command::CheckUnused {
            app: app.clone(),
            holders: holders.to_vec(),
        };
        let check = can_check.then_some(crate::Command::AppData(check));
        crate::Command::Batch(check.into_iter().chain(holders.iter().map(release)).collect())
    };
    Ok(expired.chunks(BATCH).map(batch).collect())
}

pub(super) fn needed_holders(view: &dyn View, app: &Name) -> Result<BTreeSet<String>, Fault> {
    let wal = WAL
        .list(view, &Range::within(app), usize::MAX)?
        .into_iter()
        .map(|(_, batch)| batch.digest);
    Ok(wal
        .chain(backup_files(view, app, |_| true)?)
        .map(|digest| holder(app, digest))
        .collect())
}

//! The data directories of an app: which one is current, which copies the nodes have, and what is being done to them.

use super::{
    Backup, Backups, Data, Failure, Imported, Load, StartFailure, UPLOADED, Verification, Verifying,
};
use crate::core::{Fault, Millis, NodeId, Range, Revision, Table, View};
use crate::deployments::apps::Name;
use crate::keys;
use crate::log::system;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The feature level from which data directories have identities, and restores can be reverted.
pub const DIRECTORIES_FEATURE_LEVEL: u32 = 12;
/// The feature level from which failovers fall back to a backup, and more deletions are checked first.
pub const SAFEGUARDS_FEATURE_LEVEL: u32 = 13;
/// The maximum number of directories of one app that one node reports.
pub const REPORTED_MAX: usize = 100;
/// The maximum number of names in [`Kind::Temporary`].
pub const FILE_NAMES_MAX: usize = 3;

/// What a marker file in a data directory says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Names one directory on one disk.
    pub id: Uuid,
    /// Rises whenever other data replaces the app's data. A move keeps the generation.
    pub generation: u64,
}

/// A directory as its node reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    pub identity: Identity,
    pub path: String,
    pub kind: Kind,
    pub is_empty: bool,
    /// As of the report; `None` if measuring took too long.
    pub usage: Option<Usage>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// At the path that the app gets as `$DATA_DIR`.
    InPlace,
    /// Where no replica uses it.
    SetAside,
    /// Database files from the temporary directories of replicas, with the names of the first few.
    Temporary { files: Vec<String> },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub bytes: u64,
    /// The latest modification time of a file, by the node's clock.
    pub written_at: Millis,
}

/// One copy of an app's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    pub observed: Observation,
    /// The ID of the parent directory, which stays the same if the machine joins again as another node.
    pub store: Uuid,
    pub node: NodeId,
    pub order: Option<Order>,
    /// For a directory that other data has replaced, the last backup of its data.
    pub backup: Option<u64>,
}

/// A recorded decision about a directory. It applies only to the generation that the directory had at the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    SetAside,
    Delete,
}

/// Why the current directory cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Problem {
    Missing,
    Empty,
    /// Other data has replaced it, but the state does not show that. It was restored from an older backup.
    Superseded,
}

impl Problem {
    /// Completes a sentence about the directory, with advice.
    pub fn explain(self, app: &Name) -> String {
        match self {
            Problem::Missing => format!(
                "is missing or was replaced: check that its disk is mounted; otherwise see `onward app data list \
                 {app}`, run `onward app restore {app}`, or stop the app and run `onward app start {app} --without-data`"
            ),
            Problem::Empty => format!(
                "is unexpectedly empty: run `onward app restore {app}`; if the app empties the directory itself, run \
                 `onward app data acknowledge {app}`"
            ),
            Problem::Superseded => format!(
                "was superseded by another copy, which may be on a node that has not joined since the cluster was \
                 restored: once all nodes have joined, see `onward app data list {app}`, and choose the latest copy \
                 with `onward app data use {app} COPY`"
            ),
        }
    }
}

/// Why the node that has the data is absent, if it has not simply failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Absence {
    /// It has not joined since the cluster was restored.
    NotRejoined,
    Removed,
}

/// The writes that an automatic failover has left behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    /// The node that failed.
    pub node: NodeId,
    pub backup: u64,
    pub lost_from: Millis,
    pub lost_until: Millis,
}

/// An app has continued with an empty directory, so its later backups lack the earlier data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emptied {
    /// The last backup from before.
    pub backup: Option<u64>,
    /// Whether a user started the app without its data.
    pub is_requested: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    Restore {
        is_dump: bool,
    },
    Failover {
        is_dump: bool,
        failover: Failover,
    },
    Move,
    /// A switch to a directory that already exists.
    Use,
}

impl Purpose {
    /// Whether the new directory has only a dump, which a replica must load.
    pub fn is_dump(self) -> bool {
        matches!(
            self,
            Purpose::Restore { is_dump: true } | Purpose::Failover { is_dump: true, .. }
        )
    }
}

/// The data from before a switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previous {
    pub data: Option<Data>,
    pub identity: Option<Identity>,
    pub was_usable: bool,
    pub last_backup: Option<u64>,
    pub origin: Option<u64>,
}

/// The steps by which other data replaces an app's data: `Unpack`, `Switch`, `Trial` and, if the app does not start, `Revert`.
/// An import, and a restore on an external server, have only `Load`. A restore from a copy begins with `SaveCopy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// The app stops, and a node unpacks a backup into a new directory.
    Unpack {
        purpose: Purpose,
    },
    /// Once the app has stopped, this directory becomes the current one. Without a directory, the app has no data.
    Switch {
        purpose: Purpose,
        to: Option<Uuid>,
    },
    /// The app starts on the new directory, and has not served yet.
    Trial {
        purpose: Purpose,
        previous: Previous,
        since: Revision,
    },
    /// Once the app has stopped, it returns to its previous data.
    Revert {
        previous: Previous,
        /// Whether nothing but the failed start has written to the new directory.
        is_disposable: bool,
        reason: StartFailure,
    },
    Load(Load),
    /// The app stops, and a node saves a directory as the backup to unpack.
    SaveCopy(super::DatabaseCopy),
}

/// Where the data from before the last restore is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Undo {
    Directory(Uuid),
    Backup(u64),
    /// The directory of another member of a replicated database. That of the service app lacked commits, or was lost.
    Member(Uuid),
    /// A directory of a database with all commits of its time. The retired members are from an earlier restore.
    AfterRetirement(Uuid),
}

/// The directories of one app. The row outlives the app, as they do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directories {
    /// The directory at the place that [`Data`] names; `None` until its node has reported an identity.
    pub current: Option<Identity>,
    /// Whether the node has yet to move the current directory into place.
    pub is_installing: bool,
    /// Whether a user has confirmed that the app empties its own directory.
    pub may_be_empty: bool,
    /// Set even if the app has written new data since, until a user restores a backup or acknowledges the loss.
    pub emptied: Option<Emptied>,
    pub last_generation: u64,
    /// Including the current directory.
    pub copies: Vec<Directory>,
    pub operation: Option<Operation>,
    pub undo: Option<Undo>,
    /// See [`Directories::describe_failure`].
    pub last_failure: Option<Failure>,
    pub last_import: Option<Imported>,
    /// The latest backup of the current generation.
    pub last_backup: Option<u64>,
    /// The backup from which the current generation was restored.
    pub origin: Option<u64>,
    /// The last backup of each earlier generation. Only a user deletes these.
    pub final_backups: BTreeSet<u64>,
    /// The backups of data that a user has turned away from. They are never the default.
    pub rejected_backups: BTreeSet<u64>,
    /// The last failover, until a user acknowledges it.
    pub failover: Option<Failover>,
    /// Whether the data is to move away as soon as its node is drained or an observer.
    pub is_leaving: bool,
    pub absence: Option<Absence>,
    /// Whether a backup was requested during the one in progress, which may lack the latest writes.
    pub is_backup_queued: bool,
    pub verifying: Option<Verifying>,
    /// The last result for each backup.
    pub verifications: BTreeMap<u64, Verification>,
    /// When the last verification of the current data ended, with any outcome.
    pub tested_at: Option<Millis>,
    /// A backup that did not restore, until it or a later one does. It may have been deleted.
    pub unrestorable: Option<u64>,
    /// New backups share no packs with this backup or earlier ones, which may be damaged.
    pub distrusted_through: u64,
    /// The archived WAL, oldest first.
    pub chains: Vec<super::Chain>,
    /// What the current or last restore replays.
    pub replay: Option<super::Replay>,
    /// When other data last replaced the app's data.
    pub replaced: Revision,
    /// The former directory of a database member, until it has a new one into which it clones the same data.
    pub rebuilding: Option<Identity>,
    /// The former directories of such a member. They are deleted once it has every commit again.
    pub obsolete: BTreeSet<Uuid>,
}

impl Observation {
    /// Whether both are the same apart from their usage, which changes all the time.
    pub fn matches(&self, other: &Observation) -> bool {
        (self.identity, &self.path, &self.kind, self.is_empty)
            == (other.identity, &other.path, &other.kind, other.is_empty)
    }
}

impl Directory {
    pub fn id(&self) -> Uuid {
        self.observed.identity.id
    }

    /// Whether it has data that an app could continue with.
    pub fn is_usable(&self) -> bool {
        !self.observed.is_empty
            && self.order != Some(Order::Delete)
            && !matches!(self.observed.kind, Kind::Temporary { .. })
    }

    /// For a directory that a restore on the node `home` has replaced. Its own node or its disk may have been lost.
    pub(crate) fn is_known_to_exist(&self, home: Option<NodeId>) -> bool {
        !self.observed.is_empty && (self.observed.kind == Kind::SetAside || Some(self.node) == home)
    }
}

impl Directories {
    pub fn copy(&self, id: Uuid) -> Option<&Directory> {
        self.copies.iter().find(|copy| copy.id() == id)
    }

    /// The copy to which an undo returns.
    pub fn undo_copy(&self) -> Option<&Directory> {
        match self.undo? {
            Undo::Directory(id) | Undo::AfterRetirement(id) => self.copy(id),
            Undo::Backup(_) | Undo::Member(_) => None,
        }
    }

    pub fn load(&self) -> Option<&Load> {
        match &self.operation {
            Some(Operation::Load(load)) => Some(load),
            _ => None,
        }
    }

    /// The directory that a node is saving for the restore in progress.
    pub fn saved_copy(&self) -> Option<&super::DatabaseCopy> {
        match &self.operation {
            Some(Operation::SaveCopy(copy)) => Some(copy),
            _ => None,
        }
    }

    pub fn is_current(&self, id: Uuid) -> bool {
        self.current.is_some_and(|current| current.id == id)
    }

    /// A failover keeps the failure of an earlier backup or restore, for which a client may still be waiting.
    pub(super) fn is_failing_over(&self) -> bool {
        matches!(
            self.operation,
            Some(
                Operation::Unpack { purpose } | Operation::Switch { purpose, .. } | Operation::Trial { purpose, .. }
            ) if matches!(purpose, Purpose::Failover { .. })
        )
    }

    pub(super) fn was_found_empty(&self) -> bool {
        self.emptied.is_some_and(|emptied| !emptied.is_requested)
    }

    pub fn next_generation(&self) -> u64 {
        self.last_generation.saturating_add(1)
    }

    pub fn problem(&self) -> Option<Problem> {
        let current = self.current?;
        let Some(Directory { observed, .. }) = self.copy(current.id) else {
            return Some(Problem::Missing);
        };
        if !self.is_installing && (observed.kind != Kind::InPlace || observed.identity != current) {
            return Some(Problem::Superseded);
        }
        (observed.is_empty && !self.may_be_empty).then_some(Problem::Empty)
    }

    /// The problem as users should see it. An emptied directory stays set aside after a failed restore, but nothing has replaced it.
    pub fn shown_problem(&self) -> Option<Problem> {
        let is_empty = self
            .current
            .and_then(|it| self.copy(it.id))
            .is_some_and(|it| it.observed.is_empty);
        self.problem().map(|it| {
            if it == Problem::Superseded && is_empty {
                Problem::Missing
            } else {
                it
            }
        })
    }

    /// Whether an app may have written to a directory that the state does not account for.
    pub fn is_unexpected(&self, copy: &Directory) -> bool {
        copy.observed.kind == Kind::InPlace
            && !copy.observed.is_empty
            && copy.order.is_none()
            && !self.is_current(copy.id())
    }

    /// The latest backup of the current generation. Backups from earlier feature levels belong to the first one.
    pub fn latest_own_backup<'a>(&self, backups: &'a Backups) -> Option<&'a Backup> {
        match self.last_backup {
            Some(number) => backups.get(number),
            None if self.final_backups.is_empty() => backups.kept.iter().rfind(|it| it.node != UPLOADED),
            None => None,
        }
    }

    pub(super) fn is_lost(&self, data: Option<&Data>) -> bool {
        data.is_none_or(|data| data.waiting_since.is_some())
            || self.absence.is_some()
            || self.problem().is_some()
    }

    /// The time to which a restore recovers by default. Only lost data is wanted back with its latest writes.
    pub fn default_time(&self, data: Option<&Data>) -> Option<Millis> {
        self.latest()
            .map(|(_, until)| until)
            .filter(|_| self.is_lost(data) && self.emptied.is_none_or(|it| it.backup == self.last_backup))
    }

    /// The backup that a restore chooses by default. The newest one may be of data that was replaced, and must not stand in
    /// for data that is lost.
    pub fn default_backup(&self, data: Option<&Data>, backups: &Backups) -> Option<u64> {
        let is_lost = self.is_lost(data);
        let before_emptied = self.emptied.and_then(|emptied| backups.get(emptied.backup?));
        let is_accepted = |backup: &&Backup| !self.rejected_backups.contains(&backup.number);
        before_emptied
            .or_else(|| self.failover_backup(backups).filter(|_| is_lost))
            .or_else(|| backups.kept.iter().rfind(is_accepted))
            .or(backups.kept.last())
            .map(|backup| backup.number)
    }

    /// The backup from which a failover starts: the latest, or the one from which the current data was restored.
    pub fn failover_backup<'a>(&self, backups: &'a Backups) -> Option<&'a Backup> {
        self.latest_own_backup(backups)
            .or_else(|| backups.get(self.origin?))
    }

    /// The data to which the operation in progress may return.
    pub fn previous(&self) -> Option<&Previous> {
        match &self.operation {
            Some(Operation::Trial { previous, .. } | Operation::Revert { previous, .. }) => Some(previous),
            _ => None,
        }
    }
}

pub(super) const DIRECTORIES: Table<Name, Directories> = Table::new(keys::APP_DIRECTORIES, "app directories");

pub fn directories(view: &dyn View, app: &Name) -> Result<Directories, Fault> {
    Ok(DIRECTORIES.get(view, app)?.unwrap_or_default())
}

/// Whether an app has backups, but cannot use its directory. Always `false` below [`DIRECTORIES_FEATURE_LEVEL`].
pub fn exists_only_in_backups(view: &dyn View, app: &Name) -> Result<bool, Fault> {
    let Some(data) = super::get(view, app)? else {
        return Ok(false);
    };
    let row = directories(view, app)?;
    let returns_to_nothing =
        super::is_reverting(view, app)? && row.previous().is_some_and(|it| !it.was_usable);
    Ok(system::gate(view)?.feature_level >= DIRECTORIES_FEATURE_LEVEL
        && !super::backups(view, app)?.kept.is_empty()
        && (row.is_lost(Some(&data)) || returns_to_nothing))
}

pub fn all_directories(view: &dyn View) -> Result<Vec<(Name, Directories)>, Fault> {
    DIRECTORIES.list(view, &Range::all(), usize::MAX)
}

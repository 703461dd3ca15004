//! Loads a dump into a running database, at most once: an import, or a restore on an external server.
//!
//! There is no directory to switch back to, so the present data is backed up first.

use super::draft::{Draft, Verdict};
use super::{
    Backup, BackupEvent, DirectoryEvent, Failure, LoadEnd, LoadOutcome, Operation, PATH_BYTES_MAX, Refusal,
    Undo,
};
use crate::core::{Millis, Revision};
use crate::deployments::addons;
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    pub source: LoadSource,
    /// The revision of the request, which identifies it.
    pub since: Revision,
    pub step: LoadStep,
    /// The backup of the data from before.
    pub saved: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadSource {
    Backup(u64),
    /// A file that a client has uploaded to the replica.
    File(String),
    /// The backup that this load saves, which is then restored with [another version](super::Versions).
    Upgrade,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoadStep {
    Saving,
    Ready { at: Millis },
    Started,
}

/// How an import has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    pub since: Revision,
    pub at: Millis,
    pub end: LoadEnd,
}

impl Load {
    /// The backup that is being restored.
    pub fn backup(&self) -> Option<u64> {
        match self.source {
            LoadSource::Backup(number) => Some(number),
            LoadSource::File(_) | LoadSource::Upgrade => None,
        }
    }
}

impl Draft<'_> {
    pub(super) fn begin_load(&mut self, backup: Option<u64>) -> Verdict {
        self.make_way()?;
        let is_dump = |number: &u64| self.backups.get(*number).is_some_and(|it| it.is_dump);
        let backup = backup.or_else(|| self.default_backup().filter(is_dump));
        let mut dumps = self.backups.kept.iter().filter(|it| it.is_dump);
        let Some(found) = dumps.rfind(|it| backup.is_none_or(|number| it.number == number)) else {
            return self.refuse(|app| Refusal::BackupNotFound { app });
        };
        self.request_load(LoadSource::Backup(found.number), true)
    }

    pub(super) fn begin_import(&mut self, path: &str, saves: bool) -> Verdict {
        self.make_way()?;
        if addons::served_by(self.view, &self.app)?.is_none() {
            return self.refuse(|app| Refusal::NotRunning { app });
        }
        // A backup that is already in progress must not see half of the import.
        let saves = saves || self.backups.asked.is_some();
        self.request_load(LoadSource::File(bounded(path, PATH_BYTES_MAX)), saves)
    }

    pub(super) fn request_load(&mut self, source: LoadSource, saves: bool) -> Verdict {
        // The request must not wait, or it would overwrite the database at some later time.
        if self.data.is_none() || !self.runs_hooks()? {
            return self.refuse(|app| Refusal::NotRunning { app });
        }
        let step = if saves {
            self.record_backups(BackupEvent::Asked);
            LoadStep::Saving
        } else {
            LoadStep::Ready { at: self.ctx.now }
        };
        self.advance(Operation::Load(Load {
            source,
            since: self.ctx.revision,
            step,
            saved: None,
        }));
        Ok(())
    }

    pub(super) fn saved_before_load(&mut self, backup: Backup, load: Load) -> Verdict {
        if !backup.is_dump {
            self.abandon(Failure::NotSaved);
            return Ok(());
        }
        if load.source == LoadSource::Upgrade {
            return self.saved_for_upgrade(backup, &load);
        }
        let number = backup.number;
        self.record_backups(BackupEvent::Made {
            backup,
            keep: u32::MAX,
        });
        // An import may yet be rejected, which deletes this backup.
        if load.backup().is_some() {
            self.record(DirectoryEvent::BackedUp { backup: number });
        }
        self.advance(Operation::Load(Load {
            saved: Some(number),
            step: LoadStep::Ready { at: self.ctx.now },
            ..load
        }));
        Ok(())
    }

    fn load_since(&self, since: Revision) -> Option<Load> {
        let load = self.row.load()?;
        (load.since == since && load.step != LoadStep::Saving).then(|| load.clone())
    }

    pub(super) fn start_load(&mut self, since: Revision) -> Verdict {
        let Some(load) = self.load_since(since).filter(|it| it.step != LoadStep::Started) else {
            return self.refuse(|app| Refusal::Busy { app });
        };
        if load.backup().is_some() {
            self.record(DirectoryEvent::GenerationEnded);
        }
        let step = LoadStep::Started;
        self.advance(Operation::Load(Load { step, ..load }));
        Ok(())
    }

    pub(super) fn finish_load(&mut self, since: Revision, outcome: LoadOutcome, details: &str) {
        let Some(load) = self.load_since(since) else {
            return;
        };
        let end = LoadEnd {
            outcome,
            is_import: load.backup().is_none(),
            saved: load.saved,
            output: bounded(details, REASON_BYTES_MAX),
        };
        let Some((backup, saved)) = load.backup().zip(load.saved) else {
            return self.finish_import(since, end);
        };
        if outcome != LoadOutcome::Loaded {
            return self.abandon(Failure::Load(end));
        }
        self.record(DirectoryEvent::RestoredFrom { backup });
        // Otherwise the same restore, run again, would bring back what it has replaced.
        self.record(DirectoryEvent::BackupRejected { backup: saved });
        self.record(DirectoryEvent::Committed {
            undo: Some(Undo::Backup(saved)),
            failover: None,
        });
    }

    /// Ends a load whose hook has not started in time.
    pub(super) fn expire_load(&mut self, since: Revision) {
        if self
            .load_since(since)
            .is_some_and(|it| it.step != LoadStep::Started)
        {
            self.finish_load(since, LoadOutcome::Expired, "");
        }
    }

    fn finish_import(&mut self, since: Revision, end: LoadEnd) {
        if !end.outcome.is_unchanged() {
            self.record(DirectoryEvent::Overwritten { backup: end.saved });
            if end.outcome != LoadOutcome::Loaded {
                self.record_failure(Failure::Load(end.clone()));
            }
        } else if let Some(backup) = end.saved {
            // A rejected dump leaves the backups and the target of an undo as they were.
            self.record(DirectoryEvent::BackupDeleted { backup });
        }
        let at = self.ctx.now;
        self.record(DirectoryEvent::ImportEnded(Imported { since, at, end }));
    }
}

//! Records whether the backups of an add-on restore. Its hook tries each in a scratch server.

use super::draft::{Draft, Verdict};
use super::{Backups, Directories, DirectoryEvent, Refusal};
use crate::core::{Millis, Revision};
use crate::deployments::addons;
use crate::deployments::instances::{REASON_BYTES_MAX, bounded};
use serde::{Deserialize, Serialize};

/// The minimum time between two automatic verifications, each of which costs as much as a restore.
const INTERVAL_MS: u64 = 3_600_000;
/// When the same backup is tried again. The programs that restore it may have changed.
const REPEAT_MS: u64 = 7 * 24 * 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verifying {
    pub backup: u64,
    /// The revision of the request.
    pub since: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerifyOutcome {
    Verified,
    /// The backup does not restore. No other outcome withdraws it.
    Failed,
    /// The hook cannot test this backup here.
    Skipped,
    /// The test was cut short, so an earlier result still stands.
    Interrupted,
    /// The hook that the add-on runs has no `verify`.
    Unsupported,
    /// The backup restores, but its indexes or tables are corrupt, as those of the live database may be.
    Corrupt,
    /// The backup restores, but not all of its WAL replays.
    ReplayStopped,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verification {
    pub outcome: VerifyOutcome,
    /// The hook's summary of the data, or its error.
    pub details: String,
    pub at: Millis,
}

impl Directories {
    /// The newest backup that is known to restore, unless a user has discarded its data.
    pub fn last_verified(&self) -> Option<(u64, &Verification)> {
        let mut all = self.verifications.iter().map(|(number, it)| (*number, it));
        all.rfind(|(number, it)| {
            it.outcome == VerifyOutcome::Verified && !self.rejected_backups.contains(number)
        })
    }

    pub(super) fn has_failed(&self, backup: u64) -> bool {
        self.verifications
            .get(&backup)
            .is_some_and(|it| it.outcome == VerifyOutcome::Failed)
    }

    /// The backup to verify next, and when.
    pub fn next_verification(&self, backups: &Backups) -> Option<(u64, Millis)> {
        let backup = self.latest_own_backup(backups).filter(|it| it.is_dump)?.number;
        let earliest = self.tested_at.map_or(Millis(0), |at| at.plus(INTERVAL_MS));
        let due = match self.verifications.get(&backup) {
            Some(last) if last.outcome != VerifyOutcome::Failed => earliest.max(last.at.plus(REPEAT_MS)),
            _ => earliest,
        };
        Some((backup, due))
    }

    pub(super) fn end_verification(&mut self, backup: u64, result: &Verification) {
        self.verifying = None;
        self.tested_at = Some(result.at);
        match result.outcome {
            VerifyOutcome::Interrupted => return,
            VerifyOutcome::Skipped | VerifyOutcome::Unsupported
                if self.verifications.get(&backup).is_some_and(|it| {
                    !matches!(it.outcome, VerifyOutcome::Skipped | VerifyOutcome::Unsupported)
                }) =>
            {
                return;
            }
            VerifyOutcome::Skipped | VerifyOutcome::Unsupported | VerifyOutcome::ReplayStopped => {}
            VerifyOutcome::Failed | VerifyOutcome::Corrupt
                if self.last_verified().is_some_and(|(newer, _)| newer > backup) => {}
            VerifyOutcome::Failed | VerifyOutcome::Corrupt => {
                self.unrestorable = self.unrestorable.max(Some(backup));
            }
            VerifyOutcome::Verified => {
                self.unrestorable = self.unrestorable.filter(|failed| *failed > backup);
            }
        }
        self.verifications.insert(backup, result.clone());
    }
}

impl Draft<'_> {
    pub(super) fn begin_verification(&mut self, backup: u64) -> Verdict {
        let Some(found) = self.backups.get(backup) else {
            return self.refuse(|app| Refusal::BackupNotFound { app });
        };
        if !found.is_dump || addons::served_by(self.view, &self.app)?.is_none() || !self.runs_hooks()? {
            return self.refuse(|app| Refusal::NotVerifiable { app });
        }
        if self.is_busy() {
            return self.refuse(|app| Refusal::Busy { app });
        }
        if self.row.verifying.is_none_or(|it| it.backup != backup) {
            let since = self.ctx.revision;
            self.record(DirectoryEvent::VerificationBegan(Verifying { backup, since }));
        }
        Ok(())
    }

    pub(super) fn finish_verification(&mut self, since: Revision, outcome: VerifyOutcome, details: &str) {
        if let Some(Verifying { backup, .. }) = self.row.verifying.filter(|it| it.since == since) {
            let result = Verification {
                outcome,
                details: bounded(details, REASON_BYTES_MAX),
                at: self.ctx.now,
            };
            self.record(DirectoryEvent::VerificationEnded { backup, result });
        }
    }
}

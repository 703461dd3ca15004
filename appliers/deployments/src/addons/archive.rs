//! The servers' work on WAL archives: budgets, expiry, flushes, and the check of batches that came without positions.

use super::operations::{Operations, propose};
use crate::archives::release_backups;
use onward_node::CallError;
use onward_node::applier::Pass;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{self, ArchiveCommand, GapCause, SAFEGUARDS_FEATURE_LEVEL};
use onward_statemachine::{Fault, Millis, Revision, View, system};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The default budget is this fraction of the smallest server disk.
const DISK_DIVISOR: u64 = 10;
/// It is at most this fraction of `files.quota_mib`.
const QUOTA_DIVISOR: u64 = 4;
/// The default if neither is known.
const BUDGET_BYTES: u64 = 16 << 30;
/// How many batches that were checked before are read again, to compare the new ones with.
const OVERLAP: usize = 16;
const FLUSH_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const BACKOFF: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum ArchiveTask {
    SetDefaultBudget,
    Check,
    Expire,
    /// For the request at this revision.
    Flush(Revision),
}

/// The tasks of one app, each with the time from which it is due.
pub(super) fn tasks(
    view: &dyn View,
    app: &Name,
    row: &data::Directories,
) -> Result<Vec<(Millis, ArchiveTask)>, Fault> {
    if row.chains.is_empty() || system::gate(view)?.feature_level < SAFEGUARDS_FEATURE_LEVEL {
        return Ok(Vec::new());
    }
    let archive = data::archive(view, app)?;
    let immediate = [
        archive.budget.is_none().then_some(ArchiveTask::SetDefaultBudget),
        archive.needs_check().then_some(ArchiveTask::Check),
        data::pending_flush(view, app)?.map(ArchiveTask::Flush),
    ];
    let expiry = data::expires_at(view, app)?.map(|at| (at, ArchiveTask::Expire));
    Ok(immediate
        .into_iter()
        .flatten()
        .map(|task| (Millis(0), task))
        .chain(expiry)
        .collect())
}

impl Operations {
    pub(super) async fn maintain_archive(
        &self,
        pass: &Pass,
        app: &Name,
        task: ArchiveTask,
    ) -> Result<(), CallError> {
        let done = match task {
            ArchiveTask::SetDefaultBudget => {
                let bytes = self.default_budget(pass);
                propose(pass, ArchiveCommand::SetDefaultBudget { bytes }.on(app)).await
            }
            ArchiveTask::Check => self.check_archive(pass, app).await,
            ArchiveTask::Expire => {
                // The command ends this task, whereas its files must still be released.
                let (pass, app) = (pass.clone(), app.clone());
                let expiry = tokio::spawn(async move {
                    propose(&pass, ArchiveCommand::Expire.on(&app)).await?;
                    release_backups(&pass, &app).await.map_err(CallError::transient)
                });
                expiry.await.map_err(CallError::transient)?
            }
            ArchiveTask::Flush(since) => self.flush(pass, app, since).await,
        };
        if let Err(error) = done {
            pass.failed(format_args!(
                "cannot maintain the WAL archive of app `{app}`: {error}"
            ));
            sleep(BACKOFF).await;
        }
        Ok(())
    }

    fn default_budget(&self, pass: &Pass) -> u64 {
        let disks = pass.status.servers().filter_map(|it| it.disk);
        let shares = disks.map(|it| it.total_bytes / DISK_DIVISOR);
        let of_quota = self.files.quota().map(|it| it / QUOTA_DIVISOR);
        shares.chain(of_quota).min().unwrap_or(BUDGET_BYTES)
    }

    /// Cuts a chain at its first gap, or records that none has one.
    async fn check_archive(&self, pass: &Pass, app: &Name) -> Result<(), CallError> {
        let (archive, row) = pass.read(|view| Ok((data::archive(view, app)?, data::directories(view, app)?)));
        for chain in row.chains.iter().filter(|it| it.last > archive.checked) {
            let Some(base) = chain.bases.first() else { continue };
            let all = pass.read(|view| data::batches(view, app, base.requested.max(chain.first), chain.last));
            let checked = all.partition_point(|(at, _)| *at <= archive.checked);
            let mut batches = Vec::new();
            for (at, batch) in &all[checked.saturating_sub(OVERLAP)..] {
                let segments = self.host.segments(batch.digest).await;
                batches.push((*at, segments.map_err(CallError::transient)?));
            }
            if let Some(at) = data::first_break(&batches) {
                let cause = GapCause::Missing;
                return propose(pass, ArchiveCommand::Cut { at, cause }.on(app)).await;
            }
        }
        let through = archive.unproven;
        propose(pass, ArchiveCommand::FinishCheck { through }.on(app)).await
    }

    async fn flush(&self, pass: &Pass, app: &Name, since: Revision) -> Result<(), CallError> {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        let ran =
            tokio::time::timeout_at(deadline, self.run_hook(pass, app, &["./hook", "flush"], None)).await;
        let exit = ran.map_err(CallError::transient)?.map_err(CallError::transient)?;
        let Ok(flushed_at) = String::from_utf8_lossy(&exit.output).trim().parse().map(Millis) else {
            return Err(CallError::transient(format!(
                "the hook's `flush` failed: {}",
                exit.describe()
            )));
        };
        let is_archived =
            |row: data::Directories| row.growing_chain().is_none_or(|it| it.until >= flushed_at);
        while !is_archived(pass.read(|view| data::directories(view, app))) {
            if Instant::now() > deadline {
                return Err(CallError::transient("its latest writes have not arrived"));
            }
            sleep(POLL_INTERVAL).await;
        }
        propose(pass, ArchiveCommand::FinishFlush { since }.on(app)).await
    }
}

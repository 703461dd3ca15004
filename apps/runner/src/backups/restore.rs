//! Unpacks a backup into a new data directory, and has a replica load its dump.

use super::{Backups, Restoration, task_files};
use crate::failure::Failure;
use crate::{AssignedApp, DataTask, Receipt, Report};
use onward_node::CallError;
use onward_runner_drivers::InstanceId;
use onward_runner_host::data::Content;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::data::Backup;
use onward_statemachine::mutant::{self, Mutant};

impl Backups {
    /// Unpacks the backup that was requested at this revision, and reports that.
    pub async fn restore(&self, app: &Name, since: Revision) -> Result<(), CallError> {
        // A stale task would overwrite what the app has written since.
        let assignment = self.link.confirmed_assignment().await?;
        let Some(assigned) = assignment.apps.get(app) else {
            return Ok(());
        };
        let backup = match &assigned.data_task {
            Some(DataTask::Restore { requested, backup }) if *requested == since => backup,
            _ => return Ok(()),
        };
        // The stopped server's last writes stay recoverable. A restore must also work if they cannot be archived.
        if self.archives_wal(&assignment, app)
            && let Err(error) = self.archive_wal(app).await
        {
            tracing::warn!(%app, %error, "cannot archive the write-ahead log before a restore");
        }
        let why = match self.unpack(app, assigned, backup, since).await {
            Ok(report) => match self.link.report(report).await? {
                Receipt::Refused(why) => why,
                _ => return Ok(()),
            },
            Err(why) => why,
        };
        let report = Report::DataTaskFailed {
            app: app.clone(),
            requested: since,
            reason: format!(
                "cannot restore backup {} on node {}: {why}",
                backup.number, self.data.node
            ),
        };
        self.link.report(report).await.map(drop)
    }

    /// The switch to the new directory is a separate step, except below feature level 12.
    async fn unpack(
        &self,
        app: &Name,
        assigned: &AssignedApp,
        backup: &Backup,
        since: Revision,
    ) -> Result<Report, String> {
        self.data.check_is_local()?;
        let restoration = Restoration {
            app: app.clone(),
            since,
            backup: backup.clone(),
            files: task_files(&self.data, app).await?,
            is_contained: assigned.is_contained,
        };
        if !self.data.has_identities(&self.link.assignment()) {
            self.copier.replace(&restoration).await?;
            return Ok(Report::BackupRestored {
                app: app.clone(),
                requested: since,
                store: self.data.disk.id().map_err(|error| error.to_string())?,
                path: self.data.disk.of(app).to_string_lossy().into_owned(),
            });
        }
        let path = self.copier.unpack(&restoration).await?;
        let id = self
            .data
            .report_unpacked(app, &path)
            .await
            .map_err(|error| error.to_string())?;
        Ok(Report::BackupUnpacked {
            app: app.clone(),
            requested: since,
            id: id.ok_or("the unpacked backup has disappeared")?,
        })
    }

    /// Makes a replica load the dump that a restore has left in its directory, before it gets any traffic.
    pub async fn restore_dump(&self, id: &InstanceId, declared: &Spec) -> Result<(), Failure> {
        let disk = &self.data.disk;
        let record = |content| {
            disk.set_content(&id.app, content).map_err(|error| {
                Failure::transient(format!("cannot record the progress of the restore: {error}"))
            })
        };
        match disk.content(&id.app) {
            Content::Data => return Ok(()),
            Content::Dump => {}
            // A second load could duplicate rows, or succeed on half of them.
            Content::PartlyLoaded => {
                return Err(Failure::permanent(
                    "`backup.restore` was interrupted or has failed, and is not run twice; restore the backup again",
                ));
            }
        }
        if !declared.backup.uses_dumps() {
            return Err(Failure::permanent(
                "the backup is a dump, and the app has no `backup.restore` to load it",
            ));
        }
        if let Some(command) = &declared.backup.restore
            && !mutant::on(Mutant::DumpNotLoaded)
        {
            record(Content::PartlyLoaded)?;
            let ran = self.copier.load(id, command).await;
            let notes = ran.map_err(|failed| {
                Failure::transient(format!("`backup.restore` failed: {}", failed.reason))
            })?;
            if let Some(notes) =
                notes.filter(|_| self.has_positions() && self.link.assignment().serves_addon(&id.app))
            {
                // The restore has succeeded even if its notes are lost.
                let app = id.app.clone();
                let _ = self.link.report(Report::Replayed { app, notes }).await;
            }
        }
        record(Content::Data)
    }
}

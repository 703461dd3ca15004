//! Unpacks a backup into a new data directory, and has a replica load its dump.

use super::{Backups, blocking};
use crate::failure::Failure;
use crate::scratch::TempDirectory;
use crate::{AssignedApp, DataTask, Receipt, Report};
use onward_formats::chunked;
use onward_node::CallError;
use onward_runner_drivers::InstanceId;
use onward_runner_host::data::Content;
use onward_runner_host::{snapshot, wal};
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::{Name, Spec};
use onward_statemachine::deployments::data::{self, TaskFiles};
use onward_statemachine::files::Digest;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

fn unpack_files(
    backup: &data::Backup,
    files: &TaskFiles,
    to: &Path,
    fetch: impl Fn(Digest) -> io::Result<PathBuf>,
) -> io::Result<()> {
    let open = || File::open(fetch(backup.digest)?);
    let is_uploaded = backup.node == data::UPLOADED;
    match files {
        TaskFiles::None => snapshot::unpack(open, to, is_uploaded),
        TaskFiles::Incremental { packs, .. } => {
            let open_pack = |number: u32| {
                File::open(fetch(
                    packs.get(number as usize).ok_or(io::ErrorKind::InvalidData)?.0,
                )?)
            };
            snapshot::unpack(
                || Ok(chunked::Archive::new(chunked::entries(open()?)?, open_pack)),
                to,
                is_uploaded,
            )
        }
        TaskFiles::Wal { batches, target } => {
            snapshot::unpack(open, to, is_uploaded)?;
            let replay = wal::begin_replay(to, *target)?;
            for batch in batches {
                wal::unpack_batch(&fetch(*batch)?, &replay)?;
            }
            wal::finish_replay(&replay)
        }
        TaskFiles::ExpiredWal => Err(io::Error::other("the archived log has expired meanwhile")),
    }
}

impl Backups {
    /// Unpacks the backup that was requested at this revision, and reports that.
    pub(crate) async fn restore(&self, app: &Name, since: Revision) -> Result<(), CallError> {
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
        // This task is dropped if the restore is canceled.
        let scratch = Arc::new(TempDirectory(self.data.store.unpacking_path(app)));
        let unpacked = if self.data.has_identities(&assignment) {
            self.prepare(app, assigned, backup, since, &scratch).await
        } else {
            self.replace(app, assigned, backup, since, &scratch).await
        };
        let why = match unpacked {
            Ok(report) => match self.link.report(report).await? {
                Receipt::Refused(why) => why,
                _ => return Ok(()),
            },
            Err(why) => {
                // After a full disk, the app needs the space before it starts again.
                let _ = tokio::fs::remove_dir_all(&scratch.0).await;
                why
            }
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

    /// Unpacks a backup beside the app's directory. The switch to it is a separate step.
    async fn prepare(
        &self,
        app: &Name,
        assigned: &AssignedApp,
        backup: &data::Backup,
        since: Revision,
        scratch: &Arc<TempDirectory>,
    ) -> Result<Report, String> {
        let complete = self.data.store.unpacked_path(app, since);
        if !complete.exists() {
            self.unpack(app, assigned, backup, scratch).await?;
            let content = if backup.is_dump {
                Content::Dump
            } else {
                Content::Data
            };
            let finished = self.data.store.finish_unpacking(&scratch.0, &complete, content);
            finished.map_err(|error| error.to_string())?;
        }
        let reported = self.data.report_unpacked(app, &complete).await;
        let id = reported.map_err(|error| error.to_string())?;
        Ok(Report::BackupUnpacked {
            app: app.clone(),
            requested: since,
            id: id.ok_or("the unpacked backup has disappeared")?,
        })
    }

    /// Below feature level 12, the backup replaces the app's directory immediately.
    async fn replace(
        &self,
        app: &Name,
        assigned: &AssignedApp,
        backup: &data::Backup,
        since: Revision,
        scratch: &Arc<TempDirectory>,
    ) -> Result<Report, String> {
        self.data.check_is_local()?;
        let store = &self.data.store;
        if !store.is_restored(app, since) {
            self.unpack(app, assigned, backup, scratch).await?;
            let replaced = store.replace(app, &scratch.0, since, backup.is_dump);
            replaced.map_err(|error| error.to_string())?;
        }
        Ok(Report::BackupRestored {
            app: app.clone(),
            requested: since,
            store: store.id().map_err(|error| error.to_string())?,
            path: store.of(app).to_string_lossy().into_owned(),
        })
    }

    async fn unpack(
        &self,
        app: &Name,
        assigned: &AssignedApp,
        backup: &data::Backup,
        directory: &Arc<TempDirectory>,
    ) -> Result<(), String> {
        let files = self.task_files(app).await?;
        let store = Arc::clone(&self.files);
        let runtime = tokio::runtime::Handle::current();
        let fetch = move |digest| runtime.block_on(store.path(digest)).map_err(io::Error::other);
        // The thread outlives a canceled task, and the directory must be removed after it.
        let target = Arc::clone(directory);
        let backup = backup.clone();
        blocking(move || unpack_files(&backup, &files, &target.0, fetch)).await?;
        // The app user's UID may differ on this node, whereas an image's UIDs do not.
        if !assigned.is_contained {
            let user = self
                .environment
                .user(app)
                .await
                .map_err(|failure| failure.reason)?;
            user.hand_over(&directory.0)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Makes a replica load the dump that a restore has left in its directory, before it gets any traffic.
    pub(crate) async fn restore_dump(&self, id: &InstanceId, declared: &Spec) -> Result<(), Failure> {
        let store = &self.data.store;
        let record = |content| {
            store.set_content(&id.app, content).map_err(|error| {
                Failure::transient(format!("cannot record the progress of the restore: {error}"))
            })
        };
        match store.content(&id.app) {
            Content::Data => return Ok(()),
            Content::Dump => {}
            // A second load could duplicate rows, or succeed on half of them.
            Content::PartlyLoaded => {
                return Err(Failure::permanent(
                    "`backup.restore` was interrupted or has failed, and is not run twice; restore the backup again",
                ));
            }
        }
        if let Some(command) = &declared.backup.restore {
            record(Content::PartlyLoaded)?;
            let ran = self.run_beside(id, command, "+e").await;
            ran.map_err(|failed| Failure::transient(format!("`backup.restore` failed: {}", failed.reason)))?;
        }
        record(Content::Data)
    }
}

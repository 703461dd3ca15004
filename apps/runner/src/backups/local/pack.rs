//! Copies a data directory into the files of a backup, within the app's quota.

use super::{DUMP, LocalCopier, blocking};
use crate::Report;
use crate::backups::{Writers, report, task_files};
use crate::scratch::TempFile;

use onward_runner_host::incremental::{ChunkIndex, Writer};
use onward_runner_host::snapshot::{self, Pause};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::TaskFiles;
use onward_statemachine::files::Digest;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(super) struct Packed {
    /// The archive, or the index of an incremental backup.
    pub(super) file: TempFile,
    /// The packs, which are already stored, and the size of the archive.
    pub(super) incremental: Option<(Vec<Digest>, u64)>,
}

impl LocalCopier {
    /// A dump is a new file each time, and usually compressed, so it is stored whole.
    pub(super) async fn pack_files(
        &self,
        app: &Name,
        is_dump: bool,
        paused: Writers,
    ) -> Result<Packed, String> {
        let directory = self.store.of(app);
        let runtime = tokio::runtime::Handle::current();
        // A capture only pays if requests wait meanwhile.
        let scratch = directory
            .parent()
            .filter(|_| !paused.replicas.is_empty())
            .map(Path::to_owned);
        let freeze = {
            let (app, frozen, drivers, runtime) = (
                app.clone(),
                self.frozen.clone(),
                Arc::clone(&self.drivers),
                runtime.clone(),
            );
            move || runtime.block_on(frozen.freeze(&app, &drivers, &paused))
        };
        let file = self.scratch.file();
        let quota = self
            .link
            .backup_quota(app.clone(), self.settings.get().limits.backup_bytes);
        let quota = quota.await.map_err(|error| error.to_string())?;
        if is_dump || !self.data.has_identities(&self.link.assignment()) {
            return blocking(move || {
                snapshot::pack(
                    &directory,
                    is_dump.then_some(DUMP),
                    &file.0,
                    &|bytes| quota.check(bytes),
                    &Pause {
                        freeze,
                        scratch: scratch.as_deref(),
                    },
                )?;
                Ok(Packed {
                    file,
                    incremental: None,
                })
            })
            .await;
        }
        let known = self.previous_chunks(app).await?;
        let pack = self.scratch.file();
        let (app, link, files) = (app.clone(), Arc::clone(&self.link), Arc::clone(&self.files));
        // The thread outlives a canceled task, and must then store no further packs.
        let task = Arc::new(());
        let is_wanted = Arc::downgrade(&task);
        blocking(move || {
            let mut added = 0;
            let mut store = || {
                is_wanted.upgrade().ok_or_else(|| io::Error::other("canceled"))?;
                added += std::fs::metadata(&pack.0)?.len();
                quota.check(added).map_err(io::Error::other)?;
                let (digest, size) = runtime.block_on(files.add(&pack.0)).map_err(io::Error::other)?;
                let stored = Report::PackStored {
                    app: app.clone(),
                    digest,
                    size,
                };
                runtime
                    .block_on(report(&*link, stored))
                    .map_err(io::Error::other)?;
                Ok(digest)
            };
            let mut writer = Writer::new(known, &directory, &file.0, &pack.0, &mut store)?;
            let scratch = scratch.as_deref();
            snapshot::copy(&directory, None, &mut writer, &Pause { freeze, scratch })?;
            let (packs, size) = writer.finish()?;
            quota.check_alone(size).map_err(io::Error::other)?;
            Ok(Packed {
                file,
                incremental: Some((packs, size)),
            })
        })
        .await
    }

    /// If the previous backup is unreadable, the new one is a full backup.
    async fn previous_chunks(&self, app: &Name) -> Result<ChunkIndex, String> {
        let TaskFiles::Incremental { index, packs } = task_files(&self.data, app).await? else {
            return Ok(ChunkIndex::default());
        };
        let known = match self.files.path(index).await {
            Ok(index) => blocking(move || ChunkIndex::read(&index, &packs)).await,
            Err(error) => Err(error.to_string()),
        };
        Ok(known.unwrap_or_else(|error| {
            tracing::warn!(%app, %error, "cannot read the previous backup; taking a full backup");
            ChunkIndex::default()
        }))
    }
}

//! Copies a data directory into the files of a backup, within the app's quota.

use super::frozen::Thaw;
use super::{DUMP, LocalCopier, blocking};
use crate::backups::{Writers, report, task_files};
use crate::scratch::TempFile;
use crate::{BackupQuota, Link, Report};

use onward_node::Files;
use onward_runner_host::incremental::{ChunkIndex, PackStore, Writer};
use onward_runner_host::snapshot::{self, Pause};
use onward_runner_host::wal;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{DatabaseCopy, TaskFiles};
use onward_statemachine::files::Digest;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub(super) struct Packed {
    /// The archive, or the index of an incremental backup.
    pub(super) file: TempFile,
    /// The packs, which are already stored, and the size of the archive.
    pub(super) incremental: Option<(Vec<Digest>, u64)>,
}

/// Stores one pack while the next is written.
struct Uploads {
    app: Name,
    link: Arc<dyn Link>,
    files: Arc<dyn Files>,
    runtime: Handle,
    /// The thread outlives a canceled task, and must then store no further packs.
    task: Weak<()>,
    quota: BackupQuota,
    file: TempFile,
    in_flight: Option<JoinHandle<io::Result<Digest>>>,
    stored: Vec<Digest>,
    bytes: u64,
}

impl Uploads {
    fn wait(&mut self) -> io::Result<()> {
        if let Some(upload) = self.in_flight.take() {
            self.stored.push(self.runtime.block_on(upload)??);
        }
        Ok(())
    }
}

impl PackStore for Uploads {
    fn add(&mut self, pack: &Path) -> io::Result<()> {
        self.wait()?;
        self.task.upgrade().ok_or_else(|| io::Error::other("canceled"))?;
        self.bytes += std::fs::metadata(pack)?.len();
        self.quota.check(self.bytes).map_err(io::Error::other)?;
        std::fs::rename(pack, &self.file.0)?;
        let (app, path) = (self.app.clone(), self.file.0.clone());
        let (link, files) = (Arc::clone(&self.link), Arc::clone(&self.files));
        self.in_flight = Some(self.runtime.spawn(async move {
            let (digest, size) = files.add(&path).await.map_err(io::Error::other)?;
            let stored = Report::PackStored { app, digest, size };
            report(&*link, stored).await.map_err(io::Error::other)?;
            Ok(digest)
        }));
        Ok(())
    }

    fn finish(&mut self) -> io::Result<Vec<Digest>> {
        self.wait()?;
        Ok(std::mem::take(&mut self.stored))
    }
}

impl Drop for Uploads {
    fn drop(&mut self) {
        if let Some(upload) = &self.in_flight {
            upload.abort();
        }
    }
}

impl LocalCopier {
    /// Returns a function for a blocking thread, which pauses the writers.
    fn freezer(&self, app: &Name, paused: Writers) -> impl Fn() -> io::Result<Thaw> + use<> {
        let (app, frozen) = (app.clone(), self.frozen.clone());
        let (drivers, runtime) = (Arc::clone(&self.drivers), Handle::current());
        move || runtime.block_on(frozen.freeze(&app, &drivers, &paused))
    }

    async fn quota(&self, app: &Name) -> Result<BackupQuota, String> {
        let limit = self.settings.get().limits.backup_bytes;
        let quota = self.link.backup_quota(app.clone(), limit).await;
        quota.map_err(|error| error.to_string())
    }

    pub(super) async fn pack_database(
        &self,
        app: &Name,
        copy: &DatabaseCopy,
        paused: Writers,
    ) -> Result<TempFile, String> {
        let freeze = self.freezer(&copy.holder, paused);
        let quota = self.quota(app).await?;
        let (store, copy) = (self.store.clone(), copy.clone());
        let (server, file) = (self.scratch.file(), self.scratch.file());
        blocking(move || {
            let find = || {
                let mut all = store.directories(&copy.holder)?.into_iter();
                let found = all.find(|it| it.identity().is_some_and(|it| it.id == copy.id));
                found.ok_or_else(|| io::Error::other("the copy no longer exists"))
            };
            wal::pack_server(&find()?.path, &server.0, &|bytes| quota.check(bytes), freeze)?;
            // A deletion in the meantime would have left out some files.
            wal::wrap_server(&find()?.path, &copy.database, &server.0, &file.0)?;
            Ok(file)
        })
        .await
    }

    /// A dump is a new file each time, and usually compressed, so it is stored whole.
    pub(super) async fn pack_files(
        &self,
        app: &Name,
        is_dump: bool,
        paused: Writers,
    ) -> Result<Packed, String> {
        let directory = self.store.of(app);
        let runtime = Handle::current();
        // A capture only pays if requests wait meanwhile.
        let scratch = directory
            .parent()
            .filter(|_| !paused.replicas.is_empty())
            .map(Path::to_owned);
        let freeze = self.freezer(app, paused);
        let file = self.scratch.file();
        let quota = self.quota(app).await?;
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
        let task = Arc::new(());
        let mut store = Uploads {
            app: app.clone(),
            link: Arc::clone(&self.link),
            files: Arc::clone(&self.files),
            runtime,
            task: Arc::downgrade(&task),
            quota,
            file: self.scratch.file(),
            in_flight: None,
            stored: Vec::new(),
            bytes: 0,
        };
        blocking(move || {
            let mut writer = Writer::new(known, &directory, &file.0, &pack.0, &mut store)?;
            let scratch = scratch.as_deref();
            snapshot::copy(&directory, None, &mut writer, &Pause { freeze, scratch })?;
            let (packs, size) = writer.finish()?;
            store.quota.check_alone(size).map_err(io::Error::other)?;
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

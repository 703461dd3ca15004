//! The I/O that add-ons need from the server that runs their tasks.

use onward_node::{BoxFuture, CallError, Files};
use onward_runner_host::data::Store;
use onward_runner_host::{snapshot, wal};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::Segment;
use onward_statemachine::files::Digest;
use std::fs::File;
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::AsyncRead;
use uuid::Uuid;

/// The standard input of a hook.
pub type HookInput = Box<dyn AsyncRead + Send + Unpin>;

pub trait AddonHost: Send + Sync + 'static {
    /// The dump in a backup. It is complete, so that a hook never loads a part of it.
    fn dump(&self, backup: Digest) -> BoxFuture<'_, io::Result<HookInput>>;

    /// Batches of WAL, one after another, and their size.
    fn wal(&self, batches: Vec<Digest>) -> BoxFuture<'_, io::Result<(HookInput, u64)>>;

    /// The WAL files in a batch.
    fn segments(&self, batch: Digest) -> BoxFuture<'_, io::Result<Vec<Segment>>>;

    /// Deletes all directories of an app on this server.
    fn delete_data(&self, app: Name) -> BoxFuture<'_, Result<(), CallError>>;

    /// The source of the random part of names.
    fn random_id(&self) -> Uuid;
}

pub(crate) struct LocalHost {
    pub(crate) files: Arc<dyn Files>,
    pub(crate) store: Store,
    /// A directory for large temporary files. The system's temporary directory is often in memory.
    pub(crate) scratch: PathBuf,
}

impl LocalHost {
    async fn path(&self, digest: Digest) -> io::Result<PathBuf> {
        self.files.path(digest).await.map_err(io::Error::other)
    }

    /// A temporary file that `fill` has written, and its size.
    async fn input(
        &self,
        fill: impl FnOnce(&mut File) -> io::Result<()> + Send + 'static,
    ) -> io::Result<(HookInput, u64)> {
        let directory = self.scratch.clone();
        let filled = tokio::task::spawn_blocking(move || {
            let mut file = tempfile::tempfile_in(directory)?;
            fill(&mut file)?;
            let size = file.stream_position()?;
            file.rewind().map(|()| (file, size))
        });
        let (file, size) = filled.await??;
        Ok((Box::new(tokio::fs::File::from_std(file)), size))
    }
}

impl AddonHost for LocalHost {
    fn dump(&self, backup: Digest) -> BoxFuture<'_, io::Result<HookInput>> {
        Box::pin(async move {
            let archive = self.path(backup).await?;
            let extract = move |dump: &mut File| snapshot::extract(&archive, Path::new("backup/dump"), dump);
            Ok(self.input(extract).await?.0)
        })
    }

    fn wal(&self, batches: Vec<Digest>) -> BoxFuture<'_, io::Result<(HookInput, u64)>> {
        Box::pin(async move {
            let mut paths = Vec::new();
            for batch in batches {
                paths.push(self.path(batch).await?);
            }
            self.input(move |all| {
                paths
                    .iter()
                    .try_for_each(|path| io::copy(&mut File::open(path)?, all).map(drop))
            })
            .await
        })
    }

    fn segments(&self, batch: Digest) -> BoxFuture<'_, io::Result<Vec<Segment>>> {
        Box::pin(async move {
            let path = self.path(batch).await?;
            tokio::task::spawn_blocking(move || wal::in_batch(&path)).await?
        })
    }

    fn delete_data(&self, app: Name) -> BoxFuture<'_, Result<(), CallError>> {
        let store = self.store.clone();
        Box::pin(async move {
            let removed = tokio::task::spawn_blocking(move || store.remove(&app)).await;
            removed
                .map_err(CallError::transient)?
                .map_err(CallError::transient)
        })
    }

    fn random_id(&self) -> Uuid {
        Uuid::new_v4()
    }
}

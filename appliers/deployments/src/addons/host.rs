//! The I/O that add-ons need from the server that runs their tasks.

use onward_node::{BoxFuture, CallError, Files};
use onward_runner_host::data::Store;
use onward_runner_host::snapshot;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::files::Digest;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::AsyncRead;
use uuid::Uuid;

/// The standard input of a hook.
pub type HookInput = Box<dyn AsyncRead + Send + Unpin>;

pub trait AddonHost: Send + Sync + 'static {
    /// The dump in a backup. It is complete, so that a hook never loads a part of it.
    fn dump(&self, backup: Digest) -> BoxFuture<'_, Result<HookInput, String>>;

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

impl AddonHost for LocalHost {
    fn dump(&self, backup: Digest) -> BoxFuture<'_, Result<HookInput, String>> {
        Box::pin(async move {
            let archive = self.files.path(backup).await.map_err(|error| error.to_string())?;
            let directory = self.scratch.clone();
            let extracted = tokio::task::spawn_blocking(move || {
                let mut dump = tempfile::tempfile_in(directory)?;
                snapshot::extract(&archive, Path::new("backup/dump"), &mut dump)?;
                dump.rewind().map(|()| dump)
            });
            let extracted = extracted.await.map_err(|error| error.to_string())?;
            let dump = extracted.map_err(|error| error.to_string())?;
            Ok(Box::new(tokio::fs::File::from_std(dump)) as HookInput)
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

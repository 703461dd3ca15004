//! Unpacks a backup into a scratch directory.

use super::{LocalCopier, blocking};
use crate::backups::Restoration;
use crate::scratch::TempDirectory;
use onward_formats::chunked;
use onward_runner_host::{snapshot, wal};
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
        TaskFiles::None | TaskFiles::Copy(_) => snapshot::unpack(open, to, is_uploaded),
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

impl LocalCopier {
    /// `finish` gives the complete directory its final name.
    pub(super) async fn unpack_then(
        &self,
        restoration: &Restoration,
        finish: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Result<(), String> {
        // This task is dropped if the restore is canceled.
        let scratch = Arc::new(TempDirectory(self.store.unpacking_path(&restoration.app)));
        let filled = self.fill(restoration, &scratch).await;
        let result = filled.and_then(|()| finish(&scratch.0).map_err(|error| error.to_string()));
        if result.is_err() {
            // After a full disk, the app needs the space before it starts again.
            let _ = tokio::fs::remove_dir_all(&scratch.0).await;
        }
        result
    }

    async fn fill(&self, restoration: &Restoration, directory: &Arc<TempDirectory>) -> Result<(), String> {
        let store = Arc::clone(&self.files);
        let runtime = tokio::runtime::Handle::current();
        let fetch = move |digest| runtime.block_on(store.path(digest)).map_err(io::Error::other);
        // The thread outlives a canceled task, and the directory must be removed after it.
        let target = Arc::clone(directory);
        let Restoration { backup, files, .. } = restoration.clone();
        blocking(move || unpack_files(&backup, &files, &target.0, fetch)).await?;
        // The app user's UID may differ on this node, whereas an image's UIDs do not.
        if !restoration.is_contained {
            let user = self
                .environment
                .user(&restoration.app)
                .await
                .map_err(|failure| failure.reason)?;
            user.hand_over(&directory.0)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}

//! The cluster's files, for source archives, Git packs and backups. Downloads are cached for a short time.

use crate::connection::{Connection, response};
use onward_agent_protocol::Request;
use onward_node::{BoxFuture, CallError, Files, FilesError};
use onward_statemachine::files::Digest;
use sha2::{Digest as _, Sha256};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use uuid::Uuid;

const CHUNK_BYTES: usize = 256 << 10;
/// How long a file stays after it was last requested. Its user has opened or linked it by then.
const KEPT: Duration = Duration::from_secs(600);

pub(crate) struct RemoteFiles {
    pub(crate) connection: Arc<Connection>,
    pub(crate) directory: PathBuf,
}

fn failed(error: impl std::fmt::Display) -> FilesError {
    FilesError::Io(error.to_string())
}

impl RemoteFiles {
    /// Deletes unused files and interrupted downloads, for as long as it is polled.
    pub(crate) async fn expire(&self) {
        loop {
            for entry in std::fs::read_dir(&self.directory).into_iter().flatten().flatten() {
                let modified = entry.metadata().and_then(|it| it.modified());
                if modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT)) {
                    // The next pass retries.
                    let _ = tokio::fs::remove_file(entry.path()).await;
                }
            }
            tokio::time::sleep(KEPT / 2).await;
        }
    }

    async fn download(&self, digest: Digest, to: &Path) -> Result<(), FilesError> {
        let mut stream = self
            .connection
            .open(&Request::Download(digest))
            .await
            .map_err(failed)?;
        let expected: u64 = response(&mut stream).await.map_err(failed)?;
        let unwritable = |error| failed(format!("cannot write to {}: {error}", self.directory.display()));
        tokio::fs::create_dir_all(&self.directory)
            .await
            .map_err(unwritable)?;
        let mut file = tokio::fs::File::create(to).await.map_err(unwritable)?;
        let mut hash = Sha256::new();
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut found = 0;
        while let count @ 1.. = stream.read(&mut chunk).await.map_err(failed)? {
            hash.update(&chunk[..count]);
            file.write_all(&chunk[..count]).await.map_err(unwritable)?;
            found += count as u64;
        }
        if found != expected {
            return Err(FilesError::SizeDiffers { expected, found });
        }
        let found = Digest(hash.finalize().into());
        if found != digest {
            return Err(FilesError::DigestDiffers {
                expected: digest,
                found,
            });
        }
        file.flush().await.map_err(unwritable)?;
        file.sync_all().await.map_err(unwritable)
    }

    async fn upload(&self, path: &Path) -> Result<(Digest, u64), CallError> {
        let file = tokio::fs::File::open(path).await.map_err(CallError::transient)?;
        let size = file.metadata().await.map_err(CallError::transient)?.len();
        let mut stream = self.connection.open(&Request::Upload { size }).await?;
        response::<()>(&mut stream).await?;
        let sent = tokio::io::copy_buf(&mut BufReader::with_capacity(CHUNK_BYTES, file), &mut stream).await;
        // If the server has closed the stream, its response says why.
        let _ = stream.shutdown().await;
        let stored = response(&mut stream).await?;
        sent.map_err(CallError::transient)?;
        Ok(stored)
    }
}

impl Files for RemoteFiles {
    fn path(&self, digest: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>> {
        Box::pin(async move {
            let path = self.directory.join(digest.to_string());
            if File::open(&path)
                .and_then(|file| file.set_modified(SystemTime::now()))
                .is_ok()
            {
                return Ok(path);
            }
            let partial = self.directory.join(Uuid::new_v4().to_string());
            if let Err(error) = self.download(digest, &partial).await {
                let _ = tokio::fs::remove_file(&partial).await;
                return Err(error);
            }
            tokio::fs::rename(&partial, &path).await.map_err(failed)?;
            Ok(path)
        })
    }

    fn keep(&self, digest: Digest, size: u64) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(async move {
            self.connection
                .call(Request::Keep { digest, size })
                .await
                .map_err(failed)
        })
    }

    fn add<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>> {
        Box::pin(async move { self.upload(path).await.map_err(failed) })
    }
}

//! Backups in a directory: written as `NAME.NODE.part`, synced, renamed.

use crate::destination::Name;
use anyhow::{Context, Result};
use nix::sys::statfs::{self, FsType};
use onward_node::permissions::shut;
use onward_statemachine::backup::files_folder;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use uuid::Uuid;

/// How old an unfinished backup of another node is when it is deleted.
pub(crate) const STALE: Duration = Duration::from_secs(24 * 60 * 60);

const LOCAL_FILE_SYSTEMS: [FsType; 7] = [
    statfs::EXT4_SUPER_MAGIC,
    statfs::BTRFS_SUPER_MAGIC,
    statfs::F2FS_SUPER_MAGIC,
    statfs::OVERLAYFS_SUPER_MAGIC,
    statfs::TMPFS_MAGIC,
    // XFS and ZFS.
    FsType(0x5846_5342),
    FsType(0x2fc1_2fc1),
];

/// A directory.
pub struct Directory(PathBuf);

/// A file that is being written.
pub struct Upload {
    file: File,
    part: PathBuf,
    path: PathBuf,
}

impl Directory {
    pub fn new(path: &Path) -> Directory {
        Directory(path.to_owned())
    }

    /// Whether the directory is known to be on this host, and not on a network file system.
    pub async fn is_local(&self) -> bool {
        let path = self.0.clone();
        let found = tokio::task::spawn_blocking(move || statfs::statfs(&path).map(|it| it.filesystem_type()));
        matches!(found.await, Ok(Ok(kind)) if LOCAL_FILE_SYSTEMS.contains(&kind))
    }

    pub async fn list(&self) -> Result<Vec<Name>> {
        let names = self.names().await?;
        Ok(names.iter().filter_map(|name| Name::parse(name)).collect())
    }

    /// Removes the read access that earlier releases left to others: on the backups of a cluster, and the file content
    /// beside them.
    pub async fn close(&self, cluster: Uuid) -> Result<()> {
        let (begin, directory) = (Name::begin(cluster), self.0.clone());
        let folder = files_folder(cluster);
        let names = self.names().await?.into_iter();
        let own = names.filter(move |name| name.starts_with(&begin) || *name == folder);
        let closed = tokio::task::spawn_blocking(move || {
            let results = own.map(|name| shut(&directory.join(name)));
            results.fold(Ok(()), std::io::Result::and)
        });
        closed.await?.with_context(|| self.to_string())
    }

    async fn names(&self) -> Result<Vec<String>> {
        let mut entries = fs::read_dir(&self.0).await.with_context(|| self.to_string())?;
        let mut names = Vec::new();
        while let Some(entry) = entries.next_entry().await.with_context(|| self.to_string())? {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
        Ok(names)
    }

    pub async fn begin(&self, path: &str, node: u64) -> Result<Upload> {
        let path = self.0.join(path);
        if let Some(folder) = path.parent().filter(|folder| *folder != self.0) {
            let made = fs::create_dir(folder).await;
            if let Err(error) = made.or_else(|error| match error.kind() {
                ErrorKind::AlreadyExists => Ok(()),
                _ => Err(error),
            }) {
                return Err(error).with_context(|| folder.display().to_string());
            }
        }
        let part = path.with_added_extension(format!("{node}.part"));
        let file = File::create(&part)
            .await
            .with_context(|| part.display().to_string())?;
        Ok(Upload { file, part, path })
    }

    /// Deletes unfinished backups: those of this node, and old ones of other nodes.
    pub async fn sweep(&self, name: &Name, node: u64) -> Result<()> {
        let (own, cluster) = (format!(".{node}.part"), Name::begin(name.cluster));
        for found in self.names().await? {
            if !found.starts_with(&cluster) || !found.ends_with(".part") {
                continue;
            }
            let path = self.0.join(&found);
            let modified = fs::metadata(&path).await.and_then(|metadata| metadata.modified());
            let old = modified.is_ok_and(|modified| modified.elapsed().is_ok_and(|age| age > STALE));
            if old || found.ends_with(&own) {
                fs::remove_file(&path)
                    .await
                    .with_context(|| path.display().to_string())?;
            }
        }
        Ok(())
    }

    pub async fn names_in(&self, folder: &str) -> Result<Vec<String>> {
        let folder = self.0.join(folder);
        match fs::try_exists(&folder).await {
            Ok(false) => Ok(Vec::new()),
            _ => Directory(folder).names().await,
        }
    }

    pub async fn read(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let path = self.0.join(path);
        match fs::read(&path).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error).with_context(|| path.display().to_string()),
        }
    }

    pub async fn delete(&self, path: &str) -> Result<()> {
        let path = self.0.join(path);
        fs::remove_file(&path)
            .await
            .with_context(|| path.display().to_string())
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Upload {
    pub async fn write(&mut self, piece: &[u8]) -> Result<()> {
        let written = self.file.write_all(piece).await;
        written.with_context(|| self.part.display().to_string())
    }

    pub async fn finish(mut self) -> Result<()> {
        let named = || self.part.display().to_string();
        self.file.flush().await.with_context(named)?;
        self.file.sync_all().await.with_context(named)?;
        fs::rename(&self.part, &self.path).await.with_context(named)?;
        let dir = self.path.parent().unwrap_or(&self.path);
        let synced = async { File::open(dir).await?.sync_all().await }.await;
        synced.with_context(|| dir.display().to_string())
    }

    pub async fn abort(self) {
        if let Err(error) = fs::remove_file(&self.part).await {
            tracing::warn!(path = %self.part.display(), %error, "cannot delete an incomplete backup file");
        }
    }
}

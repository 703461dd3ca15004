//! Saves the databases that a container has written outside of its volumes, before the container is removed.

use super::ContainerDriver;
use crate::{InstanceId, local};
use bollard::models::ChangeType;
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::StreamExt;
use onward_runner_host::data::is_named_like_a_database;
use onward_runner_host::files::remove_tree;
use onward_runner_host::limits::DiskGuard;
use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// The maximum number of files that are copied out of one container.
const FILES_MAX: usize = 30;
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

impl ContainerDriver {
    /// Only file names are known without copying every changed file, so a database needs one of the usual extensions.
    pub(super) async fn save_databases(&self, id: &InstanceId) -> io::Result<()> {
        let (name, engine) = (self.name(id), &self.shared.engine);
        let changes = engine.ask("cannot list the container's files", async |docker| {
            docker.container_changes(&name).await
        });
        let changes = changes.await.map_err(io::Error::other)?.unwrap_or_default();
        let changed = changes.into_iter().filter(|change| change.kind != ChangeType::_2);
        let databases = changed.filter(|change| is_named_like_a_database(change.path.as_ref()));
        let paths = Vec::from_iter(databases.map(|change| change.path).take(FILES_MAX));
        if paths.is_empty() {
            return Ok(());
        }
        let home = self.home(id);
        let archive = home.join("download.tar");
        for path in paths {
            let options = DownloadFromContainerOptionsBuilder::default().path(&path).build();
            let download = engine.ask_within(COPY_TIMEOUT, format!("cannot copy {path}"), async |docker| {
                let mut chunks = docker.download_from_container(&name, Some(options));
                let mut file = tokio::fs::File::create(&archive).await?;
                while let Some(chunk) = chunks.next().await.transpose()? {
                    file.write_all(&chunk).await?;
                }
                Ok(file.flush().await?)
            });
            let downloaded = download.await.map_err(io::Error::other);
            let parts = Path::new(&path).components();
            let relative: PathBuf = parts
                .filter(|part| matches!(part, Component::Normal(_)))
                .collect();
            let (from, to) = (archive.clone(), home.join("app").join(relative));
            let unpacked = tokio::task::spawn_blocking(move || {
                let unpacked = downloaded.and_then(|()| unpack(&from, &to));
                let _ = fs::remove_file(from);
                unpacked
            });
            unpacked.await??;
        }
        self.store_databases(id).await
    }

    /// Moves the copied databases to the store. `stop_kept` has none, and leaves that to the node that forgets the instance.
    pub(super) async fn store_databases(&self, id: &InstanceId) -> io::Result<()> {
        let copies = self.home(id).join("app");
        if !self.shared.data.exists() || !copies.exists() {
            return Ok(());
        }
        let (store, instances, id) = (self.shared.data.clone(), self.shared.folder.clone(), id.clone());
        let saved = tokio::task::spawn_blocking(move || {
            local::save_databases(&store, &instances, &id)?;
            remove_tree(&copies)
        });
        saved.await?
    }
}

/// Writes the first entry of an archive to `to`, if it is a regular file.
fn unpack(archive: &Path, to: &Path) -> io::Result<()> {
    let mut entries = tar::Archive::new(DiskGuard::new(File::open(archive)?, archive, COPY_TIMEOUT));
    if let Some(mut entry) = entries.entries()?.next().transpose()?
        && entry.header().entry_type().is_file()
        && let Some(parent) = to.parent()
    {
        fs::create_dir_all(parent)?;
        io::copy(&mut entry, &mut File::create(to)?)?;
    }
    Ok(())
}

//! Saves the data that a container has written outside of its volumes, before the container is removed.

use super::ContainerDriver;
use crate::{InstanceId, local};
use bollard::models::{ChangeType, MountPoint};
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::StreamExt;
use onward_runner_host::data::{AddedVolumes, Destination, is_named_like_a_database};
use onward_runner_host::files::remove_tree;
use onward_runner_host::limits::DiskGuard;
use onward_statemachine::deployments::apps::VolumePath;
use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// The maximum number of files that are copied out of one container.
const FILES_MAX: usize = 30;
const COPY_TIMEOUT: Duration = Duration::from_secs(600);

impl ContainerDriver {
    async fn changed_paths(&self, id: &InstanceId) -> io::Result<Vec<String>> {
        let name = self.name(id);
        let changes = self
            .shared
            .engine
            .ask("cannot list the container's files", async |docker| {
                docker.container_changes(&name).await
            });
        let changes = changes.await.map_err(io::Error::other)?.unwrap_or_default();
        Ok(changes
            .into_iter()
            .filter(|change| change.kind != ChangeType::_2)
            .map(|change| change.path)
            .collect())
    }

    async fn download(&self, id: &InstanceId, path: &str, archive: &Path) -> io::Result<()> {
        let name = self.name(id);
        let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
        let download =
            self.shared
                .engine
                .ask_within(COPY_TIMEOUT, format!("cannot copy {path}"), async |docker| {
                    let mut chunks = docker.download_from_container(&name, Some(options));
                    let mut file = tokio::fs::File::create(archive).await?;
                    while let Some(chunk) = chunks.next().await.transpose()? {
                        file.write_all(&chunk).await?;
                    }
                    Ok(file.flush().await?)
                });
        download.await.map_err(io::Error::other)
    }

    /// Returns the paths that it has kept. Relative ones are in `directory`.
    pub(super) async fn keep_added_volumes(
        &self,
        id: &InstanceId,
        directory: &str,
        mounts: &[MountPoint],
    ) -> io::Result<Vec<PathBuf>> {
        let Some(added) = AddedVolumes::read(&self.home(id)).filter(|_| self.shared.data.exists()) else {
            return Ok(Vec::new());
        };
        let mut kept = Vec::new();
        for (name, path) in added.paths.clone() {
            let path = Path::new("/").join(directory).join(path);
            let changed = self.changed_paths(id).await?;
            // The runtime does not list changes in the anonymous volume that it creates for an image's `VOLUME`.
            let is_anonymous_volume = mounts.iter().any(|mount| {
                mount.name.is_some() && mount.destination.as_deref().map(Path::new) == Some(&path)
            });
            let has_entries =
                is_anonymous_volume || changed.iter().any(|it| Path::new(it).parent() == Some(&path));
            let home = self.home(id);
            let is_mounted = mounts.iter().any(|mount| {
                mount.name.is_none() && mount.destination.as_deref().map(Path::new) == Some(&path)
            });
            let mut sources = Vec::new();
            if !is_mounted && !AddedVolumes::has_recovered(&home, &name) {
                let shown = path.strip_prefix(Path::new("/").join(directory)).unwrap_or(&path);
                sources = added.sources(VolumePath::parse(&shown.to_string_lossy()), Some(&path));
            }
            let is_changed = has_entries || changed.iter().any(|it| Path::new(it) == path);
            if !is_changed && sources.is_empty() {
                continue;
            }
            let (store, id, added) = (self.shared.data.clone(), id.clone(), added.clone());
            let scratch = store.scratch_for_added(&id)?;
            let [archive, unpacked, content] = ["tar", "unpacked", "content"].map(|it| scratch.join(it));
            let downloaded = self.download(&id, &path.to_string_lossy(), &archive).await;
            kept.push(path.clone());
            let moved = tokio::task::spawn_blocking(move || {
                let keep = || {
                    // The image may have nothing at the path of files that only earlier replicas wrote.
                    let archive = (is_changed || downloaded.is_ok()).then(|| downloaded.map(|()| &archive));
                    let last = path.file_name().unwrap_or_default().to_string_lossy();
                    let archive = archive.transpose()?;
                    if let Some(archive) = archive.filter(|_| !has_entries)
                        && let Some(file) = single_file(archive, &scratch.join("single"), &last)?
                    {
                        return store.keep_added_file(&id, &added, &name, &file);
                    }
                    super::volumes::unpack(archive, &last, &unpacked, &content)?;
                    let destination = Destination {
                        directory: &content,
                        only: None,
                        owner: &fs::symlink_metadata(&content)?,
                        is_written: &|_| true,
                    };
                    let has_recovered = destination.recover(&sources)?;
                    if has_entries || has_recovered {
                        store.keep_added(&id, &added, &name, &content)?;
                    }
                    if has_recovered {
                        AddedVolumes::note_recovered(&home, &name)?;
                    }
                    Ok(())
                };
                keep().and(remove_tree(&scratch))
            });
            moved.await??;
        }
        Ok(kept)
    }

    /// Only file names are known without copying every changed file, so a database needs one of the usual extensions.
    pub(super) async fn save_databases(&self, id: &InstanceId, kept: &[PathBuf]) -> io::Result<()> {
        let mut paths = self.changed_paths(id).await?;
        paths.retain(|path| {
            is_named_like_a_database(path.as_ref()) && !kept.iter().any(|it| Path::new(path).starts_with(it))
        });
        paths.truncate(FILES_MAX);
        if paths.is_empty() {
            return Ok(());
        }
        let home = self.home(id);
        let archive = home.join("download.tar");
        for path in paths {
            let downloaded = self.download(id, &path, &archive).await;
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
        let owner = self.data_owner(id);
        let (store, instances, id) = (self.shared.data.clone(), self.shared.folder.clone(), id.clone());
        let saved = tokio::task::spawn_blocking(move || {
            local::save_databases(&store, &instances, &id, &owner)?;
            remove_tree(&copies)
        });
        saved.await?
    }
}

/// Unpacks an archive into `directory`, and returns the path of its entry `name` if that is a regular file.
fn single_file(archive: &Path, directory: &Path, name: &str) -> io::Result<Option<PathBuf>> {
    tar::Archive::new(File::open(archive)?).unpack(directory)?;
    let file = directory.join(name);
    Ok(file
        .symlink_metadata()
        .is_ok_and(|it| it.is_file())
        .then_some(file))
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

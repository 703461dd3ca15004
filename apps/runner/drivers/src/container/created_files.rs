//! Keeps the files that a container has created outside of its volumes, before the container is removed.

use super::Engine;
use bollard::models::ChangeType;
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::StreamExt;
use onward_runner_host::data::UnsavedFiles;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The replica's successor may be waiting.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A directory with more new entries is downloaded as a whole, although it also has files of the image.
const SINGLE_DOWNLOADS_MAX: usize = 20;

/// `moved` has the directories that were just moved into volumes.
pub(super) async fn keep(engine: &Engine, container: &str, mut files: UnsavedFiles, moved: &[PathBuf]) {
    let copied = tokio::time::timeout(TIMEOUT, copy(engine, container, &mut files, moved)).await;
    if !matches!(copied, Ok(Ok(()))) {
        tracing::warn!(
            container,
            "cannot keep all files that a container wrote outside of its volumes"
        );
        files.note_incomplete();
    }
    files.finish();
}

async fn copy(
    engine: &Engine,
    container: &str,
    files: &mut UnsavedFiles,
    moved: &[PathBuf],
) -> io::Result<()> {
    let found = engine
        .container(container)
        .await
        .map_err(io::Error::other)?
        .unwrap_or_default();
    let directory = Path::new("/").join(found.config.and_then(|it| it.working_dir).unwrap_or_default());
    // A volume may be declared relative to the working directory.
    let shown = |path: &Path| match path.strip_prefix(&directory) {
        Ok(relative) if directory.parent().is_some() => relative.to_owned(),
        _ => path.to_owned(),
    };
    let mounts = found
        .mounts
        .into_iter()
        .flatten()
        .filter_map(|it| it.destination.map(PathBuf::from));
    let mounts = Vec::from_iter(mounts.chain(moved.iter().cloned()));
    let changes = engine.ask("cannot list the container's files", async |docker| {
        docker.container_changes(container).await
    });
    let changes = changes.await.map_err(io::Error::other)?.into_iter().flatten();
    let added = changes
        .filter(|it| it.kind == ChangeType::_1)
        .map(|it| PathBuf::from(it.path));
    let has_mount = |path: &Path| {
        mounts
            .iter()
            .any(|mount| mount.starts_with(path) || path.starts_with(mount))
    };
    let added = BTreeSet::from_iter(added.filter(|path| !has_mount(path) && files.is_wanted(&shown(path))));
    let mut roots: BTreeMap<&Path, Vec<&Path>> = BTreeMap::new();
    for path in &added {
        if let Some(parent) = path.parent().filter(|it| !added.contains(*it)) {
            roots.entry(parent).or_default().push(path);
        }
    }
    for (parent, mut paths) in roots {
        if paths.len() > SINGLE_DOWNLOADS_MAX && !has_mount(parent) {
            paths = vec![parent];
        }
        for path in paths {
            let archive = download(engine, container, path).await?;
            // An archive that was cut off ends with an error.
            for entry in tar::Archive::new(&archive[..]).entries()? {
                let entry = entry?;
                let file = path.parent().unwrap_or(path).join(entry.path()?);
                if entry.header().entry_type().is_file() && added.contains(&file) {
                    files.add(&shown(&file), entry.size(), entry);
                }
            }
        }
    }
    Ok(())
}

async fn download(engine: &Engine, container: &str, path: &Path) -> io::Result<Vec<u8>> {
    let options = DownloadFromContainerOptionsBuilder::default()
        .path(&path.to_string_lossy())
        .build();
    let archive = engine.ask_within(
        TIMEOUT,
        format!("cannot copy {}", path.display()),
        async |docker| {
            let mut chunks = docker.download_from_container(container, Some(options));
            let mut archive = Vec::new();
            while archive.len() as u64 <= UnsavedFiles::BYTES_MAX
                && let Some(chunk) = chunks.next().await.transpose()?
            {
                archive.extend_from_slice(&chunk);
            }
            Ok(archive)
        },
    );
    archive.await.map_err(io::Error::other)
}

//! The storage of hosted repositories. Their refs are in the log and their packs are among the cluster's files. A node
//! assembles a bare repository, the mirror, from both whenever it needs one. Git never writes to a mirror.

mod receive;
mod types;

pub(crate) use types::{Contents, IncomingPush, Pack, Received};

use crate::ByteStream;
use flate2::read::GzDecoder;
use onward_node::{BoxFuture, Files, Reader};
use onward_runner_git::{
    GitCli, GitError, HostedRepositories, Locks, MIRRORS, MirrorContents, mirror_error as failed,
};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes;
use onward_statemachine::{Fault, View};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

/// The largest request for objects, after decompression.
const REQUEST_BYTES_MAX: u64 = 16 << 20;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// This node's mirrors of the repositories that the cluster hosts.
pub struct Repositories {
    directory: PathBuf,
    git: GitCli,
    reader: Arc<dyn Reader>,
    files: Arc<dyn Files>,
    /// By app, held while its mirror is updated.
    locks: Locks,
}

impl std::fmt::Debug for Repositories {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.directory.fmt(f)
    }
}

/// What a mirror of an app's repository contains.
pub fn mirror_contents(view: &dyn View, app: &Name) -> Result<MirrorContents, Fault> {
    let declared = apps::get(view, app)?;
    let branch = declared
        .as_ref()
        .map_or("main", |row| row.spec.source.reference());
    Ok(MirrorContents {
        repository: pushes::repository(view, app)?,
        branch: branch.to_owned(),
    })
}

impl Repositories {
    /// Stores mirrors below the node's directory for apps. Nothing is created until a mirror is needed.
    pub fn new(apps_directory: &Path, reader: Arc<dyn Reader>, files: Arc<dyn Files>) -> io::Result<Self> {
        let apps_directory = std::path::absolute(apps_directory)?;
        Ok(Repositories {
            directory: apps_directory.join(MIRRORS),
            // With the git client's home directory, its cleanup after a crash also stops the processes started here.
            git: GitCli::new(apps_directory.join(onward_runner_git::DIRECTORY)),
            reader,
            files,
            locks: Locks::default(),
        })
    }

    /// The paths of the mirrors (`APP`) and of the pushes in progress (`APP.RANDOM`).
    fn entries(&self) -> impl Iterator<Item = PathBuf> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    }

    /// Brings a mirror up to date with this node's replica, and returns its path.
    async fn update_mirror(&self, app: &Name) -> Result<PathBuf, GitError> {
        let _guard = self.locks.get(&app.0).lock_owned().await;
        let contents = self.reader.read(|view| mirror_contents(view, app));
        let mirror = self.directory.join(&app.0);
        contents.write(&mirror, &self.git, &*self.files).await?;
        Ok(mirror)
    }

    /// Writes the files of a stored commit to `tree` in a temporary directory. Submodules stay empty.
    pub(crate) async fn check_out(
        &self,
        app: &Name,
        commit: &apps::SourceId,
    ) -> Result<tempfile::TempDir, GitError> {
        let mirror = self.update_mirror(app).await?;
        let scratch = tempfile::Builder::new()
            .prefix(&format!("{app}."))
            .tempdir_in(&self.directory)
            .map_err(failed)?;
        let tree = scratch.path().join("tree");
        fs::create_dir(&tree).map_err(failed)?;
        let mut command = self.git.git_in(&mirror);
        command
            .env("GIT_INDEX_FILE", scratch.path().join("index"))
            .env("GIT_WORK_TREE", &tree)
            .args(["read-tree", "-u", "--reset", commit.as_str()]);
        self.git
            .run("read-tree", onward_runner_git::LOCAL_TIMEOUT, None, command)
            .await?;
        Ok(scratch)
    }

    /// The response of git-upload-pack(1) to one request, which may be compressed; without a request, its advertisement.
    pub(crate) async fn upload(
        &self,
        app: &Name,
        is_version_2: bool,
        request: Option<Vec<u8>>,
    ) -> Result<ByteStream, GitError> {
        let mut command = self.git.git();
        command
            .args(["upload-pack", "--stateless-rpc"])
            .args(request.is_none().then_some("--advertise-refs"));
        command
            .arg(self.update_mirror(app).await?)
            .envs(is_version_2.then_some(("GIT_PROTOCOL", "version=2")));
        let mut request = request.unwrap_or_default();
        if request.starts_with(&GZIP_MAGIC) {
            let compressed = std::mem::take(&mut request);
            Read::take(GzDecoder::new(&*compressed), REQUEST_BYTES_MAX)
                .read_to_end(&mut request)
                .map_err(failed)?;
        }
        let mut child = command
            .stdin(std::process::Stdio::piped())
            .stderr(std::process::Stdio::null())
            .spawn()
            .map_err(GitError::Spawn)?;
        let input = child.stdin.take();
        let output = child.stdout.take().expect("it is piped");
        tokio::spawn(async move {
            // git ends when its client has gone, and the client notices whatever fails.
            if let Some(mut input) = input {
                let _ = input.write_all(&request).await;
            }
            let _ = child.wait().await;
        });
        Ok(Box::pin(output))
    }
}

impl HostedRepositories for Repositories {
    fn mirror<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Result<PathBuf, GitError>> {
        Box::pin(self.update_mirror(app))
    }

    fn clean(&self) {
        for push in self.entries().filter(|path| path.extension().is_some()) {
            // If this fails, the directory is pruned with its app.
            let _ = fs::remove_dir_all(push);
        }
    }

    fn prune(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let needed: BTreeSet<String> = self.reader.read(|view| {
                let apps = apps::list(view, None, usize::MAX)?.items.into_iter();
                let hosted = pushes::repositories(view)?.into_keys();
                Ok(apps.map(|(app, _)| app).chain(hosted).map(|app| app.0).collect())
            });
            for path in self.entries() {
                let app = path.file_stem().unwrap_or_default().to_string_lossy();
                if !needed.contains(&*app)
                    && let Some(_guard) = self.locks.acquire_unused(&app)
                {
                    // The next call retries a failed removal.
                    let _ = tokio::fs::remove_dir_all(&path).await;
                }
            }
        })
    }
}

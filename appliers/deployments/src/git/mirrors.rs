//! This node's copies of the repositories that the cluster keeps. A copy is made of what the log says whenever it is needed: the
//! packs from the cluster's files, and a file with the refs. git never writes to one.

use super::command::provide;
use super::{EXPORT, Git, GitError};
use crate::rollout::Worker;
use flate2::read::GzDecoder;
use onward_node::{BoxFuture, Bytestream, Files, IncomingPush, Reader, Received, Repositories};
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::pushes::{self, BRANCHES};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

/// The folder of the copies, in that of deployments.
pub(crate) const MIRRORS: &str = "pushed";
/// The largest request for objects, after decompression.
const REQUEST_BYTES_MAX: u64 = 16 << 20;

pub(crate) struct Mirrors {
    pub(crate) folder: PathBuf,
    pub(crate) reader: Arc<dyn Reader>,
    pub(crate) files: Arc<dyn Files>,
}

impl Mirrors {
    /// Removes the folders of pushes, `APP.RANDOM`.
    pub(super) fn sweep(&self) {
        let all = fs::read_dir(&self.folder)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for left in all.filter(|path| path.extension().is_some()) {
            // It goes with its app at the latest.
            let _ = fs::remove_dir_all(left);
        }
    }
}

impl std::fmt::Debug for Mirrors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.folder.fmt(f)
    }
}

pub(super) fn failed(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> GitError {
    GitError::Io(
        "the node's copy of the repository".to_owned(),
        io::Error::other(error),
    )
}

impl Git {
    pub(super) fn mirrors(&self) -> Result<&Mirrors, GitError> {
        self.mirrors
            .as_ref()
            .ok_or_else(|| failed("this node keeps none"))
    }

    /// The copy of a repository, as the log has it now.
    pub(super) async fn mirror(&self, app: &Name) -> Result<PathBuf, GitError> {
        let Mirrors {
            folder,
            reader,
            files,
        } = self.mirrors()?;
        let _alone = self.alone(&format!("mirror of {app}")).await;
        let (repository, declared) =
            reader.read(|view| Ok((pushes::repository(view, app)?, apps::get(view, app)?)));
        let (mirror, packs) = (folder.join(&app.0), folder.join(&app.0).join("objects/pack"));
        self.runner.prepare().await?;
        [&packs, &mirror.join("refs")]
            .into_iter()
            .try_for_each(fs::create_dir_all)
            .map_err(failed)?;
        let branch = declared
            .as_ref()
            .map_or("main", |row| row.spec.source.reference());
        provide(
            &mirror,
            "HEAD",
            &format!("ref: {BRANCHES}{}\n", branch.trim_start_matches(BRANCHES)),
            0o600,
        )
        .await?;
        let names = Vec::from_iter(repository.packs.iter().map(|digest| format!("pack-{digest}")));
        for (digest, name) in repository.packs.iter().zip(&names) {
            let [pack, index, new] = ["pack", "idx", "new"].map(|kind| packs.join(format!("{name}.{kind}")));
            if index.exists() {
                continue;
            }
            let content = files.path(*digest).await.map_err(failed)?;
            // A node that was killed may have left them.
            let _ = [&pack, &new].map(fs::remove_file);
            if fs::hard_link(&content, &pack).is_err() {
                tokio::fs::copy(&content, &pack).await.map_err(failed)?;
            }
            let mut command = self.local(&mirror);
            command
                .args(["-c", "pack.writeReverseIndex=false", "index-pack", "-o"])
                .args([&new, &pack]);
            self.runner.run("index-pack", EXPORT, None, command).await?;
            File::open(&new)
                .and_then(|file| file.sync_all())
                .and_then(|()| fs::rename(&new, &index))
                .map_err(failed)?;
        }
        for path in fs::read_dir(&packs)
            .map_err(failed)?
            .flatten()
            .map(|entry| entry.path())
        {
            if !names.iter().any(|name| path.file_stem() == Some(name.as_ref())) {
                fs::remove_file(path).map_err(failed)?;
            }
        }
        let refs = repository.refs.iter().map(|(name, id)| format!("{id} {name}\n"));
        provide(&mirror, "packed-refs", &String::from_iter(refs), 0o600).await?;
        Ok(mirror)
    }

    async fn upload(
        &self,
        app: &Name,
        is_version_2: bool,
        request: Option<Vec<u8>>,
    ) -> Result<Bytestream, GitError> {
        let mut command = self.runner.git();
        command
            .args(["upload-pack", "--stateless-rpc"])
            .args(request.is_none().then_some("--advertise-refs"));
        command
            .arg(self.mirror(app).await?)
            .envs(is_version_2.then_some(("GIT_PROTOCOL", "version=2")));
        let mut request = request.unwrap_or_default();
        if request.starts_with(&crate::archive::GZIP) {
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
        let (input, output) = (child.stdin.take(), child.stdout.take().expect("it is piped"));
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

impl Repositories for Worker {
    fn receive<'a>(&'a self, app: &'a Name, push: IncomingPush) -> BoxFuture<'a, Result<Received, String>> {
        Box::pin(async move {
            self.git
                .receive(app, push)
                .await
                .map_err(|error| error.to_string())
        })
    }

    fn upload<'a>(
        &'a self,
        app: &'a Name,
        is_version_2: bool,
        request: Option<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Bytestream, String>> {
        Box::pin(async move {
            self.git
                .upload(app, is_version_2, request)
                .await
                .map_err(|error| error.to_string())
        })
    }
}

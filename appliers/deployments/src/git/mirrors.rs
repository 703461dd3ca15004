//! This node's copies of the repositories that the cluster keeps. A copy is made of what the log says whenever it is needed: the
//! packs from the cluster's files, and a file with the refs. git never writes to one.
//!
//! Limits: [`PUSH_BYTES_MAX`], [`PACKS_MAX`].

use super::command::provide;
use super::{EXPORT, Git, GitError};
use crate::rollout::Worker;
use flate2::read::GzDecoder;
use onward_node::{BoxFuture, Bytestream, Files, Pack, Reader, Received, Repositories};
use onward_statemachine::deployments::apps::{self, Name, SourceId};
use onward_statemachine::deployments::pushes::{self, BRANCHES};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// The folder of the copies, in that of deployments.
pub(crate) const MIRRORS: &str = "pushed";
/// The most that one push brings, and that a request for objects has.
const PUSH_BYTES_MAX: u64 = 1 << 30;
const REQUEST_BYTES_MAX: u64 = 16 << 20;
/// A repository with so many packs gets one in their place.
const PACKS_MAX: usize = 50;
/// A pack without objects: its head and its checksum (gitformat-pack(5)).
const EMPTY_PACK_BYTES: u64 = 32;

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

fn failed(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> GitError {
    GitError::Io(
        "the node's copy of the repository".to_owned(),
        io::Error::other(error),
    )
}

impl Git {
    fn mirrors(&self) -> Result<&Mirrors, GitError> {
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

    async fn receive(
        &self,
        app: &Name,
        pack: Bytestream,
        commits: &[SourceId],
    ) -> Result<Received, GitError> {
        let Mirrors {
            folder,
            reader,
            files,
        } = self.mirrors()?;
        // Before the copy is made, which so has at least these.
        let earlier = reader.read(|view| pushes::repository(view, app)).packs;
        let mirror = self.mirror(app).await?;
        let scratch = tempfile::Builder::new()
            .prefix(&format!("{app}."))
            .tempdir_in(folder)
            .map_err(failed)?;
        let [came, objects, list] = ["came", "objects", "list"].map(|name| scratch.path().join(name));
        fs::create_dir_all(objects.join("pack")).map_err(failed)?;
        let size = save(pack, &came).await?;
        let git = async |what: &'static str, arguments: &[&str], input: Option<&Path>| {
            let mut command: Command = self.local(&mirror);
            command
                .env("GIT_OBJECT_DIRECTORY", &objects)
                .env("GIT_ALTERNATE_OBJECT_DIRECTORIES", mirror.join("objects"));
            if let Some(input) = input {
                command.stdin(File::open(input).map_err(failed)?);
            }
            command.arg(what).args(arguments);
            Ok::<_, GitError>(
                String::from_utf8_lossy(&self.runner.run(what, EXPORT, None, command).await?).into_owned(),
            )
        };
        let made = |hash: &str| {
            objects.join(format!(
                "pack/pack-{}.pack",
                hash.split_whitespace().last().unwrap_or_default()
            ))
        };
        let mut new = None;
        if size > EMPTY_PACK_BYTES {
            new = Some((
                made(&git("index-pack", &["--stdin", "--fix-thin"], Some(&came)).await?),
                Vec::new(),
            ));
        }
        fs::write(
            &list,
            String::from_iter(commits.iter().map(|id| format!("{id}\n"))),
        )
        .map_err(failed)?;
        git(
            "rev-list",
            &["--objects", "--quiet", "--stdin", "--not", "--all"],
            Some(&list),
        )
        .await?;
        if new.is_some() && earlier.len() >= PACKS_MAX {
            let all = git(
                "cat-file",
                &["--batch-all-objects", "--batch-check=%(objectname)"],
                None,
            )
            .await?;
            fs::write(&list, all).map_err(failed)?;
            let base = objects.join("pack/pack");
            new = Some((
                made(
                    &git(
                        "pack-objects",
                        &["--quiet", "--delta-base-offset", &base.to_string_lossy()],
                        Some(&list),
                    )
                    .await?,
                ),
                earlier,
            ));
        }
        let mut received = Received::default();
        if let Some(first) = commits.first() {
            // A tag may be of something that has no tree.
            let names = git("ls-tree", &["--name-only", first.as_str()], None)
                .await
                .unwrap_or_default();
            received.files = names.lines().map(str::to_owned).collect();
        }
        if let Some((path, instead_of)) = new {
            let (digest, size) = files.add(&path).await.map_err(failed)?;
            received.pack = Some(Pack {
                digest,
                size,
                instead_of,
            });
        }
        Ok(received)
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

/// Writes a pack into a file, and returns its size.
async fn save(pack: Bytestream, path: &Path) -> Result<u64, GitError> {
    let broken = |error| GitError::Io("receiving the push".to_owned(), error);
    let mut file = tokio::fs::File::create(path).await.map_err(broken)?;
    let size = tokio::io::copy(&mut pack.take(PUSH_BYTES_MAX + 1), &mut file)
        .await
        .map_err(broken)?;
    file.flush().await.map_err(broken)?;
    match size <= PUSH_BYTES_MAX {
        true => Ok(size),
        false => Err(broken(io::Error::other(
            "one push brings at most 1 GiB: push older commits first",
        ))),
    }
}

impl Repositories for Worker {
    fn receive<'a>(
        &'a self,
        app: &'a Name,
        pack: Bytestream,
        commits: &'a [SourceId],
    ) -> BoxFuture<'a, Result<Received, String>> {
        Box::pin(async move {
            self.git
                .receive(app, pack, commits)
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

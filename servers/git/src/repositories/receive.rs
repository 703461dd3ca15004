//! Receives the pack of a push. It is indexed and checked in a scratch directory, and stored only if it passes.
//!
//! Limits: [`PUSH_BYTES_MAX`], [`PACKS_MAX`], the quota for files, and those of [`TreeSize`].

use super::{Contents, IncomingPush, Pack, Received, Repositories, failed};
use crate::ByteStream;
use onward_runner_git::{Commit, GitCli, GitError, LOCAL_TIMEOUT, TreeSize};
use onward_statemachine::deployments::apps::{Name, SourceId};
use onward_statemachine::deployments::pushes;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;

/// The largest pack of one push.
const PUSH_BYTES_MAX: u64 = 1 << 30;
/// A repository with so many packs gets one in their place.
const PACKS_MAX: usize = 50;
/// A pack without objects: its head and its checksum (gitformat-pack(5)).
const EMPTY_PACK_BYTES: u64 = 32;
const PACKAGE_JSON_BYTES_MAX: usize = 256 << 10;

/// A node's copy of a repository, with the objects of one push in a directory of their own.
struct Quarantine<'a> {
    git: &'a GitCli,
    mirror: PathBuf,
    scratch: tempfile::TempDir,
}

impl Repositories {
    /// Checks the pack of a push, and stores it on a majority of the members.
    pub(crate) async fn receive(&self, app: &Name, push: IncomingPush) -> Result<Received, GitError> {
        // The app of a first push does not exist yet, so only this reference keeps its files from being pruned.
        let _in_use = self.locks.get(&app.0);
        // Read before the mirror is updated, so that the mirror has at least these packs.
        let earlier = self.reader.read(|view| pushes::repository(view, app)).packs;
        let mirror = self.update_mirror(app).await?;
        let scratch = tempfile::Builder::new()
            .prefix(&format!("{app}."))
            .tempdir_in(&self.directory)
            .map_err(failed)?;
        let quarantine = Quarantine {
            git: &self.git,
            mirror,
            scratch,
        };
        fs::create_dir_all(quarantine.path("objects/pack")).map_err(failed)?;
        let upload = quarantine.path("upload");
        let mut new = None;
        if save(push.pack, &upload, push.quota_left).await? > EMPTY_PACK_BYTES {
            let output = quarantine
                .run("index-pack", &["--stdin", "--fix-thin"], &upload)
                .await?;
            new = Some((quarantine.pack_path(&output), Vec::new()));
        }
        let mut received = Received::default();
        for commit in quarantine.commits(&push.tips, push.is_shallow).await? {
            if received.commits.insert(commit.clone()) && push.deployed.contains(&commit) {
                let mut contents = quarantine.inspect(&commit, push.names).await?;
                let reader = Commit {
                    git: &self.git,
                    command: &|| quarantine.command(),
                    id: &commit,
                };
                contents.files = Some(reader.source_files(push.directory.as_deref()).await?);
                received.contents.insert(commit, contents);
            }
        }
        if new.is_some() && earlier.len() >= PACKS_MAX {
            new = Some((quarantine.repack().await?, earlier));
        }
        if let Some((path, instead_of)) = new {
            let (digest, size) = self.files.add(&path).await.map_err(failed)?;
            received.pack = Some(Pack {
                digest,
                size,
                instead_of,
            });
        }
        Ok(received)
    }
}

impl Quarantine<'_> {
    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn command(&self) -> Command {
        let mut command = self.git.git_in(&self.mirror);
        command
            .env("GIT_OBJECT_DIRECTORY", self.path("objects"))
            .env("GIT_ALTERNATE_OBJECT_DIRECTORIES", self.mirror.join("objects"));
        command
    }

    /// Runs git with a file as its input, and returns its output.
    async fn run(&self, what: &'static str, arguments: &[&str], input: &Path) -> Result<String, GitError> {
        let mut command = self.command();
        command
            .arg(what)
            .args(arguments)
            .stdin(File::open(input).map_err(failed)?);
        let output = self.git.run(what, LOCAL_TIMEOUT, None, command).await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// The pack whose hash ends this output of git.
    fn pack_path(&self, output: &str) -> PathBuf {
        let hash = output.split_whitespace().last().unwrap_or_default();
        self.path(&format!("objects/pack/pack-{hash}.pack"))
    }

    /// Checks that every object that the tips reach is present, and returns the tips that are commits.
    async fn commits(&self, tips: &[SourceId], is_shallow: bool) -> Result<Vec<SourceId>, GitError> {
        let list = self.path("tips");
        fs::write(&list, String::from_iter(tips.iter().map(|id| format!("{id}\n")))).map_err(failed)?;
        let arguments = ["--objects", "--quiet", "--stdin", "--not", "--all"];
        match self.run("rev-list", &arguments, &list).await {
            Ok(_) => {}
            Err(GitError::Failed { .. }) if is_shallow => {
                return Err(GitError::Refused(
                    "cannot push from this shallow clone: the cluster does not have its older commits; run \
                     `git fetch --unshallow` and push again (in GitHub Actions, check out with `fetch-depth: 0`; in \
                     GitLab CI, set `GIT_DEPTH: 0`)"
                        .to_owned(),
                ));
            }
            Err(error) => return Err(error),
        }
        let types = self
            .run("cat-file", &["--batch-check=%(objecttype) %(objectname)"], &list)
            .await?;
        let commits = types
            .lines()
            .filter_map(|line| SourceId::parse(line.strip_prefix("commit ")?));
        Ok(commits.collect())
    }

    /// Checks the size of a commit's tree, and looks for these names at its top.
    async fn inspect(&self, commit: &SourceId, names: &[&str]) -> Result<Contents, GitError> {
        TreeSize::default()
            .add_tree(self.git, self.command(), commit)
            .await?;
        let mut list = self.command();
        list.args(["ls-tree", "--name-only", commit.as_str(), "--"])
            .args(names);
        let listing = self.git.run("ls-tree", LOCAL_TIMEOUT, None, list).await?;
        let mut contents = Contents {
            names: String::from_utf8_lossy(&listing)
                .lines()
                .map(str::to_owned)
                .collect(),
            ..Contents::default()
        };
        if contents.names.contains("package.json") {
            let mut read = self.command();
            read.args(["cat-file", "blob", &format!("{commit}:package.json")]);
            // The file only serves for advice, so one that cannot be read does not fail the push.
            let json = self
                .git
                .run_limited("cat-file", LOCAL_TIMEOUT, None, read, PACKAGE_JSON_BYTES_MAX);
            contents.package_json = json.await.unwrap_or_default();
        }
        Ok(contents)
    }

    /// Writes one pack with all objects, old and new.
    async fn repack(&self) -> Result<PathBuf, GitError> {
        let list = self.path("all");
        let mut command = self.command();
        command
            .args(["cat-file", "--batch-all-objects", "--batch-check=%(objectname)"])
            .stdout(File::create(&list).map_err(failed)?);
        self.git.run("cat-file", LOCAL_TIMEOUT, None, command).await?;
        let base = self.path("objects/pack/pack").to_string_lossy().into_owned();
        let output = self
            .run("pack-objects", &["--quiet", "--delta-base-offset", &base], &list)
            .await?;
        Ok(self.pack_path(&output))
    }
}

/// Writes a pack into a file, and returns its size. No more than the limit or the quota allows is written.
async fn save(mut pack: ByteStream, path: &Path, quota_left: Option<u64>) -> Result<u64, GitError> {
    let broken = |error| GitError::Io("cannot receive the push".to_owned(), error);
    // A push without objects stores nothing, so it needs no quota.
    let max = quota_left
        .unwrap_or(u64::MAX)
        .clamp(EMPTY_PACK_BYTES, PUSH_BYTES_MAX);
    let mut file = tokio::fs::File::create(path).await.map_err(broken)?;
    let size = tokio::io::copy(&mut (&mut pack).take(max + 1), &mut file)
        .await
        .map_err(broken)?;
    file.flush().await.map_err(broken)?;
    if size <= max {
        return Ok(size);
    }
    // git shows the reason only after it has sent everything.
    let rest = tokio::io::copy(&mut pack.take(PUSH_BYTES_MAX), &mut tokio::io::sink()).await;
    let size = size + rest.unwrap_or(0);
    Err(GitError::Refused(match quota_left {
        Some(left) if size <= PUSH_BYTES_MAX => format!(
            "push too large: {size} bytes, but only {left} bytes are left of the team's storage quota or the cluster's file \
             quota; remove files that are not needed, or raise the quota with `onward team set --storage` or `files.quota_mib`"
        ),
        _ => "push too large (maximum 1 GiB); push older commits first".to_owned(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pack_over_the_quota_is_not_written() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("upload");
        let pack = |bytes: u64| -> ByteStream { Box::pin(tokio::io::repeat(0).take(bytes)) };
        let refusal = save(pack(5000), &path, Some(100)).await.unwrap_err().to_string();
        assert!(refusal.contains("5000 bytes, but only 100"), "{refusal}");
        assert!(fs::metadata(&path).unwrap().len() <= 101);
        assert_eq!(save(pack(100), &path, Some(100)).await.unwrap(), 100);
        assert!(save(pack(EMPTY_PACK_BYTES), &path, Some(0)).await.is_ok());
    }
}

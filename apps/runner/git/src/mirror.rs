//! Assembles a bare repository from the refs and packs of a repository that the cluster hosts.

use crate::{GitCli, GitError, LOCAL_TIMEOUT, ensure_file};
use onward_node::Files;

use onward_statemachine::deployments::pushes::{BRANCHES, Repository};

use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// The directory of the mirrors, within the node's directory for apps.
pub const MIRRORS: &str = "pushed";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MirrorContents {
    pub repository: Repository,
    /// The branch that `HEAD` refers to.
    pub branch: String,
}

pub fn mirror_error(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> GitError {
    GitError::Io(
        "cannot access this node's copy of the repository".to_owned(),
        io::Error::other(error),
    )
}

impl MirrorContents {
    /// Creates or updates a mirror. The caller must prevent concurrent updates.
    pub async fn write(&self, mirror: &Path, git: &GitCli, files: &dyn Files) -> Result<(), GitError> {
        let packs = mirror.join("objects/pack");
        git.prepare().await?;
        [&packs, &mirror.join("refs")]
            .into_iter()
            .try_for_each(fs::create_dir_all)
            .map_err(mirror_error)?;
        ensure_file(
            mirror,
            "HEAD",
            &format!("ref: {BRANCHES}{}\n", self.branch.trim_start_matches(BRANCHES)),
            0o600,
        )
        .await?;
        let names = Vec::from_iter(
            self.repository
                .packs
                .iter()
                .map(|digest| format!("pack-{digest}")),
        );
        for (digest, name) in self.repository.packs.iter().zip(&names) {
            let [pack, index, new] = ["pack", "idx", "new"].map(|kind| packs.join(format!("{name}.{kind}")));
            if index.exists() {
                continue;
            }
            let content = files.path(*digest).await.map_err(mirror_error)?;
            // A node that was killed may have left them.
            let _ = [&pack, &new].map(fs::remove_file);
            if fs::hard_link(&content, &pack).is_err() {
                tokio::fs::copy(&content, &pack).await.map_err(mirror_error)?;
            }
            let mut command = git.git_in(mirror);
            command
                .args(["-c", "pack.writeReverseIndex=false", "index-pack", "-o"])
                .args([&new, &pack]);
            git.run("index-pack", LOCAL_TIMEOUT, None, command).await?;
            File::open(&new)
                .and_then(|file| file.sync_all())
                .and_then(|()| fs::rename(&new, &index))
                .map_err(mirror_error)?;
        }
        for path in fs::read_dir(&packs)
            .map_err(mirror_error)?
            .flatten()
            .map(|entry| entry.path())
        {
            if !names.iter().any(|name| path.file_stem() == Some(name.as_ref())) {
                fs::remove_file(path).map_err(mirror_error)?;
            }
        }
        let refs = self
            .repository
            .refs
            .iter()
            .map(|(name, id)| format!("{id} {name}\n"));
        ensure_file(mirror, "packed-refs", &String::from_iter(refs), 0o600).await?;
        Ok(())
    }
}

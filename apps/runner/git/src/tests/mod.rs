//! Repositories as people have them.

mod caches;
mod formats;
mod local;
mod parts;
mod refs;
mod servers;
mod sizes;
mod ssh;

use super::*;
use crate::testing::Repository;
use std::io::Write;
use std::process::Stdio;

/// A folder for repositories, and the caches of a node.
struct Bed {
    scratch: tempfile::TempDir,
    git: Git,
}

impl Bed {
    fn new() -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let git = Git::new(scratch.path().join("cache"));
        Bed { scratch, git }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn repository(&self, name: &str) -> Repository {
        Repository::new(self.path(name))
    }

    /// Fetches and exports into a new folder, as a build does.
    async fn source(&self, url: &str, commit: &SourceId, reference: &str) -> Result<PathBuf, GitError> {
        self.git.fetch(url, commit, reference).await?;
        let tree = self.path(&uuid::Uuid::new_v4().to_string());
        std::fs::create_dir(&tree).unwrap();
        self.git.export(url, commit, &tree).await?;
        Ok(tree)
    }

    async fn deploy(&self, url: &str, reference: &str) -> Result<PathBuf, GitError> {
        let commit = self.git.resolve(url, reference).await?;
        self.source(url, &commit, reference).await
    }
}

fn read(tree: &Path, name: &str) -> String {
    std::fs::read_to_string(tree.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The Git LFS pointer for a file, and the id of its content.
fn pointer(content: &str) -> (String, String) {
    let id: String = Sha256::digest(content.as_bytes())
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let size = content.len();
    let text = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize {size}\n");
    (text, id)
}

/// Runs git in a repository with this input, and returns its output.
fn feed(repository: &Path, arguments: &[&str], input: &[u8]) -> String {
    let mut git = std::process::Command::new("git")
        .args(arguments)
        .current_dir(repository)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    git.stdin.take().unwrap().write_all(input).unwrap();
    let output = git.wait_with_output().unwrap();
    assert!(output.status.success(), "git {arguments:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

//! Limits on the size of a checkout and of a fetch. git stores equal files and directories once, so a pack of a few
//! kilobytes can describe terabytes: a tree is measured before any of it is written.

use super::command::{GitCli, OUTPUT_BYTES_MAX};
use super::{GitError, LOCAL_TIMEOUT};
use onward_statemachine::deployments::apps::SourceId;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

/// The limits of one checkout, including its submodules and Git LFS files.
const TREE_BYTES_MAX: u64 = 2 << 30;
const TREE_ENTRIES_MAX: u64 = 200_000;
/// The largest pack that one fetch may download.
const FETCH_BYTES_MAX: u64 = 2 << 30;
const FETCH_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The size of a checkout, as far as it has been measured.
#[derive(Debug, Default)]
pub struct TreeSize {
    entries: u64,
    bytes: u64,
}

impl TreeSize {
    /// Adds the tree of a commit. `git` is a command, without a subcommand yet, for the repository that has the commit.
    pub async fn add_tree(
        &mut self,
        cli: &GitCli,
        mut git: Command,
        commit: &SourceId,
    ) -> Result<(), GitError> {
        git.args(["ls-tree", "-r", "-t", "-l", "-z", commit.as_str()]);
        let mut entry = Vec::new();
        let mut listed = 0;
        let count = |chunk: &[u8]| {
            // The checkout reads a listing of the same paths into memory.
            listed += chunk.len();
            if listed > OUTPUT_BYTES_MAX {
                return Err(too_large(&format!(
                    "{} MiB of path names",
                    OUTPUT_BYTES_MAX >> 20
                )));
            }
            for part in chunk.split_inclusive(|byte| *byte == 0) {
                entry.extend_from_slice(part);
                if part.ends_with(&[0]) {
                    self.add_entry(&entry)?;
                    entry.clear();
                }
            }
            Ok(())
        };
        cli.stream("ls-tree", LOCAL_TIMEOUT, None, git, count).await
    }

    /// Adds `MODE TYPE ID SIZE<tab>PATH`. Directories and submodules have `-` as their size.
    fn add_entry(&mut self, entry: &[u8]) -> Result<(), GitError> {
        self.entries += 1;
        if self.entries > TREE_ENTRIES_MAX {
            return Err(too_large(&format!("{TREE_ENTRIES_MAX} files and directories")));
        }
        let entry = String::from_utf8_lossy(entry);
        let size = entry.split_ascii_whitespace().nth(3);
        self.add_bytes(size.and_then(|size| size.parse().ok()).unwrap_or(0))
    }

    pub(super) fn add_bytes(&mut self, bytes: u64) -> Result<(), GitError> {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > TREE_BYTES_MAX {
            return Err(too_large(&format!("{} GiB of files", TREE_BYTES_MAX >> 30)));
        }
        Ok(())
    }
}

fn too_large(limit: &str) -> GitError {
    GitError::Refused(format!(
        "the commit is too large to check out (maximum {limit}); remove files from the repository, or deploy an image"
    ))
}

/// Resolves when the pack that git is downloading into a cache exceeds the limit. git itself has no such limit.
pub(super) async fn oversized_download(cache: &Path) -> GitError {
    loop {
        tokio::time::sleep(FETCH_CHECK_INTERVAL).await;
        let files = std::fs::read_dir(cache.join("objects/pack"));
        let downloaded: u64 = files
            .into_iter()
            .flatten()
            .flatten()
            .filter(|file| file.file_name().to_string_lossy().starts_with("tmp_"))
            .filter_map(|file| Some(file.metadata().ok()?.len()))
            .sum();
        if downloaded > FETCH_BYTES_MAX {
            return GitError::Refused(format!(
                "the fetch is too large (maximum {} GiB); remove files from the repository, or deploy an image",
                FETCH_BYTES_MAX >> 30
            ));
        }
    }
}

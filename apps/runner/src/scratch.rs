//! Temporary files in the runner's directory.

use onward_runner_host::logs::aside;
use std::path::PathBuf;

const PREFIX: &str = "passing-";

#[derive(Clone)]
pub(crate) struct Scratch {
    pub(crate) directory: PathBuf,
}

impl Scratch {
    /// A new path, whose file the caller removes.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory
            .join(format!("{PREFIX}{}.tar", uuid::Uuid::new_v4()))
    }

    pub(crate) fn file(&self) -> TempFile {
        TempFile(self.path())
    }

    /// Removes what an earlier process left behind.
    pub(crate) fn clean(&self) {
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        for entry in entries {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) {
                let _ = std::fs::remove_file(entry.path()).or_else(|_| std::fs::remove_dir_all(entry.path()));
            }
        }
    }
}

/// A directory that is removed when it is dropped, unless it was renamed.
pub(crate) struct TempDirectory(pub(crate) PathBuf);

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let path = std::mem::take(&mut self.0);
        // A large tree takes too long for an async task. What remains after a failure is removed at the next start.
        let _ = std::thread::Builder::new().spawn(move || onward_runner_host::files::remove_tree(&path));
    }
}

/// A file that is removed when it is dropped.
pub(crate) struct TempFile(pub(crate) PathBuf);

impl Drop for TempFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
        // Left by the rotation of a long output.
        let _ = std::fs::remove_file(aside(&self.0));
    }
}

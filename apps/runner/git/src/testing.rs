//! A repository for the tests of this crate and of those that build on it.

#![allow(clippy::unwrap_used, reason = "only tests use this module")]

use onward_statemachine::deployments::apps::SourceId;
use std::path::PathBuf;

/// A git repository with a work tree, on branch `main`.
pub struct Repository {
    folder: PathBuf,
}

impl Repository {
    pub fn new(folder: PathBuf) -> Self {
        std::fs::create_dir_all(&folder).unwrap();
        let repository = Repository { folder };
        repository.git(&["init", "--quiet", "--initial-branch=main"]);
        repository
    }

    pub fn url(&self) -> String {
        format!("file://{}", self.folder.display())
    }

    pub fn git(&self, arguments: &[&str]) -> String {
        let output = std::process::Command::new("git")
            .args(["-c", "user.name=test", "-c", "user.email=test@example.org"])
            .args(arguments)
            .current_dir(&self.folder)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .output()
            .unwrap();
        assert!(output.status.success(), "git {arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    /// Writes files and commits them.
    pub fn commit(&self, files: &[(&str, &str)]) -> SourceId {
        for (name, content) in files {
            let path = self.folder.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--message", "change"]);
        SourceId::parse(&self.git(&["rev-parse", "HEAD"])).unwrap()
    }
}

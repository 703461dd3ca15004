//! Repositories on this machine, by their paths. Declaring an app must not give access to files that only the server
//! can read: all that such a repository has, or leads to by links, alternates and submodules, is read by the user of
//! apps.
//!
//! `git fetch` reads a repository through a separate program, `git upload-pack`, which runs as that user. Files that
//! git would read itself, bundles and those of Git LFS, are passed on by a process of that user.

use super::command::{CONFIGURATION, GitCli, ensure_file};
use super::lfs::Pointer;
use super::submodules::is_local;
use super::{FETCH_TIMEOUT, Git, GitError, RESOLVE_TIMEOUT};
use onward_runner_host::permissions::READERS_HOME;
use onward_runner_host::user::User;
use onward_statemachine::deployments::apps;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// The first bytes of a bundle (gitformat-bundle(5)).
const BUNDLE: &[u8] = b"# v";
/// The characters to percent-encode in the path of a URL.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'.')
    .remove(b'-')
    .remove(b'_');
/// git's messages when it cannot read a repository, or something that the repository refers to.
const UNREADABLE: [&str; 4] = [
    "does not appear to be a git repository",
    "alternate object path",
    "Permission denied",
    "No such file",
];

/// How git gets at a repository.
pub(super) struct Remote {
    /// The address to give to git.
    pub(super) address: String,
    /// Options of its command.
    pub(super) options: Vec<String>,
    /// For a repository on this machine: the path that named it, and the user who reads it.
    local: Option<(PathBuf, String)>,
    _copy: Option<Copy>,
}

/// A temporary file, removed on drop.
struct Copy(PathBuf);

impl Drop for Copy {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// The path of a repository on this machine.
fn path_of(repository: &str) -> Option<PathBuf> {
    let path = match repository.strip_prefix("file://") {
        Some(path) => percent_decode_str(path).decode_utf8_lossy().into_owned(),
        None => repository.to_owned(),
    };
    is_local(repository).then(|| PathBuf::from(path))
}

/// A user other than this process's, who reads repositories on this machine.
pub(super) struct ReadingUser {
    words: Vec<String>,
    home: PathBuf,
}

impl Git {
    /// How to get at a repository, wherever it is.
    pub(super) async fn remote(&self, repository: &str) -> Result<Remote, GitError> {
        let mut remote = Remote {
            address: repository.to_owned(),
            options: Vec::new(),
            local: None,
            _copy: None,
        };
        if let Some(app) = apps::pushed_to(repository) {
            let hosted = self.hosted.as_ref().ok_or_else(|| {
                GitError::Io(
                    "cannot open the local mirror of the repository".to_owned(),
                    std::io::Error::other("this node does not host repositories"),
                )
            })?;
            let mirror = hosted.mirror(&app).await?;
            remote.address = format!("file://{}", utf8_percent_encode(&mirror.to_string_lossy(), PLAIN));
            return Ok(remote);
        }
        let Some(path) = path_of(repository) else {
            return Ok(remote);
        };
        let (user, reader) = self.reader(&path).await?;
        if let Some(reader) = reader {
            match self.bundle(&reader, &path).await? {
                Some(copy) => {
                    remote.address = copy.0.display().to_string();
                    remote._copy = Some(copy);
                }
                None => {
                    // Given a plain path, git would look there itself.
                    let path = path.to_string_lossy();
                    remote.address = format!("file://{}", utf8_percent_encode(&path, PLAIN));
                    remote
                        .options
                        .push(format!("--upload-pack={}", reader.upload_pack()));
                }
            }
        }
        remote.local = Some((path, user.name().to_owned()));
        Ok(remote)
    }

    /// The user who reads a path of this machine, and a reader if that is not this process's user.
    async fn reader(&self, path: &Path) -> Result<(User, Option<ReadingUser>), GitError> {
        let Some(users) = &self.users else {
            return Ok((User::own(), None));
        };
        if users.own_folder_has(path) {
            return Err(GitError::Own(path.to_owned()));
        }
        let user = users.ready().await?;
        let words = user.words();
        if words.is_empty() {
            return Ok((user, None));
        }
        let home = match user.is_own() {
            true => self.folder.clone(),
            false => users.folder().join(READERS_HOME),
        };
        if !user.is_own() {
            ensure_file(&home, ".gitconfig", CONFIGURATION, 0o644).await?;
        }
        Ok((user, Some(ReadingUser { words, home })))
    }

    /// A copy of the bundle at `path`, if there is one.
    async fn bundle(&self, reader: &ReadingUser, path: &Path) -> Result<Option<Copy>, GitError> {
        if !path.is_file() {
            return Ok(None);
        }
        let mut command = reader.program(&self.cli, "head");
        command.args(["--bytes=3", "--"]).arg(path);
        let begins = self.cli.run("bundle", RESOLVE_TIMEOUT, None, command).await;
        if !begins.is_ok_and(|bytes| bytes == BUNDLE) {
            return Ok(None);
        }
        let copy = Copy(self.folder.join(format!("{}.part", uuid::Uuid::new_v4())));
        self.read(reader, path, &copy.0).await?;
        Ok(Some(copy))
    }

    /// Copies a file that the reader may read.
    async fn read(&self, reader: &ReadingUser, path: &Path, to: &Path) -> Result<(), GitError> {
        let failed = |error| GitError::Io(format!("cannot copy {}", path.display()), error);
        let mut command = reader.program(&self.cli, "cat");
        command
            .arg("--")
            .arg(path)
            .stdout(File::create(to).map_err(failed)?);
        let copied = self.cli.run("copy", FETCH_TIMEOUT, None, command).await;
        copied.map(drop)
    }

    /// Where a repository on this machine keeps its files in Git LFS, if this process is to read them.
    pub(super) async fn lfs_of(&self, repository: &str) -> Result<Option<PathBuf>, GitError> {
        let Some(path) = path_of(repository) else {
            return Ok(None);
        };
        match self.reader(&path).await? {
            (_, None) => Ok(self.lfs_at(&path, self.cli.git()).await.ok()),
            _ => Ok(None),
        }
    }

    /// Copies these files from a repository on this machine into `kept`, if another user is to read them.
    pub(super) async fn copy_lfs(
        &self,
        repository: &str,
        pointers: &[Pointer],
        kept: &Path,
    ) -> Result<bool, GitError> {
        let Some(path) = path_of(repository) else {
            return Ok(false);
        };
        let (_, Some(reader)) = self.reader(&path).await? else {
            return Ok(false);
        };
        let store = self.lfs_at(&path, reader.program(&self.cli, "git")).await?;
        for pointer in pointers {
            let copy = pointer.place(kept);
            let made = copy.parent().map_or(Ok(()), std::fs::create_dir_all);
            made.map_err(|error| GitError::Io(format!("cannot create {}", copy.display()), error))?;
            self.read(&reader, &pointer.place(&store), &copy).await?;
        }
        Ok(true)
    }

    /// Where `git` finds these files of the repository at `path`.
    async fn lfs_at(&self, path: &Path, mut git: Command) -> Result<PathBuf, GitError> {
        git.arg("-C").arg(path).args(["rev-parse", "--git-common-dir"]);
        let answer = self.cli.run("rev-parse", RESOLVE_TIMEOUT, None, git).await?;
        let folder = OsStr::from_bytes(answer.trim_ascii_end());
        Ok(path.join(folder).join("lfs/objects"))
    }
}

impl ReadingUser {
    /// A program that runs as this user.
    fn program(&self, cli: &GitCli, name: &str) -> Command {
        let mut words = self.words.iter().map(String::as_str).chain([name]);
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words);
        let mut command = cli.here(command);
        command.env("HOME", &self.home);
        command
    }

    /// The program that hands out a repository, as text for a shell.
    fn upload_pack(&self) -> String {
        let home = self.home.to_string_lossy().replace('\'', r"'\''");
        format!("HOME='{home}' {} git upload-pack", self.words.join(" "))
    }
}

impl Remote {
    /// Adds the remedy to an error about this repository.
    pub(super) fn with_remedy(&self, error: GitError) -> GitError {
        let (GitError::Failed { what, message }, Some((path, user))) = (&error, &self.local) else {
            return error;
        };
        if !UNREADABLE.iter().any(|words| message.contains(words)) {
            return error;
        }
        let path = path.display();
        GitError::Failed {
            what,
            message: format!(
                "{message}. A local repository must exist on each node, and the app user `{user}` must be \
                 able to read it and everything it references. Run `chmod -R o+rX {path}`, and `chmod o+x` \
                 on its parent directories"
            ),
        }
    }
}

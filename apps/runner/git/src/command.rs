//! Running git: its environment, its deadlines, and its termination.

use super::credentials::{self, Logins};
use super::error::{GitError, explain};
use super::ssh::{KNOWN_HOSTS, Ssh};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use onward_node::Live;
use onward_node::permissions::change_mode;
use onward_runner_host::environment;
use onward_runner_host::processes;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

/// The user configuration that git reads. `safe.directory` has to stand in a file: the process that serves a local
/// repository reads no other setting. An app that names a repository counts it as safe.
///
/// The ignored faults are those that old versions of git and its relatives made in dates, names and the notation of modes.
/// They change no file. A fault that could place a file outside of the tree is still refused.
pub(super) const CONFIGURATION: &str = "# Written by Onward for its own calls of git.
[safe]
\tdirectory = *
[core]
\thooksPath = /dev/null
\tbigFileThreshold = 64m
[gc]
\tauto = 0
[maintenance]
\tauto = false
[http]
\tlowSpeedLimit = 1
\tlowSpeedTime = 30
[transfer]
\tfsckObjects = true
[fetch]
\tunpackLimit = 1
[fetch \"fsck\"]
\tbadDate = ignore
\tbadDateOverflow = ignore
\tbadEmail = ignore
\tbadName = ignore
\tbadTimezone = ignore
\tmissingEmail = ignore
\tmissingNameBeforeEmail = ignore
\tmissingSpaceBeforeDate = ignore
\tmissingSpaceBeforeEmail = ignore
\tmultipleAuthors = ignore
\tnulInCommit = ignore
\tzeroPaddedDate = ignore
\tzeroPaddedFilemode = ignore
";

/// The node's environment variables that git gets when it talks to servers: proxies, certificate authorities and the
/// ssh agent.
const PASSED_ON: [&str; 13] = [
    "http_proxy",
    "HTTP_PROXY",
    "https_proxy",
    "HTTPS_PROXY",
    "all_proxy",
    "ALL_PROXY",
    "no_proxy",
    "NO_PROXY",
    "GIT_SSL_CAINFO",
    "GIT_SSL_CAPATH",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "SSH_AUTH_SOCK",
];

/// The variable that marks the processes of git.
const MARK: &str = "ONWARD_GIT";
/// The most that is kept of git's standard error, in bytes.
const SAID_MAX: usize = 64 * 1024;
/// The most output of git that is read into memory. A git server decides how much some commands print.
pub(super) const OUTPUT_BYTES_MAX: usize = 32 << 20;
/// git's largest single allocation. A small delta can describe an object of any size; git streams large files that are
/// stored whole.
const ALLOCATION_MAX: &str = "512m";

/// How git is run on this node.
#[derive(Debug, Clone)]
pub struct GitCli {
    home: PathBuf,
    /// Logins for https.
    pub(super) credentials: Live<Option<Logins>>,
    pub(super) ssh: Live<Ssh>,
    /// The variables that git gets from this process: `PATH` always, the rest when it talks to servers.
    pub(super) environment: BTreeMap<&'static str, OsString>,
}

impl GitCli {
    /// `home` is git's home directory. Its path also marks the processes, so that a restarted node finds them.
    pub fn new(home: PathBuf) -> Self {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let mut environment: BTreeMap<_, _> = PASSED_ON
            .iter()
            .filter_map(|name| Some((*name, set(name)?)))
            .collect();
        let path = set("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into());
        environment.insert("PATH", path);
        // git may be built with a TLS library that does not know these two.
        for (name, like) in [
            ("GIT_SSL_CAINFO", "SSL_CERT_FILE"),
            ("GIT_SSL_CAPATH", "SSL_CERT_DIR"),
        ] {
            if let (None, Some(value)) = (set(name), set(like)) {
                environment.insert(name, value);
            }
        }
        GitCli {
            home,
            credentials: Live::default(),
            ssh: Live::default(),
            environment,
        }
    }

    pub(super) fn without_credentials(&self) -> Self {
        GitCli {
            home: self.home.clone(),
            credentials: Live::default(),
            ssh: Live::default(),
            environment: self.environment.clone(),
        }
    }

    /// Makes the folder, the configuration and the file of known hosts.
    pub async fn prepare(&self) -> Result<(), GitError> {
        ensure_file(&self.home, ".gitconfig", CONFIGURATION, 0o600).await?;
        match &self.ssh.get().known_hosts {
            Some(hosts) => ensure_file(&self.home, KNOWN_HOSTS, hosts, 0o600).await,
            None => Ok(()),
        }
    }

    /// Ends the git processes that an earlier process of this node left running.
    pub(super) fn end_orphans(&self) {
        let mark = format!("{MARK}={}", self.home.display());
        for left in processes::marked(&mark)
            .iter()
            .filter(|left| left.value.is_empty())
        {
            let _ = killpg(Pid::from_raw(left.group.cast_signed()), Signal::SIGKILL);
        }
    }

    /// A git command for local work. No configuration of the machine or of a user is read.
    pub fn git(&self) -> Command {
        self.here(Command::new("git"))
    }

    /// A local git command that runs in a bare repository.
    pub fn git_in(&self, repository: &Path) -> Command {
        let mut command = self.git();
        command.arg("--git-dir").arg(repository);
        command
    }

    /// A local git command that writes out files for apps.
    pub(super) fn git_for_apps(&self) -> Command {
        self.here(environment::program("git"))
    }

    /// Gives a program the same environment as git.
    pub(super) fn here(&self, mut command: Command) -> Command {
        command.stdin(Stdio::null());
        self.set_up(&mut command, None);
        command
    }

    /// Applies the setup of every git command, including one that talks to `repository`.
    fn set_up(&self, command: &mut Command, repository: Option<&str>) {
        command
            .env_clear()
            .env("PATH", &self.environment["PATH"])
            .env("LANG", "C.UTF-8")
            .env("HOME", &self.home)
            .env(MARK, &self.home)
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("GIT_SSH_COMMAND", self.ssh.get().command(&self.home, repository))
            .env("GIT_ALLOW_PROTOCOL", "file:https:ssh:git")
            .env("GIT_ADVICE", "0")
            .env("GIT_ALLOC_LIMIT", ALLOCATION_MAX)
            .current_dir("/")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
    }

    /// A git command that talks to a repository, with the node's proxies, authorities, logins and keys.
    pub(super) async fn remote(&self, repository: &str) -> Result<Command, GitError> {
        let mut command = match self.ssh.get().program(repository).await? {
            Some(mut with_key) => {
                self.set_up(&mut with_key, Some(repository));
                with_key
            }
            None => self.git(),
        };
        command.envs(&self.environment);
        if let Some(logins) = &*self.credentials.get() {
            credentials::give(&mut command, logins, repository).await?;
        }
        Ok(command)
    }

    /// Runs a command and returns its output. `about` is the repository that it talks to, if any.
    pub async fn run(
        &self,
        what: &'static str,
        after: Duration,
        about: Option<&str>,
        command: Command,
    ) -> Result<Vec<u8>, GitError> {
        self.run_limited(what, after, about, command, OUTPUT_BYTES_MAX)
            .await
    }

    /// As [`GitCli::run`], but stops the command once its output exceeds `bytes_max`.
    pub async fn run_limited(
        &self,
        what: &'static str,
        after: Duration,
        about: Option<&str>,
        command: Command,
        bytes_max: usize,
    ) -> Result<Vec<u8>, GitError> {
        let mut output = Vec::new();
        let append = |chunk: &[u8]| {
            if output.len() + chunk.len() > bytes_max {
                let limit = bytes_max.div_ceil(1 << 20);
                return Err(GitError::Refused(format!(
                    "the output of git {what} is too large (maximum {limit} MiB); the repository has too many refs or files"
                )));
            }
            output.extend_from_slice(chunk);
            Ok(())
        };
        self.stream(what, after, about, command, append).await?;
        Ok(output)
    }

    /// Runs a command and passes its output to `consume`, whose first error stops the command.
    pub(super) async fn stream(
        &self,
        what: &'static str,
        after: Duration,
        about: Option<&str>,
        mut command: Command,
        mut consume: impl FnMut(&[u8]) -> Result<(), GitError>,
    ) -> Result<(), GitError> {
        let mut child = command.spawn().map_err(GitError::Spawn)?;
        let mut group = Group(child.id());
        let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
        let output = async {
            let Some(mut stdout) = stdout else { return Ok(()) };
            let mut chunk = Vec::with_capacity(64 << 10);
            while stdout.read_buf(&mut chunk).await.map_err(GitError::Spawn)? > 0 {
                consume(&chunk)?;
                chunk.clear();
            }
            Ok::<_, GitError>(())
        };
        let exit = async {
            let (said, status) = tokio::join!(last_of(stderr), child.wait());
            Ok::<_, GitError>((said, status.map_err(GitError::Spawn)?))
        };
        let ((), (said, status)) = tokio::time::timeout(after, futures::future::try_join(output, exit))
            .await
            .map_err(|_| GitError::TimedOut { what, after })??;
        group.0 = None;
        if status.success() {
            return Ok(());
        }
        let mut message = explain(&said, about);
        if message.is_empty() {
            message = status.to_string();
        }
        Err(GitError::Failed { what, message })
    }
}

/// Ensures that a file in a directory has this text and this mode.
pub async fn ensure_file(home: &Path, name: &str, text: &str, mode: u32) -> Result<(), GitError> {
    let failed = |error| GitError::Io(format!("cannot create {}", home.display()), error);
    let file = home.join(name);
    if tokio::fs::read(&file)
        .await
        .is_ok_and(|there| there == text.as_bytes())
    {
        // Version 0.2.0 may have removed permissions at a restart.
        return change_mode(&file, |_| mode).map_err(failed);
    }
    tokio::fs::create_dir_all(home).await.map_err(failed)?;
    // Another git may be reading the file.
    let new = home.join(format!("{}.part", uuid::Uuid::new_v4()));
    tokio::fs::write(&new, text).await.map_err(failed)?;
    let mode = Permissions::from_mode(mode);
    tokio::fs::set_permissions(&new, mode).await.map_err(failed)?;
    tokio::fs::rename(&new, &file).await.map_err(failed)
}

/// The last bytes that come through a pipe.
async fn last_of(pipe: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let Some(mut pipe) = pipe else {
        return Vec::new();
    };
    let mut said = Vec::new();
    // Output that came before a read error is still worth reporting.
    while pipe.read_buf(&mut said).await.is_ok_and(|count| count > 0) {
        if said.len() > 2 * SAID_MAX {
            said.drain(..said.len() - SAID_MAX);
        }
    }
    said
}

/// git with its helpers, which end with this value when git is no longer waited for.
struct Group(Option<u32>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = killpg(Pid::from_raw(group.cast_signed()), Signal::SIGKILL);
        }
    }
}

/// Removes a killed git's leftovers from a repository that no other git works in: its locks, which would block every
/// later git, and incomplete packs.
pub(super) fn sweep(repository: &Path) {
    let is_lock = |name: &str| name.ends_with(".lock");
    remove(repository, is_lock, false);
    remove(&repository.join("refs"), is_lock, true);
    remove(
        &repository.join("objects/pack"),
        |name| name.starts_with("tmp_"),
        false,
    );
}

/// Removes the files of a folder that were left over, and with `deep` those of the folders in it.
fn remove(folder: &Path, left: fn(&str) -> bool, deep: bool) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if deep && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove(&entry.path(), left, deep);
        } else if entry.file_name().to_str().is_some_and(left) {
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

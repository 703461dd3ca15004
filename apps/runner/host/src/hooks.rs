//! Runs the site's hook programs, as the server's user.

use crate::environment;
use crate::logs::with_tail;
use crate::processes::exit;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// How long a hook may run.
pub const TIMEOUT: Duration = Duration::from_secs(300);
/// How much of each output stream is read.
pub const OUTPUT_BYTES_MAX: u64 = 32 << 10;

/// A hook that is about to run.
pub struct Hook {
    command: Command,
}

/// Kills the hook's children too, if the hook times out or is cancelled.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}

impl Hook {
    pub fn new(program: impl AsRef<OsStr>) -> Self {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("PATH", environment::path())
            .env("LANG", "C.UTF-8")
            .envs(std::env::var_os("HOME").map(|home| ("HOME", home)))
            .current_dir("/")
            .stdin(Stdio::null())
            .process_group(0);
        Hook { command }
    }

    pub fn args(mut self, args: &[&str]) -> Self {
        self.command.args(args);
        self
    }

    pub fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.command.env(name, value);
        self
    }

    /// Returns the standard output. An error has the exit status and quotes only standard error.
    pub async fn output(self) -> Result<String, String> {
        self.execute(false).await
    }

    /// As [`Hook::output`], but an error quotes both output streams.
    pub async fn run(self) -> Result<(), String> {
        self.execute(true).await.map(drop)
    }

    async fn execute(mut self, merges_streams: bool) -> Result<String, String> {
        let program = Path::new(self.command.as_std().get_program())
            .display()
            .to_string();
        let failed = |error: io::Error| format!("cannot run {program}: {error}");
        // Unlike pipes, files are not held open by what the hook leaves running in the background.
        let output = tempfile::tempfile().map_err(failed)?;
        let errors = if merges_streams {
            output.try_clone()
        } else {
            tempfile::tempfile()
        };
        let errors = errors.map_err(failed)?;
        self.command
            .stdout(output.try_clone().map_err(failed)?)
            .stderr(errors.try_clone().map_err(failed)?);
        let mut child = self.command.spawn().map_err(|error| {
            // The system reports a missing interpreter as if the script itself were missing.
            if error.kind() == io::ErrorKind::NotFound && Path::new(&program).is_file() {
                return format!("cannot run {program}: the interpreter in its `#!` line does not exist, or the file has Windows line endings");
            }
            failed(error)
        })?;
        let mut group = ProcessGroup(child.id().map(|id| Pid::from_raw(id.cast_signed())));
        let how = match tokio::time::timeout(TIMEOUT, child.wait()).await {
            Err(_) => format!("it timed out after {} s", TIMEOUT.as_secs()),
            Ok(status) => {
                group.0 = None;
                let status = status.map_err(failed)?;
                if status.success() {
                    return Ok(String::from_utf8_lossy(&tail(output).map_err(failed)?).into_owned());
                }
                exit(status.code().unwrap_or(128 + status.signal().unwrap_or_default()))
            }
        };
        Err(with_tail(&how, &tail(errors).map_err(failed)?))
    }
}

fn tail(mut file: File) -> io::Result<Vec<u8>> {
    let start = file.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

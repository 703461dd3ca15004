//! Why a command did not do what was asked, and the exit code that says so.

use std::fmt;
use std::io;
use std::path::Path;

/// Exit codes, for `--help`.
pub const EXIT_CODES: &str = "Exit codes:
  0  success
  1  request rejected, or object not found
  2  invalid usage or input file
  3  cluster unreachable or without quorum; nothing was changed
  4  outcome unknown; the command may have succeeded, and the error explains how to check
  5  the cluster is available, but an alarm needs attention (`status` and `cluster status` only)";

/// Why a command did not do what was asked.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The cluster refused the request, or the object does not exist.
    Refused(String),
    /// The arguments, or what they point to, make no sense.
    Usage(String),
    /// Nothing was done: no node answered, or the cluster has no majority.
    Unreachable(String),
    /// The outcome is unknown: the request may have taken effect.
    Unknown(String),
    /// The output shows an alarm, though the cluster serves.
    Alarmed,
    /// A remote command exited with this status, and has printed its own error.
    Exited(u8),
    /// Writing to standard output failed.
    Output(io::Error),
}

impl Failure {
    /// The number of the exit code.
    pub(crate) fn code(&self) -> u8 {
        match self {
            Failure::Refused(_) => 1,
            Failure::Usage(_) => 2,
            Failure::Unreachable(_) => 3,
            Failure::Unknown(_) => 4,
            Failure::Alarmed => 5,
            Failure::Exited(status) => *status,
            // The reader of the pipe closed it on purpose, as `head` does.
            Failure::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => 0,
            Failure::Output(_) => 1,
        }
    }

    /// A command that loses the cluster while it waits for its own request must not report that nothing was changed.
    pub(crate) fn after(self, has_written: bool) -> Self {
        match self {
            Failure::Unreachable(message) if has_written => Failure::Unknown(format!(
                "{message}; the cluster had already accepted a request of this command, so check its result before you retry"
            )),
            failure => failure,
        }
    }

    /// The same failure, with `more` appended to its message.
    pub(crate) fn and(mut self, more: &str) -> Self {
        match &mut self {
            Failure::Refused(message)
            | Failure::Usage(message)
            | Failure::Unreachable(message)
            | Failure::Unknown(message) => message.push_str(more),
            Failure::Alarmed | Failure::Exited(_) | Failure::Output(_) => {}
        }
        self
    }

    /// A usage failure.
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Failure::Usage(message.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Refused(message)
            | Failure::Usage(message)
            | Failure::Unreachable(message)
            | Failure::Unknown(message) => f.write_str(message),
            Failure::Alarmed => f.write_str("the cluster has an active alarm"),
            Failure::Exited(status) => write!(f, "the command exited with status {status}"),
            Failure::Output(error) => write!(f, "cannot write to standard output: {error}"),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Failure::Output(error)
    }
}

/// The result of a command.
pub(crate) type Result<T = ()> = std::result::Result<T, Failure>;

/// Whether a file of this name may be written: there is none yet, or it may be overwritten.
pub(crate) fn may_write(path: &Path, force: bool) -> Result {
    let rule = match path {
        path if path.is_dir() => "is a directory; specify a file name",
        path if path.exists() && !force => {
            "file already exists; choose another name, or pass --force to overwrite it"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("{}: {rule}", path.display())))
}

/// A temporary file in the folder of `path`, to be renamed to it once it is whole.
pub(crate) fn temporary_for(path: &Path) -> io::Result<tempfile::NamedTempFile> {
    temporary_with_mode(path, 0o666)
}

/// As [`temporary_for`], for a file that only its owner may read.
pub(crate) fn private_temporary_for(path: &Path) -> io::Result<tempfile::NamedTempFile> {
    temporary_with_mode(path, 0o600)
}

fn temporary_with_mode(path: &Path, mode: u32) -> io::Result<tempfile::NamedTempFile> {
    let folder = match path.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    };
    crate::shell::platform::temporary_builder(mode)
        .prefix(".onward-")
        .tempfile_in(folder)
}

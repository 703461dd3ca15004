//! Linux and macOS.

mod job;

pub(crate) use job::{Job, Signals};

use nix::sys::termios::{LocalFlags, SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};
use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use tokio::io::Interest;
use tokio::net::unix::pipe::Sender;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The program that opens a link or a file in the user's browser.
pub(crate) const OPENER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};
/// The variable with the user's home directory.
pub(crate) const HOME: &str = "HOME";

pub(crate) fn host_name() -> String {
    let name = nix::unistd::gethostname().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// For a user whose name is not in the environment.
pub(crate) fn user_id() -> String {
    nix::unistd::geteuid().to_string()
}

/// Options that create a file which only its owner can read.
pub(crate) fn private_options() -> OpenOptions {
    let mut options = File::options();
    options.mode(0o600);
    options
}

pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Gives a file to the owner of a directory, if this user may.
pub(crate) fn give_to_owner_of(file: &File, directory: &Path) {
    if let Ok(owner) = directory.metadata() {
        let _ = std::os::unix::fs::fchown(file, Some(owner.uid()), Some(owner.gid()));
    }
}

pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    std::fs::set_permissions(path, Permissions::from_mode(mode))
}

/// The permission bits that a file has in an uploaded archive.
pub(crate) fn mode(metadata: &Metadata) -> u32 {
    metadata.mode() & 0o777
}

pub(crate) fn temporary_builder(mode: u32) -> tempfile::Builder<'static, 'static> {
    let mut builder = tempfile::Builder::new();
    builder.permissions(Permissions::from_mode(mode));
    builder
}

pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// The file whose lock stands for a directory.
pub(crate) fn directory_lock(path: &Path) -> io::Result<File> {
    File::open(path)
}

fn output() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

/// Whether standard output is a file that all users can read.
pub(crate) fn others_read_output() -> bool {
    let found = output().and_then(|file| file.metadata());
    found.is_ok_and(|found| found.is_file() && found.mode() & 0o004 != 0)
}

/// Ends when standard output is a pipe whose reader is gone.
pub(crate) async fn output_closed() {
    let is_pipe = |file: &File| file.metadata().is_ok_and(|it| it.file_type().is_fifo());
    // The pipe's flags, which other processes may share, stay as they are.
    if let Some(Ok(pipe)) = output().ok().filter(is_pipe).map(Sender::from_file_unchecked)
        && pipe.ready(Interest::ERROR).await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}

/// Changes the terminal at standard input until dropped.
pub(crate) struct TerminalMode(Termios);

impl TerminalMode {
    pub(crate) fn without_echo() -> Option<Self> {
        Self::change(|mode| mode.local_flags.remove(LocalFlags::ECHO))
    }

    /// Passes on all keys, including Ctrl-C.
    pub(crate) fn raw() -> Option<Self> {
        Self::change(cfmakeraw)
    }

    fn change(change: fn(&mut Termios)) -> Option<Self> {
        let before = tcgetattr(io::stdin()).ok()?;
        let mut changed = before.clone();
        change(&mut changed);
        tcsetattr(io::stdin(), SetArg::TCSANOW, &changed).ok()?;
        Some(TerminalMode(before))
    }
}

impl Drop for TerminalMode {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), SetArg::TCSANOW, &self.0);
    }
}

/// Changes of the terminal's size.
pub(crate) struct Resizes(Signal);

impl Resizes {
    pub(crate) fn listen() -> Option<Self> {
        signal(SignalKind::window_change()).ok().map(Resizes)
    }

    pub(crate) async fn next(&mut self) {
        self.0.recv().await;
    }
}

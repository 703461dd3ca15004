//! Windows. Files have no modes, and inherit the permissions of their directory.

use crossterm_winapi::{ConsoleMode, Handle};
use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

pub(crate) const OPENER: &str = "explorer";
pub(crate) const HOME: &str = "USERPROFILE";

// The input flags of `SetConsoleMode`.
const PROCESSED_INPUT: u32 = 0x1;
const LINE_INPUT: u32 = 0x2;
const ECHO_INPUT: u32 = 0x4;
const VIRTUAL_TERMINAL_INPUT: u32 = 0x200;

pub(crate) fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}

pub(crate) fn user_id() -> String {
    std::env::var("USERNAME").unwrap_or_else(|_| "unknown".to_owned())
}

pub(crate) fn private_options() -> OpenOptions {
    File::options()
}

pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)
}

pub(crate) fn give_to_owner_of(_: &File, _: &Path) {}

pub(crate) fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// Any file may be a script that the app runs.
pub(crate) fn mode(_: &Metadata) -> u32 {
    0o755
}

pub(crate) fn temporary_builder(_: u32) -> tempfile::Builder<'static, 'static> {
    tempfile::Builder::new()
}

/// A directory cannot be opened as a file.
pub(crate) fn sync_directory(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn directory_lock(path: &Path) -> io::Result<File> {
    File::create(path.with_added_extension("lock"))
}

pub(crate) fn others_read_output() -> bool {
    false
}

/// Only the next write finds out.
pub(crate) async fn output_closed() {
    std::future::pending::<()>().await;
}

pub(crate) struct TerminalMode(ConsoleMode, u32);

impl TerminalMode {
    pub(crate) fn without_echo() -> Option<Self> {
        Self::change(|mode| mode & !ECHO_INPUT)
    }

    pub(crate) fn raw() -> Option<Self> {
        Self::change(|mode| mode & !(PROCESSED_INPUT | LINE_INPUT | ECHO_INPUT) | VIRTUAL_TERMINAL_INPUT)
    }

    fn change(change: fn(u32) -> u32) -> Option<Self> {
        let console = ConsoleMode::from(Handle::input_handle().ok()?);
        let before = console.mode().ok()?;
        console.set_mode(change(before)).ok()?;
        Some(TerminalMode(console, before))
    }
}

impl Drop for TerminalMode {
    fn drop(&mut self) {
        let _ = self.0.set_mode(self.1);
    }
}

/// No signal reports a new size, so this polls.
pub(crate) struct Resizes(Option<(terminal_size::Width, terminal_size::Height)>);

impl Resizes {
    pub(crate) fn listen() -> Option<Self> {
        Some(Resizes(terminal_size::terminal_size()))
    }

    pub(crate) async fn next(&mut self) {
        while self.0 == terminal_size::terminal_size() {
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
        self.0 = terminal_size::terminal_size();
    }
}

fn unsupported() -> io::Error {
    let reason = "`onward kv lock` does not work on Windows, where a command could outlive its lock";
    io::Error::new(io::ErrorKind::Unsupported, reason)
}

pub(crate) enum Signals {}

impl Signals {
    pub(crate) fn listen() -> io::Result<Self> {
        Err(unsupported())
    }

    pub(crate) async fn next(&mut self) -> u8 {
        match *self {}
    }
}

pub(crate) enum Job {}

impl Job {
    pub(crate) fn start(_: Command) -> io::Result<Self> {
        Err(unsupported())
    }

    pub(crate) fn signal(&mut self, _: u8) {
        match *self {}
    }

    pub(crate) async fn wait(&mut self) -> io::Result<u8> {
        match *self {}
    }

    pub(crate) async fn stop(&mut self) {
        match *self {}
    }
}

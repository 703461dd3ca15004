//! Switches between the packaged binary and the releases that `onward cluster upgrade` has installed.

use crate::manager;
use onward_upgrade::{Installation, Process};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::sync::LazyLock;

/// `EX_TEMPFAIL`. The systemd units restart the service after it.
const RESTART_EXIT_CODE: u8 = 75;

static PROCESS: LazyLock<Process> = LazyLock::new(|| Process::current(crate::VERSION));

pub fn process() -> Process {
    PROCESS.clone()
}

/// Executes the release that is installed in the data directory, if there is one.
pub fn launch(data_dir: &Path, arguments: &[OsString]) -> std::io::Result<()> {
    Installation::new(data_dir).launch(&PROCESS, arguments)
}

/// Starts the stopped node again. systemd has to do that itself, because it holds the listening sockets.
pub fn restart(arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    if manager::is_systemd_service() {
        return Ok(ExitCode::from(RESTART_EXIT_CODE));
    }
    Err(anyhow::Error::new(PROCESS.restart(arguments)).context("cannot restart the packaged binary"))
}

//! `onward-site-test`: plays the operator of a whole site while faults strike, and checks what users rely on.
//!
//! A [`plan`] lists [`operations`], each with a [fault](faults) or none. [Clients](clients) write numbered records
//! throughout, and a [`ledger`] notes which of them must exist. After each step, the [`checks`] run.

mod checks;
mod clients;
mod faults;
mod host;
mod ledger;
mod members;
mod operations;
mod operator;
mod outside;
mod plan;
mod report;
mod run;
mod setup;
mod site;
mod timeline;

use anyhow::{Context, ensure};
use clap::Parser;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use tokio::signal::unix::{SignalKind, signal};

/// Operate a whole site while faults strike, and check that it keeps its users' data. Requires root.
///
/// Exits with status 0 if all checks pass.
#[derive(Debug, Parser)]
#[command(name = "onward-site-test", version, after_help = EXAMPLES)]
struct Options {
    /// The random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long to start new operations; the final checks follow
    #[arg(long, default_value_t = 15.0)]
    minutes: f64,
    /// Run the operations in this file, such as the `operations.txt` of an earlier run
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "minutes"])]
    replay: Option<PathBuf>,
    /// The binary to test
    #[arg(long)]
    binary: PathBuf,
    /// An earlier release. With an odd seed, the site starts on it and is upgraded
    #[arg(long, value_name = "BINARY")]
    upgrade_from: Option<PathBuf>,
    /// A Python interpreter that has ZEO
    #[arg(long, value_name = "PROGRAM")]
    python: PathBuf,
    /// The directory in which each run stores its results
    #[arg(long, default_value = "jepsen/store/site")]
    dir: PathBuf,
    /// After a failure, keep the site running until this program is interrupted
    #[arg(long)]
    hold: bool,
    /// The directory for the hosts' disks. Only the process in the sandbox has it.
    #[arg(long, hide = true)]
    disks: Option<PathBuf>,
}

const EXAMPLES: &str = "Examples:
  make site-test SEED=7 MINUTES=15
  make site-test REPLAY=jepsen/store/site/7/operations.txt
  scripts/site-test --seed 7 --hold";

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    let passed = match &options.disks {
        Some(disks) => Box::pin(run::run(&options, disks)).await?,
        None => run_in_sandbox()?,
    };
    Ok(ExitCode::from(u8::from(!passed)))
}

/// Runs this program again in namespaces of its own, so that it reaches no other server and leaves no process or mount.
fn run_in_sandbox() -> anyhow::Result<bool> {
    ensure!(
        nix::unistd::geteuid().is_root(),
        "the site test requires root, to create network namespaces and mount disks"
    );
    // After Ctrl-C, the test writes its report. This process must outlast it, and remove the directory.
    let _interrupts = signal(SignalKind::interrupt())?;
    // Sockets need a short path, and the users of teams must be able to follow it.
    let disks = tempfile::Builder::new().prefix("site-").tempdir_in("/tmp")?;
    // The shell is process 1, and reaps the processes of hosts that were switched off.
    let init = r#"ip link set lo up && mount -t tmpfs tmpfs /dev/shm && mount -t tmpfs -o mode=755 tmpfs "$0" && "$@"; exit $?"#;
    let status = Command::new("setpriv")
        .args([
            "--pdeathsig",
            "KILL",
            "unshare",
            "--net",
            "--ipc",
            "--pid",
            "--mount-proc",
        ])
        .args(["--kill-child", "bash", "-c", init])
        .arg(disks.path())
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .arg("--disks")
        .arg(disks.path())
        .status()
        .context("cannot run setpriv; run `make install-deps`")?;
    Ok(status.success())
}

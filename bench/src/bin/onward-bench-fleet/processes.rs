//! The processes below the benchmark. Both systems detach their tasks, so the benchmark adopts them to find and stop them.

use anyhow::Result;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use procfs::process::{Process, all_processes};
use std::collections::BTreeMap;

pub fn adopt_orphans() -> Result<()> {
    Ok(nix::sys::prctl::set_child_subreaper(true)?)
}

/// The command name of each live descendant.
pub fn descendants() -> Result<BTreeMap<u32, String>> {
    let stats = all_processes()?.filter_map(|process| process.and_then(|it| it.stat()).ok());
    let stats = BTreeMap::from_iter(stats.map(|stat| (stat.pid, stat)));
    let own = std::process::id().cast_signed();
    let is_below = |parent: i32| {
        std::iter::successors(Some(parent), |pid| Some(stats.get(pid)?.ppid)).any(|pid| pid == own)
    };
    let live = stats
        .values()
        .filter(|stat| stat.state != 'Z' && is_below(stat.ppid));
    Ok(live
        .map(|stat| (stat.pid.cast_unsigned(), stat.comm.clone()))
        .collect())
}

/// The proportional set size, which divides shared pages among the processes that map them.
pub fn proportional_mib(pid: u32) -> Result<f64> {
    let rollup = Process::new(pid.cast_signed())?.smaps_rollup()?.memory_map_rollup;
    let bytes: u64 = rollup.iter().filter_map(|map| map.extension.map.get("Pss")).sum();
    Ok(bytes as f64 / f64::from(1 << 20))
}

/// Kills all descendants when it is dropped.
pub struct Cleanup;

impl Drop for Cleanup {
    fn drop(&mut self) {
        while let Some(live) = descendants().ok().filter(|live| !live.is_empty()) {
            for pid in live.into_keys() {
                // It may have exited meanwhile.
                let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
            }
        }
        while waitpid(None, Some(WaitPidFlag::empty())).is_ok() {}
    }
}

//! Finds and identifies the processes of this machine in `/proc`.
//!
//! A process can exit between any two reads, so a process that cannot be read counts as gone.

use nix::sys::signal::Signal;
use procfs::process::{Process, Stat};
use procfs::{Current, Meminfo};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;

/// The identity of a process: its id, and when it started in clock ticks since boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pid {
    pub pid: u32,
    pub start_ticks: u64,
}

pub(crate) fn open(pid: u32) -> Option<Process> {
    Process::new(pid.cast_signed()).ok()
}

/// Each item holds a file descriptor, so callers must not collect them.
pub(crate) fn all() -> impl Iterator<Item = Process> {
    procfs::process::all_processes().into_iter().flatten().flatten()
}

/// `None` for a zombie, which has exited but is still listed. The state is the main thread's, and other threads may outlive it
/// and hold the process's files and ports.
fn living_stat(process: &Process) -> Option<Stat> {
    process
        .stat()
        .ok()
        .filter(|stat| !matches!(stat.state, 'Z' | 'X' | 'x') || stat.num_threads > 1)
}

/// The identity of a living process.
pub fn identify(pid: u32) -> Option<Pid> {
    let start_ticks = living_stat(&open(pid)?)?.starttime;
    Some(Pid { pid, start_ticks })
}

/// Whether this very process lives.
pub fn lives(process: Pid) -> bool {
    identify(process.pid) == Some(process)
}

/// An identity of this boot of the machine, since process ids and ticks begin again with each.
pub fn boot_id() -> String {
    procfs::sys::kernel::random::boot_id().unwrap_or_default()
}

/// The physical memory of this machine, or 0 if it is unknown.
pub fn memory_total_bytes() -> u64 {
    Meminfo::current().map_or(0, |info| info.mem_total)
}

/// The environment that a process was started with.
pub fn environment(pid: u32) -> io::Result<BTreeMap<OsString, OsString>> {
    let variables = Process::new(pid.cast_signed()).and_then(|process| process.environ());
    Ok(variables.map_err(io::Error::other)?.into_iter().collect())
}

/// Describes an exit status in words.
pub fn exit(code: i32) -> String {
    match code {
        0..=128 => format!("it exited with status {code}"),
        _ => match Signal::try_from(code - 128) {
            Ok(signal) => format!("it was ended by {signal}"),
            Err(_) => format!("it exited with status {code}"),
        },
    }
}

/// A living process whose environment has a variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkedProcess {
    pub process: Pid,
    pub group: u32,
    /// The text after the searched prefix.
    pub value: String,
}

impl MarkedProcess {
    pub(crate) fn of(process: &Process, value: String) -> Option<Self> {
        let stat = living_stat(process)?;
        Some(MarkedProcess {
            process: Pid {
                pid: stat.pid.cast_unsigned(),
                start_ticks: stat.starttime,
            },
            group: stat.pgrp.cast_unsigned(),
            value,
        })
    }

    /// Whether it leads its process group.
    pub fn leads(&self) -> bool {
        self.group == self.process.pid
    }
}

/// The living processes that have an environment variable beginning with `prefix` (`NAME=...`). Those of other users
/// are not seen.
pub fn marked(prefix: &str) -> Vec<MarkedProcess> {
    all()
        .filter_map(|process| MarkedProcess::of(&process, after_prefix(&process, prefix)?))
        .collect()
}

/// The rest of the environment variable that begins with `prefix` (`NAME=...`).
fn after_prefix(process: &Process, prefix: &str) -> Option<String> {
    let (name, start) = prefix.split_once('=')?;
    let value = process.environ().ok()?.remove(OsStr::new(name))?;
    let rest = value.as_bytes().strip_prefix(start.as_bytes())?;
    Some(String::from_utf8_lossy(rest).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::wait::{Id, WaitPidFlag, waitid};
    use std::io::Read;
    use std::process::{Command, Stdio};

    #[test]
    fn sees_itself() {
        let me = identify(std::process::id()).expect("this process lives");
        assert!(lives(me));
        assert!(!lives(Pid {
            start_ticks: me.start_ticks + 1,
            ..me
        }));
        assert!(!boot_id().is_empty());
    }

    #[test]
    fn a_process_with_an_odd_name_is_found_until_it_is_a_zombie() {
        let id = uuid::Uuid::new_v4();
        let mut child = Command::new("/bin/sh")
            .args(["-c", r"printf 'a) Z (\377' >/proc/$$/comm; echo; read line"])
            .env("MARK", format!("{id}=rest"))
            .env("BINARY", OsStr::from_bytes(b"\xff"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        let process = identify(child.id()).unwrap();
        let found = marked(&format!("MARK={id}"));
        assert_eq!(
            (found.len(), found[0].process, &*found[0].value),
            (1, process, "=rest")
        );

        child.kill().unwrap();
        let pid = nix::unistd::Pid::from_raw(child.id().cast_signed());
        waitid(Id::Pid(pid), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT).unwrap();
        assert!(open(process.pid).is_some() && !lives(process));
        child.wait().unwrap();
        assert!(!lives(process));
    }

    #[test]
    fn reads_the_size_of_memory() {
        assert!(memory_total_bytes() > 256 << 20);
    }
}

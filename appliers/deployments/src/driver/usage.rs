//! What the processes of instances use, and whether they go on, from one reading of `/proc`.

use super::procfs;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, SysconfVar, sysconf};
use onward_statemachine::deployments::instances::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

/// The length of a clock tick in `/proc`.
const TICK_MS: u64 = 10;

/// The processes of the machine at one moment.
pub(crate) struct Machine {
    /// By parent, and by process group.
    kin: BTreeMap<u32, Vec<u32>>,
    all: BTreeMap<u32, Entry>,
    /// The ports whose connections wait to be accepted, by network.
    waiting: BTreeMap<PathBuf, BTreeSet<u16>>,
}

struct Entry {
    start_ticks: u64,
    is_stopped: bool,
    ticks: u64,
    pages: u64,
}

/// The processes of an instance, together.
#[derive(Debug, Clone, Default)]
pub(crate) struct Usage {
    pids: BTreeSet<u32>,
    /// Resident memory; what several of them share counts for each.
    pub(crate) memory_bytes: u64,
    pub(crate) cpu_ms: u64,
    /// Whether a signal has stopped one of them.
    pub(crate) is_stopped: bool,
}

impl Machine {
    pub(crate) fn read() -> Machine {
        let (mut kin, mut all) = (BTreeMap::<u32, Vec<u32>>::new(), BTreeMap::new());
        for (pid, (related, entry)) in procfs::pids().filter_map(|pid| Some((pid, entry(pid)?))) {
            for other in related {
                kin.entry(other).or_default().push(pid);
            }
            all.insert(pid, entry);
        }
        Machine {
            kin,
            all,
            waiting: BTreeMap::new(),
        }
    }

    /// What an instance uses: its first process, and those that descend from it or are in its group.
    pub(crate) fn usage(&self, first: &Process) -> Usage {
        let page_bytes = sysconf(SysconfVar::PAGE_SIZE)
            .ok()
            .flatten()
            .unwrap_or(4096)
            .cast_unsigned();
        let mut usage = Usage::default();
        // The node itself serves static sites.
        let is_it = |entry: &Entry| entry.start_ticks == first.start_ticks && first.pid != std::process::id();
        let mut next = Vec::from_iter(self.all.get(&first.pid).is_some_and(is_it).then_some(first.pid));
        while let Some(pid) = next.pop() {
            if usage.pids.insert(pid) {
                let entry = &self.all[&pid];
                usage.memory_bytes += entry.pages * page_bytes;
                usage.cpu_ms += entry.ticks * TICK_MS;
                usage.is_stopped |= entry.is_stopped;
                next.extend(self.kin.get(&pid).into_iter().flatten());
            }
        }
        usage
    }

    /// Whether connections wait for an instance to accept them.
    pub(crate) fn is_awaited(&mut self, process: &Process) -> bool {
        let Ok(network) = fs::read_link(format!("/proc/{}/ns/net", process.pid)) else {
            return false;
        };
        let ports = self.waiting.entry(network).or_insert_with(|| {
            let tables =
                ["tcp", "tcp6"].map(|table| fs::read_to_string(format!("/proc/{}/net/{table}", process.pid)));
            tables
                .iter()
                .flatten()
                .flat_map(|table| table.lines())
                .filter_map(awaited)
                .collect()
        });
        ports.contains(&process.port)
    }
}

impl Usage {
    /// Whether none of its processes is seen.
    pub(crate) fn is_empty(&self) -> bool {
        self.pids.is_empty()
    }

    pub(crate) fn process_count(&self) -> usize {
        self.pids.len()
    }

    /// Its memory, of which what processes share counts once. That takes longer to find out.
    pub(crate) fn own_bytes(&self) -> u64 {
        let share = |pid: &u32| {
            let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
            let line = text.lines().find_map(|line| line.strip_prefix("Pss:"))?;
            line.trim().strip_suffix(" kB")?.parse::<u64>().ok()
        };
        self.pids.iter().filter_map(share).sum::<u64>() << 10
    }

    /// Sends a signal to each of its processes that has not ended.
    pub(crate) fn signal(&self, signal: Signal) -> nix::Result<()> {
        let sent = self
            .pids
            .iter()
            .map(|pid| kill(Pid::from_raw(pid.cast_signed()), signal));
        let failures = sent
            .filter_map(Result::err)
            .filter(|error| *error != nix::Error::ESRCH);
        failures.reduce(|first, _| first).map_or(Ok(()), Err)
    }
}

/// The parent and the group of a process, and the rest of what proc_pid_stat(5) says.
fn entry(pid: u32) -> Option<([u32; 2], Entry)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields: Vec<&str> = stat[stat.rfind(')')? + 1..].split_ascii_whitespace().collect();
    let number = |place: usize| fields.get(place)?.parse::<u64>().ok();
    let entry = Entry {
        start_ticks: number(19)?,
        is_stopped: fields[0] == "T",
        // With those of children that have ended.
        ticks: (11..=14).filter_map(number).sum(),
        pages: number(21)?,
    };
    Some(([number(1)? as u32, number(2)? as u32], entry))
}

/// The port of a line of `/proc/net/tcp` that stands for a listening socket with connections in its queue.
fn awaited(line: &str) -> Option<u16> {
    let [_, local, _, "0A", queues, ..] = line.split_ascii_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let port = u16::from_str_radix(local.rsplit(':').next()?, 16).ok();
    port.filter(|_| !queues.ends_with(":00000000"))
}

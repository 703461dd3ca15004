//! The memory and CPU usage of process trees, from one scan of `/proc`.

use crate::processes::{self, Pid};
use nix::sys::signal::{Signal, kill};
use std::collections::{BTreeMap, BTreeSet};

/// The length of a clock tick in `/proc`.
const TICK_MS: u64 = 10;

/// The processes of the machine at one moment.
pub struct Machine {
    /// By parent, and by process group.
    kin: BTreeMap<u32, Vec<u32>>,
    all: BTreeMap<u32, Entry>,
}

struct Entry {
    start_ticks: u64,
    is_stopped: bool,
    ticks: u64,
    pages: u64,
}

/// The processes of an instance, together.
#[derive(Debug, Clone, Default)]
pub struct Usage {
    pids: BTreeSet<u32>,
    /// Resident memory; what several of them share counts for each.
    pub memory_bytes: u64,
    pub cpu_ms: u64,
    /// Whether a signal has stopped one of them.
    pub is_stopped: bool,
}

impl Machine {
    pub fn read() -> Machine {
        let mut kin = BTreeMap::<u32, Vec<u32>>::new();
        let mut all = BTreeMap::new();
        for stat in processes::all().filter_map(|process| process.stat().ok()) {
            let pid = stat.pid.cast_unsigned();
            for relative in [stat.ppid, stat.pgrp] {
                kin.entry(relative.cast_unsigned()).or_default().push(pid);
            }
            let entry = Entry {
                start_ticks: stat.starttime,
                is_stopped: stat.state == 'T',
                // Includes children that have exited.
                ticks: (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime),
                pages: stat.rss,
            };
            all.insert(pid, entry);
        }
        Machine { kin, all }
    }

    /// What an instance uses: its first process, and those that descend from it or are in its group.
    pub fn usage(&self, first: Pid) -> Usage {
        let page_bytes = procfs::page_size();
        let mut usage = Usage::default();
        let is_it = |entry: &Entry| entry.start_ticks == first.start_ticks;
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
}

impl Usage {
    pub fn process_count(&self) -> usize {
        self.pids.len()
    }

    /// Its memory, of which what processes share counts once. That takes longer to find out.
    pub fn own_bytes(&self) -> u64 {
        let share = |pid: &u32| {
            let rollup = processes::open(*pid)?.smaps_rollup().ok()?;
            rollup
                .memory_map_rollup
                .0
                .first()?
                .extension
                .map
                .get("Pss")
                .copied()
        };
        self.pids.iter().filter_map(share).sum()
    }

    /// Sends a signal to each of its processes that has not ended.
    pub fn signal(&self, signal: Signal) -> nix::Result<()> {
        let mut pids = Vec::from_iter(&self.pids);
        // A shell that continued before its child would take that child for a suspended job.
        if signal == Signal::SIGCONT {
            pids.reverse();
        }
        let sent = pids
            .into_iter()
            .map(|pid| kill(nix::unistd::Pid::from_raw(pid.cast_signed()), signal));
        let failures = sent
            .filter_map(Result::err)
            .filter(|error| *error != nix::Error::ESRCH);
        failures.reduce(|first, _| first).map_or(Ok(()), Err)
    }
}

/// The CPU time that these processes have used, excluding their children.
pub fn cpu_ms(pids: &[u32]) -> u64 {
    let stats = pids.iter().filter_map(|pid| processes::open(*pid)?.stat().ok());
    stats.map(|stat| (stat.utime + stat.stime) * TICK_MS).sum()
}

//! The benchmark machine and the resource usage of processes: read from `/proc`, Linux only.

use anyhow::{Context, Result};
use procfs::process::Process;
use procfs::{CpuInfo, Current, CurrentSI, KernelStats, LoadAverage, Meminfo};
use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn process(pid: u32) -> Result<Process> {
    Process::new(pid.cast_signed()).with_context(|| format!("process {pid} has exited"))
}

/// Whether a process is running. A zombie is not.
pub fn is_running(pid: u32) -> bool {
    let stat = Process::new(pid.cast_signed()).and_then(|process| process.stat());
    // The first thread of a killed process may be gone while another waits for the disk, and keeps its files and ports open.
    stat.is_ok_and(|stat| stat.state != 'Z' || stat.num_threads > 1)
}

/// A line for the report: cores, CPU, memory, kernel.
pub fn describe() -> Result<String> {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    Ok(format!(
        "{} cores of {}, {} GiB, Linux {}",
        std::thread::available_parallelism()?,
        CpuInfo::current()?.model_name(0).unwrap_or("unknown CPU"),
        Meminfo::current()?.mem_total >> 30,
        kernel.trim(),
    ))
}

/// The load average of the last minute.
pub fn load_average() -> Result<String> {
    Ok(format!("{:.2}", LoadAverage::current()?.one))
}

/// The time of all processors since the machine started, in hundredths of a second.
#[derive(Debug, Clone, Copy)]
pub struct ProcessorTime {
    all: u64,
    stolen: u64,
}

impl ProcessorTime {
    pub fn now() -> Result<Self> {
        let cpu = KernelStats::current()?.total;
        let stolen = cpu.steal.context("the kernel reports no steal time")?;
        let other: u64 = [cpu.iowait, cpu.irq, cpu.softirq].iter().flatten().sum();
        // Guest time is already included in `user` and `nice`.
        let all = cpu.user + cpu.nice + cpu.system + cpu.idle + other + stolen;
        Ok(ProcessorTime { all, stolen })
    }

    /// The steal time since this sample, as text.
    pub fn steal_since(self) -> Result<String> {
        let now = ProcessorTime::now()?;
        let percent = (now.stolen - self.stolen) as f64 * 100.0 / (now.all - self.all).max(1) as f64;
        Ok(format!("{percent:.1} %"))
    }
}

/// The type of the file system that holds `dir`: the mount with the longest matching path.
pub fn file_system(dir: &Path) -> Result<String> {
    let dir = dir.canonicalize()?;
    let mount = procfs::mounts()?
        .into_iter()
        .filter(|mount| dir.starts_with(&mount.fs_file))
        .max_by_key(|mount| mount.fs_file.len());
    Ok(mount.map_or_else(|| "unknown file system".to_owned(), |mount| mount.fs_vfstype))
}

/// CPU time that the processes have used so far, in user space and in the kernel.
pub fn cpu_time(pids: &[u32]) -> Result<Duration> {
    let mut ticks = 0;
    for &pid in pids {
        let stat = process(pid)?.stat()?;
        ticks += stat.utime + stat.stime;
    }
    Ok(Duration::from_millis(ticks * 1000 / procfs::ticks_per_second()))
}

/// The memory that each process holds, in MiB.
pub fn resident_mib(pids: &[u32]) -> Result<Vec<u64>> {
    let resident = |&pid: &u32| Ok(process(pid)?.status()?.vmrss.context("no VmRSS")? >> 10);
    pids.iter().map(resident).collect()
}

/// The code and constants of the program that a process runs, in MB, as `size` counts them.
pub fn code_mb(pid: u32) -> Option<u64> {
    let output = Command::new("size")
        .arg(format!("/proc/{pid}/exe"))
        .output()
        .ok()?;
    let table = String::from_utf8(output.stdout).ok()?;
    let bytes: u64 = table.lines().nth(1)?.split_whitespace().next()?.parse().ok()?;
    Some(bytes / 1_000_000)
}

/// The disk usage of the files below a directory; hard links count once.
pub fn disk_bytes(dir: &Path) -> Result<u64> {
    let mut seen = BTreeSet::new();
    let mut folders = vec![dir.to_owned()];
    let mut bytes = 0;
    while let Some(folder) = folders.pop() {
        // A directory that is deleted meanwhile counts as empty.
        let Ok(entries) = fs::read_dir(&folder) else {
            continue;
        };
        for entry in entries {
            let entry = entry?;
            let Ok(meta) = entry.metadata() else { continue };
            if meta.is_dir() {
                folders.push(entry.path());
            } else if seen.insert(meta.ino()) {
                bytes += meta.blocks() * 512;
            }
        }
    }
    Ok(bytes)
}

/// Replaces the text between the markers of the file at `path`.
pub fn write_between_markers(path: &Path, text: &str) -> Result<()> {
    const BEGIN: &str = "<!-- bench: begin -->\n";
    const END: &str = "<!-- bench: end -->\n";
    let page = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let missing = |marker: &str| format!("{} has no line `{}`", path.display(), marker.trim());
    let begin = page.find(BEGIN).with_context(|| missing(BEGIN))? + BEGIN.len();
    let end = begin + page[begin..].find(END).with_context(|| missing(END))?;
    let mut file = fs::File::create(path)?;
    write!(file, "{}{text}{}", &page[..begin], &page[end..])?;
    Ok(())
}

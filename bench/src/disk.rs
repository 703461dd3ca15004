//! The cost of a sync: of files that grow, that are allocated, and that were written before; and of the log of a node.
//!
//! A sync of a file that grew has the file system write down its new length, too, and waits for whatever else is in that
//! transaction. One whose blocks were written before needs none of that, which is why the log recycles its files.

use crate::journaled;
use crate::load::{self, Keys, Load, Summary, Work};
use crate::system::{Kind, Programs, System};
use anyhow::Result;
use nix::fcntl::{FallocateFlags, fallocate};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// How much is written before each sync.
const PAGE_BYTES: usize = 4096;
/// How many syncs of each kind make a turn; the kinds take turns.
const TURN: usize = 250;
/// The bytes that the competing writer writes between two of its syncs.
const OTHERS_BYTES: usize = 256 << 10;
/// The file size at which the competing writer begins a new file.
const OTHERS_FILE_BYTES: usize = 256 << 20;

/// The sync measurements of the disk, and of a node's log on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Disk {
    /// Syncs of files.
    pub syncs: Vec<Syncs>,
    /// The log of one Onward node under load.
    pub logs: Vec<NodeLog>,
}

impl Disk {
    /// Pairs the syncs of overwritten files with those of a growing file under the same conditions. Only with a file
    /// system journal, since the journal makes growing files expensive.
    pub fn recycled_beside_growing(&self) -> impl Iterator<Item = (&Syncs, &Syncs)> {
        let journaled = self.syncs.iter().any(|syncs| syncs.journaled);
        let rows = self
            .syncs
            .iter()
            .filter(move |syncs| syncs.journaled == journaled);
        let of = move |layout: Layout| rows.clone().filter(move |syncs| syncs.file == layout.name());
        of(Layout::WrittenBefore).filter_map(move |recycled| {
            let growing = of(Layout::Growing).find(|growing| growing.others_write == recycled.others_write);
            Some((recycled, growing?))
        })
    }
}

/// Syncs of one kind of file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Syncs {
    pub file: String,
    /// Whether a competing writer wrote to the same disk and synced.
    pub others_write: bool,
    /// Whether it was on a file system that was made for it, with a journal, since that of the machine has none.
    #[serde(default)]
    pub journaled: bool,
    /// The median latency, in microseconds.
    pub p50_us: u64,
    /// The 99th percentile.
    pub p99_us: u64,
    /// The 99.9th percentile.
    pub p999_us: u64,
}

/// The log of a node under a load.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeLog {
    pub clients: usize,
    pub load: Summary,
}

/// A file and the order in which it is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    Growing,
    Allocated,
    WrittenBefore,
}

impl Layout {
    const ALL: [Layout; 3] = [Layout::Growing, Layout::Allocated, Layout::WrittenBefore];

    fn name(self) -> &'static str {
        match self {
            Layout::Growing => "growing",
            Layout::Allocated => "preallocated",
            Layout::WrittenBefore => "recycled",
        }
    }
}

/// Measures `syncs` syncs of each file, alone and beside another writer, and then one node, for `measured` each.
pub async fn measure(programs: &Programs, dir: &Path, syncs: usize, measured: Duration) -> Result<Disk> {
    std::fs::create_dir_all(dir)?;
    let found = {
        let dir = dir.to_owned();
        tokio::task::spawn_blocking(move || time_all(&dir, syncs)).await??
    };
    let system = System::start(Kind::Onward, 1, programs, &dir.join("node")).await?;
    let mut logs = Vec::new();
    for clients in [1, 64] {
        let load = Load {
            work: Work::Put,
            clients,
            value_bytes: load::VALUE_BYTES,
            keys: Keys::New(0),
            warm_up: measured / 4,
            measured,
        };
        let load = load::run(&system, load).await?.summary();
        logs.push(NodeLog { clients, load });
    }
    Ok(Disk { syncs: found, logs })
}

/// On the file system of `dir`, and on one with a journal where that has none.
fn time_all(dir: &Path, syncs: usize) -> Result<Vec<Syncs>> {
    let time = |dir: &Path, journaled| -> Result<Vec<Syncs>> {
        let alone = time_syncs(dir, syncs, false)?;
        let beside_others = time_syncs(dir, syncs, true)?;
        let rows = alone.into_iter().chain(beside_others);
        Ok(rows.map(|row| Syncs { journaled, ..row }).collect())
    };
    let mut found = time(dir, false)?;
    if journaled::is_missing(dir)? {
        match journaled::with(dir, |dir| time(dir, true)) {
            Ok(rows) => found.extend(rows),
            Err(error) => crate::progress(format_args!(
                "disk: skipping the journaled file system: {error:#}"
            )),
        }
    }
    Ok(found)
}

fn time_syncs(dir: &Path, syncs: usize, others_write: bool) -> Result<Vec<Syncs>> {
    let page = [7_u8; PAGE_BYTES];
    let mut files = Vec::new();
    for layout in Layout::ALL {
        let file = tempfile::tempfile_in(dir)?;
        let length = syncs * PAGE_BYTES;
        match layout {
            Layout::Growing => {}
            Layout::Allocated => fallocate(&file, FallocateFlags::empty(), 0, i64::try_from(length)?)?,
            Layout::WrittenBefore => file.write_all_at(&vec![1; length], 0)?,
        }
        file.sync_all()?;
        files.push((layout, file, Vec::with_capacity(syncs)));
    }
    let stop = AtomicBool::new(!others_write);
    std::thread::scope(|scope| -> Result<()> {
        let others = scope.spawn(|| write_until(dir, &stop));
        let timed = (|| {
            for first in (0..syncs).step_by(TURN) {
                for (_, file, times) in &mut files {
                    for place in first..syncs.min(first + TURN) {
                        let started = Instant::now();
                        file.write_all_at(&page, (place * PAGE_BYTES) as u64)?;
                        file.sync_data()?;
                        times.push(started.elapsed().as_micros() as u64);
                    }
                }
            }
            Ok(())
        })();
        stop.store(true, Relaxed);
        others.join().expect("it has nothing to panic about")?;
        timed
    })?;
    let rows = files.into_iter().map(|(layout, _, mut times)| {
        times.sort_unstable();
        let under = |thousandths: usize| times.get(times.len() * thousandths / 1000).copied().unwrap_or(0);
        Syncs {
            file: layout.name().to_owned(),
            others_write,
            journaled: false,
            p50_us: under(500),
            p99_us: under(990),
            p999_us: under(999),
        }
    });
    Ok(rows.collect())
}

/// Writes to a file that grows, and syncs it, over and over.
fn write_until(dir: &Path, stop: &AtomicBool) -> Result<()> {
    let bytes = vec![9; OTHERS_BYTES];
    while !stop.load(Relaxed) {
        let file: File = tempfile::tempfile_in(dir)?;
        for place in (0..OTHERS_FILE_BYTES).step_by(OTHERS_BYTES) {
            if stop.load(Relaxed) {
                break;
            }
            file.write_all_at(&bytes, place as u64)?;
            file.sync_data()?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_is_timed_alone_and_beside_others() {
        // /tmp may be in memory, where a sync takes no time.
        let dir = tempfile::tempdir_in("/var/tmp").expect("a directory");
        for others_write in [false, true] {
            let rows = time_syncs(dir.path(), 20, others_write).expect("it syncs");
            assert_eq!(rows.len(), Layout::ALL.len());
            for row in rows {
                assert_eq!(row.others_write, others_write);
                assert!(
                    row.p50_us > 0 && row.p50_us <= row.p99_us && row.p99_us <= row.p999_us,
                    "{row:?}"
                );
            }
        }
    }
}

//! Limits that keep one app from exhausting its node.

use nix::sys::statvfs::statvfs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The maximum nesting of directories in a source tree, a build or an app's data. Deeper trees would overflow the stack of the
/// functions that walk them.
pub const DEPTH_MAX: usize = 256;
/// The free space that packing and unpacking leave on a disk.
pub const RESERVE_BYTES: u64 = 1 << 30;
/// The OOM score adjustment of apps and builds: the kernel kills them before the server.
pub const OOM_SCORE_ADJ: i64 = 500;
/// How many bytes a [`DiskGuard`] reads between two checks.
const CHECK_BYTES: usize = 64 << 20;

/// The site's limits for each app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppLimits {
    /// The maximum memory of a replica.
    pub memory_mib: Option<u32>,
    /// The maximum number of processes of a replica. In a container, threads count too.
    pub pids: u32,
    /// The maximum size of all backups that an app retains.
    pub backup_bytes: Option<u64>,
}

impl AppLimits {
    /// The memory limit of a replica whose app declares this one.
    pub fn memory_for(&self, declared_mib: Option<u32>) -> Option<u32> {
        declared_mib.into_iter().chain(self.memory_mib).min()
    }
}

/// Fails for a directory that is nested more than [`DEPTH_MAX`] levels deep.
pub fn check_depth(depth: usize) -> io::Result<()> {
    if depth > DEPTH_MAX {
        return Err(io::Error::other(format!(
            "directories are nested too deeply (maximum {DEPTH_MAX} levels)"
        )));
    }
    Ok(())
}

/// Reads an archive that is being unpacked. Fails at a deadline, and before the target disk is full.
pub struct DiskGuard<R> {
    reader: R,
    target: PathBuf,
    deadline: Instant,
    unchecked_bytes: usize,
}

impl<R> DiskGuard<R> {
    pub fn new(reader: R, target: &Path, timeout: Duration) -> Self {
        DiskGuard {
            reader,
            target: target.to_owned(),
            deadline: Instant::now() + timeout,
            unchecked_bytes: 0,
        }
    }
}

impl<R: Read> Read for DiskGuard<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if Instant::now() >= self.deadline {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "timed out extracting the archive",
            ));
        }
        if self.unchecked_bytes >= CHECK_BYTES {
            self.unchecked_bytes = 0;
            let disk = statvfs(&self.target)?;
            if disk.blocks_available() * disk.fragment_size() < RESERVE_BYTES {
                let why = "less than 1 GiB is free on the node's disk";
                return Err(io::Error::new(io::ErrorKind::StorageFull, why));
            }
        }
        let count = self.reader.read(buffer)?;
        self.unchecked_bytes += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_archive_stops_at_the_deadline() {
        let mut endless = DiskGuard::new(io::repeat(0), &std::env::temp_dir(), Duration::ZERO);
        let error = io::copy(&mut endless, &mut io::sink()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}

//! Whether the disk of this node has room: its reserve stays free for the log and the state.

use onward_node::{Cluster, FilesError};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

pub(crate) struct Room {
    pub(crate) dir: PathBuf,
    pub(crate) cluster: Arc<dyn Cluster>,
}

impl Room {
    /// Refuses `size` bytes if they would cut into the reserve.
    pub(crate) fn check(&self, size: u64) -> Result<(), FilesError> {
        match self.measure() {
            Some((free_bytes, reserve_bytes)) if free_bytes < size.saturating_add(reserve_bytes) => {
                Err(self.none(size, free_bytes, reserve_bytes))
            }
            _ => Ok(()),
        }
    }

    /// The error for a failed write.
    pub(crate) fn explain(&self, error: &io::Error, size: u64) -> FilesError {
        let is_full = matches!(
            error.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        );
        match self.measure().filter(|_| is_full) {
            Some((free_bytes, reserve_bytes)) => self.none(size, free_bytes, reserve_bytes),
            None => FilesError::Io(error.to_string()),
        }
    }

    fn none(&self, size: u64, free_bytes: u64, reserve_bytes: u64) -> FilesError {
        FilesError::NoRoom {
            node: self.cluster.status().node,
            size,
            free_bytes,
            reserve_bytes,
        }
    }

    /// The free and the reserved space of the disk; `None` if it cannot be measured, in which case writes fail when it
    /// is full.
    fn measure(&self) -> Option<(u64, u64)> {
        let space = nix::sys::statvfs::statvfs(&self.dir).ok()?;
        let free_bytes = space.blocks_available() * space.fragment_size();
        let status = self.cluster.status();
        let disk = status.own().and_then(|member| member.disk);
        Some((free_bytes, disk.map_or(0, |disk| disk.reserve_bytes)))
    }
}

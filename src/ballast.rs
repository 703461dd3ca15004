//! Holds some disk space, and gives it back when another program has filled the disk, so that the server can still write.
//!
//! The file has no name, so a crash frees the space for the next start.

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::statvfs::statvfs;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

const BYTES_MAX: u64 = 64 << 20;
const INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the process ends, or until it turns out that the file system cannot reserve space.
pub fn keep(data_dir: &Path) {
    let data_dir = data_dir.to_owned();
    std::thread::spawn(move || {
        let mut ballast = None;
        loop {
            match adjust(&data_dir, &mut ballast) {
                Err(error) if error.kind() != io::ErrorKind::StorageFull => {
                    return tracing::debug!(%error, "cannot hold disk space for emergencies");
                }
                _ => std::thread::sleep(INTERVAL),
            }
        }
    });
}

fn adjust(data_dir: &Path, ballast: &mut Option<File>) -> io::Result<()> {
    let space = statvfs(data_dir)?;
    let [free, total] =
        [space.blocks_available(), space.blocks()].map(|blocks| blocks * space.fragment_size());
    let bytes = BYTES_MAX.min(total / 16);
    if free < bytes / 4 && ballast.take().is_some() {
        tracing::warn!(
            bytes,
            "the disk is full; released the space that was held for this case"
        );
    } else if ballast.is_none() && free > onward_node::default_disk_reserve(total) * 2 {
        let file = tempfile::tempfile_in(data_dir)?;
        fallocate(&file, FallocateFlags::empty(), 0, bytes.cast_signed())?;
        *ballast = Some(file);
    }
    Ok(())
}

//! Holds some disk space, and gives it back when another program has filled the disk, so that deleting files stays possible.
//!
//! The file has no name, so a crash frees the space for the next start.

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::statvfs::statvfs;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

const BYTES_MAX: u64 = 64 << 20;
const INTERVAL: Duration = Duration::from_secs(2);
/// Space is released while less than this is free.
const FREE_BYTES_MIN: u64 = 4 << 20;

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
    let held = ballast
        .as_ref()
        .map(File::metadata)
        .transpose()?
        .map_or(0, |about| about.len());
    if let Some(file) = ballast.as_ref()
        && free < FREE_BYTES_MIN
        && held > 0
    {
        // Only a part, because the writer may not have been stopped yet, and would take all of it.
        let released = held.min(bytes / 4);
        file.set_len(held - released)?;
        tracing::warn!(
            bytes = released,
            "the disk is full; released space that was held for this case"
        );
    } else if held < bytes && free > onward_node::default_disk_reserve(total) * 2 {
        let file = tempfile::tempfile_in(data_dir)?;
        fallocate(&file, FallocateFlags::empty(), 0, bytes.cast_signed())?;
        *ballast = Some(file);
    }
    Ok(())
}

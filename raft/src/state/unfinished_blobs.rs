//! Deletes the blob files that a crash left half written.
//!
//! RocksDB never deletes a blob file without a footer (`ShouldKeepFooterlessBlobFile` in version 11.8), so each crash
//! during a flush or a compaction would take disk space for good.

use super::column_families::FAMILIES;
use crate::log::stored::other;
use rocksdb::{DB, properties};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// From `BlobLogFooter` in RocksDB.
const FOOTER_BYTES: u64 = 32;
const FOOTER_MAGIC: [u8; 4] = 0x0024_8f37_u32.to_le_bytes();

/// The blob files without a footer. The database must be closed, because it would be writing such files.
pub(super) fn find(dir: &Path) -> Vec<(u64, PathBuf)> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let blobs = entries.filter_map(|entry| {
        let number = entry.file_name().to_str()?.strip_suffix(".blob")?.parse().ok()?;
        Some((number, entry.path()))
    });
    blobs
        .filter(|(_, path)| matches!(has_footer(path), Ok(false)))
        .collect()
}

fn has_footer(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let Some(start) = file.metadata()?.len().checked_sub(FOOTER_BYTES) else {
        return Ok(false);
    };
    let mut magic = [0; 4];
    file.read_exact_at(&mut magic, start)?;
    Ok(magic == FOOTER_MAGIC)
}

/// Deletes the files that the database does not use. A file in use is damaged, but may still hold data.
pub(super) fn remove(db: &DB, files: &[(u64, PathBuf)]) -> io::Result<()> {
    for (number, path) in files {
        if !is_live(db, *number)? {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// RocksDB's C interface lists blob files only in this text.
fn is_live(db: &DB, number: u64) -> io::Result<bool> {
    for family in FAMILIES.into_iter().filter_map(|name| db.cf_handle(name)) {
        let listing = db
            .property_value_cf(family, properties::SSTABLES)
            .map_err(other)?;
        if listing.is_none_or(|text| text.contains(&format!("blob_file_number: {number} "))) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use crate::state::database::{RocksState, StateDisk};
    use onward_statemachine::keys;
    use std::fs;

    #[test]
    fn opening_deletes_an_unfinished_blob_file_and_keeps_a_damaged_one() {
        let dir = tempfile::tempdir().unwrap();
        let state = RocksState::open(dir.path()).unwrap();
        state
            .put([(vec![keys::KV, 1], Some(vec![7; 100_000]))].into())
            .unwrap();
        state.flush().unwrap();
        drop(state);
        assert_eq!(super::find(dir.path()), []);

        let mut paths = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let live = paths
            .find(|path| path.extension().is_some_and(|it| it == "blob"))
            .unwrap();
        let mut bytes = fs::read(&live).unwrap();
        let footer = bytes.len() - 32;
        bytes[footer..].fill(0);
        let unfinished = dir.path().join("000900.blob");
        fs::write(&live, &bytes).unwrap();
        fs::write(&unfinished, &bytes).unwrap();

        drop(RocksState::open(dir.path()).unwrap());
        assert!(live.exists() && !unfinished.exists());
    }
}

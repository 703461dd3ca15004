//! Frees the disk space of deleted rows in RocksDB, which would otherwise wait for enough new writes.

use super::column_families::{OBJECT_BYTES, RAFT, ROWS};
use crate::log::stored::{invalid, other};
use onward_statemachine::codec;
use rocksdb::{BottommostLevelCompaction, ColumnFamily, CompactOptions, DB, WriteOptions};
use std::io;

/// The key of the total size of the deleted rows at the last vacuum.
const VACUUMED: &[u8] = b"vacuumed";
/// A compaction is worth its work if it frees at least this much, and a quarter of the database.
const GARBAGE_BYTES_MIN: u64 = 32 << 20;
/// The option that sets the share of blob files, oldest first, whose live values a compaction moves, and its default.
const RELOCATED_SHARE: &str = "blob_garbage_collection_age_cutoff";
const RELOCATED_SHARE_DEFAULT: &str = "0.25";

/// See [`StateDisk::vacuum`](super::database::StateDisk::vacuum).
pub(super) fn run(db: &DB, deleted: u64, spare_bytes: u64) -> io::Result<bool> {
    let raft = family(db, RAFT);
    let vacuumed = db.get_cf(raft, VACUUMED).map_err(other)?;
    let vacuumed = vacuumed
        .map(|bytes| codec::decode(&bytes))
        .transpose()
        .map_err(invalid)?;
    // The first compaction copies no blobs, so it fits into the reserve. It removes the blob files without live values.
    let drops_rows = is_worthwhile(deleted.saturating_sub(vacuumed.unwrap_or_default()), size(db)?);
    if drops_rows {
        compact(db, "0")?;
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        db.put_cf_opt(raft, VACUUMED, codec::encode(&deleted), &options)
            .map_err(other)?;
    }
    // The second one copies all live blobs, while a snapshot still holds the old files and writes continue.
    let size = size(db)?;
    let garbage = total(db, "rocksdb.live-blob-file-garbage-size")?;
    let moves_blobs = is_worthwhile(garbage, size) && size.saturating_sub(garbage) <= spare_bytes / 2;
    if moves_blobs {
        compact(db, "1")?;
    }
    Ok(drops_rows || moves_blobs)
}

fn is_worthwhile(garbage: u64, size: u64) -> bool {
    garbage >= GARBAGE_BYTES_MIN.max(size / 4)
}

fn family<'a>(db: &'a DB, name: &str) -> &'a ColumnFamily {
    db.cf_handle(name)
        .expect("every column family is opened with the database")
}

/// The column families that have object data.
fn families(db: &DB) -> [&ColumnFamily; 2] {
    [ROWS, OBJECT_BYTES].map(|name| family(db, name))
}

fn total(db: &DB, property: &str) -> io::Result<u64> {
    let of = |family| {
        Ok(db
            .property_int_value_cf(family, property)
            .map_err(other)?
            .unwrap_or_default())
    };
    families(db).into_iter().map(of).sum()
}

fn size(db: &DB) -> io::Result<u64> {
    Ok(total(db, "rocksdb.live-sst-files-size")? + total(db, "rocksdb.live-blob-file-size")?)
}

fn compact(db: &DB, relocated_share: &str) -> io::Result<()> {
    let mut options = CompactOptions::default();
    options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    for family in families(db) {
        let relocate = |share| {
            db.set_options_cf(family, &[(RELOCATED_SHARE, share)])
                .map_err(other)
        };
        relocate(relocated_share)?;
        db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        relocate(RELOCATED_SHARE_DEFAULT)?;
    }
    Ok(())
}

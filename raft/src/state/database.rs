//! The `state/` database: the result of applying the log.
//!
//! Its write-ahead log is off, since the Raft log takes that part. A batch of entries is one write batch, with the id
//! of its last entry, and all column families flush together (atomic flush). So a crash leaves the state as of exactly
//! the applied id in it, and later entries are replayed from the Raft log.

use super::column_families::{
    FAMILIES, Families, JOURNAL, OBJECT_BYTES, RAFT, REPLIES, ROWS, VERSIONS, VERSIONS_END,
    VERSIONS_FEATURE_LEVEL, cache, families,
};
use super::hash::HashState;
use super::row_cache::{RowCache, Version};
use super::unfinished_blobs;
use crate::log::record::StoredNodes;
use crate::log::stored::{decode_log_id, encode_log_id, invalid, other};
use crate::platform::full_disk;
use crate::types::{LogId, StoredMembership};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use onward_statemachine::{
    Changes, Fault, Order, Revision, ValueVisitor, View, Visit, codec, journal, keys, system,
};
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    ColumnFamily, DB, ErrorKind, InfoLogger, LogLevel, Options, ReadOptions, Snapshot, WriteBatch,
    WriteOptions, properties,
};
use serde::{Deserialize, Serialize};
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::OnceLock;

const APPLIED: &[u8] = b"applied";
const MEMBERSHIP: &[u8] = b"membership";
const HASH: &[u8] = b"hash";

/// All families together are flushed after this many bytes.
const WRITE_BUFFERS_BYTES: usize = 192 << 20;
/// The Raft log is on the same disk, and its syncs wait behind other writes. So files are synced as they grow, and
/// flushes and compactions are limited to this many bytes a second, at least a twentieth of it, depending on how much
/// there is to write (`NewGenericRateLimiter`, `auto_tuned`). The limit changes by a twentieth every hundred refills,
/// so the minimum has to be enough for the busiest node.
const SYNC_BYTES: u64 = 1 << 20;
const FLUSH_BYTES_PER_SECOND: i64 = 4 << 30;
/// The rate limiter's refill period. One period's allowance is written at once, and a sync waits for all of it: one
/// megabyte at the minimum.
const FLUSH_REFILL_US: i64 = 5_000;
/// How often waiting writes of low priority go first: RocksDB's default.
const FLUSH_FAIRNESS: i32 = 10;
/// Space in a batch for the overhead of a row, and for the position of the state.
const ROW_OVERHEAD_BYTES: usize = 16;
const STANDING_BYTES: usize = 512;
const BLOCK_CACHE_BYTES: usize = 64 << 20;
/// For a copy that is read once, from end to end.
const FROZEN_CACHE_BYTES: usize = 8 << 20;

/// The new value of the row at a key, or `None` to delete it.
pub(crate) type Change = (Vec<u8>, Option<Vec<u8>>);

/// One batch of applied entries.
pub(crate) struct Batch {
    /// Each row once, in key order, in which RocksDB inserts faster.
    pub(crate) changes: Vec<Change>,
    pub(crate) applied: LogId,
    pub(crate) membership: Option<StoredMembership>,
    /// The hash of the state after it. If no release kept it, it is computed when the state is opened.
    pub(crate) kept: Option<HashState>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AppliedState {
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
    /// `None` if it was written by a release that kept no hash.
    pub(crate) kept: Option<HashState>,
}

/// Durable storage of the state: RocksDB, or a model.
pub(crate) trait StateDisk: Send + Sync + 'static {
    /// The position of the state in the log.
    fn standing(&self) -> io::Result<AppliedState>;
    /// Calls `read` with a view that does not change meanwhile.
    fn view(&self, read: &mut dyn FnMut(&dyn View));
    /// Like [`StateDisk::view`], with the position and the hash of exactly that view.
    fn view_with_standing(&self, read: &mut dyn FnMut(&dyn View, AppliedState)) -> io::Result<()>;
    /// Writes a batch, all or nothing.
    fn write(&self, batch: Batch) -> io::Result<()>;
    /// Writes a batch like [`StateDisk::write`], or returns it if that would have to wait for the disk.
    fn try_write(&self, batch: Batch) -> io::Result<Option<Batch>>;
    /// Writes changes that no entry made: rows of the base, and of copies of earlier states.
    fn put(&self, changes: Changes) -> io::Result<()>;
    /// Deletes the journal below `floor`.
    fn cut_journal(&self, floor: Revision) -> io::Result<()>;
    /// Frees the space of deleted rows, if that is worth the work. `deleted` is the total size of the rows ever deleted,
    /// and `spare_bytes` the disk space outside the reserve. Returns whether anything was done.
    fn vacuum(&self, deleted: u64, spare_bytes: u64) -> io::Result<bool>;
    /// Makes everything written durable.
    fn flush(&self) -> io::Result<()>;
    /// Changes whenever SST files may have come or gone.
    fn tables_version(&self) -> u64;
    /// The SST files, which are immutable.
    fn tables(&self) -> io::Result<Vec<Table>>;
    /// Removes the journal's files from the page cache.
    fn uncache_journal(&self) -> io::Result<()>;
    /// Flushes, writes a copy that can be opened by itself to `path`, which must not exist, and returns the position
    /// of the copy.
    fn checkpoint(&self, path: &Path) -> io::Result<AppliedState>;
}

/// An SST file.
pub(crate) struct Table {
    pub(crate) name: String,
    /// It holds rows of the journal, which no compaction rewrites.
    pub(crate) of_journal: bool,
}

impl dyn StateDisk + '_ {
    /// Reads one value from a view that does not change meanwhile.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> Result<T, Fault> {
        let mut read = Some(read);
        let mut value = None;
        self.view(&mut |view| value = read.take().map(|read| read(view)));
        value.expect("a store calls back once for a view")
    }
}

#[derive(Serialize, Deserialize)]
struct MembershipRow {
    log_id: Option<Vec<u8>>,
    nodes: StoredNodes,
}

/// Encodes a membership with the id of its entry.
pub(crate) fn encode_membership(membership: &StoredMembership) -> Vec<u8> {
    codec::encode(&MembershipRow {
        log_id: membership.log_id().as_ref().map(encode_log_id),
        nodes: membership.membership().into(),
    })
}

/// Decodes what [`encode_membership`] wrote.
pub(crate) fn decode_membership(bytes: &[u8]) -> io::Result<StoredMembership> {
    let row: MembershipRow = codec::decode(bytes).map_err(invalid)?;
    let log_id = row.log_id.map(|bytes| decode_log_id(&bytes)).transpose()?;
    Ok(StoredMembership::new(log_id, row.nodes.try_into()?))
}

/// State in RocksDB.
pub(crate) struct RocksState {
    db: DB,
    cache: RowCache,
    /// See [`Families::versions_start`].
    versions_start: OnceLock<Vec<u8>>,
}

impl RocksState {
    /// Opens or creates the database.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        RocksState::open_with(path, WRITE_BUFFERS_BYTES, BLOCK_CACHE_BYTES)
    }

    /// Opens a copy that is read for a while, with little memory.
    pub(crate) fn open_past(path: &Path) -> io::Result<Self> {
        RocksState::open_with(path, 16 << 20, 8 << 20)
    }

    fn open_with(path: &Path, write_buffer_bytes: usize, cache_bytes: usize) -> io::Result<Self> {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_atomic_flush(true);
        options.set_max_background_jobs(2);
        options.set_db_write_buffer_size(write_buffer_bytes);
        options.set_keep_log_file_num(4);
        options.set_bytes_per_sync(SYNC_BYTES);
        options.set_auto_tuned_ratelimiter(FLUSH_BYTES_PER_SECOND, FLUSH_REFILL_US, FLUSH_FAIRNESS);
        options.set_stats_dump_period_sec(0);
        options.set_paranoid_checks(true);
        let cache = cache(cache_bytes);
        let unfinished = unfinished_blobs::find(path);
        let db = DB::open_cf_descriptors(&options, path, families(&cache)).map_err(other)?;
        if let Err(error) = unfinished_blobs::remove(&db, &unfinished) {
            tracing::warn!(%error, "cannot delete the files that a crash left in the state database");
        }
        RocksState::over(db)
    }

    /// Opens the database for reading. Nothing in its directory changes: even RocksDB's own messages go elsewhere.
    pub(crate) fn open_frozen(path: &Path) -> io::Result<Self> {
        let mut options = Options::default();
        options.set_paranoid_checks(true);
        options.set_info_logger(quiet());
        let cache = cache(FROZEN_CACHE_BYTES);
        let db = DB::open_cf_descriptors_read_only(&options, path, families(&cache), false).map_err(other)?;
        RocksState::over(db)
    }

    fn over(db: DB) -> io::Result<Self> {
        let state = RocksState {
            db,
            cache: RowCache::default(),
            versions_start: OnceLock::new(),
        };
        state.place_versions().map_err(other)?;
        Ok(state)
    }

    /// Once the feature level allows it, directs the versions after the last one in [`ROWS`] to their own family. The
    /// boundary follows from the data, so nothing has to be moved or recorded.
    fn place_versions(&self) -> Result<(), Fault> {
        if self.versions_start.get().is_some() {
            return Ok(());
        }
        let view = self.new_view();
        if system::gate(&view)?.feature_level >= VERSIONS_FEATURE_LEVEL {
            let mut start = vec![keys::KV_CHANGES];
            view.scan(
                &[keys::KV_CHANGES],
                VERSIONS_END,
                Order::Descending,
                &mut |key, _| {
                    start = [key, &[0]].concat();
                    ControlFlow::Break(())
                },
            )?;
            self.versions_start.get_or_init(|| start);
        }
        Ok(())
    }

    fn family(&self, name: &str) -> &ColumnFamily {
        self.db
            .cf_handle(name)
            .expect("every column family is opened with the database")
    }

    /// Looked up by name once, for many keys.
    fn families(&self) -> Families<'_> {
        Families {
            rows: self.family(ROWS),
            journal: self.family(JOURNAL),
            replies: self.family(REPLIES),
            object_bytes: self.family(OBJECT_BYTES),
            versions: self.family(VERSIONS),
            versions_start: self.versions_start.get().map_or(VERSIONS_END, Vec::as_slice),
        }
    }

    fn new_view(&self) -> RocksView<'_> {
        // The version must be no newer than the snapshot, and the families no older.
        let version = self.cache.version();
        let snapshot = self.db.snapshot();
        RocksView {
            db: &self.db,
            families: self.families(),
            snapshot,
            cache: &self.cache,
            version,
        }
    }

    fn standing_in(&self, snapshot: &Snapshot<'_>) -> io::Result<AppliedState> {
        let raft = self.family(RAFT);
        let applied = snapshot.get_cf(raft, APPLIED).map_err(other)?;
        let applied = applied.map(|bytes| decode_log_id(&bytes)).transpose()?;
        let kept = snapshot.get_cf(raft, HASH).map_err(other)?;
        let membership = snapshot.get_cf(raft, MEMBERSHIP).map_err(other)?;
        Ok(AppliedState {
            applied,
            membership: membership
                .map(|bytes| decode_membership(&bytes))
                .transpose()?
                .unwrap_or_default(),
            kept: match kept {
                Some(bytes) => HashState::decode(&bytes, applied)?,
                None => None,
            },
        })
    }

    fn rows_of(&self, changes: &[Change]) -> WriteBatch {
        let families = self.families();
        let lengths = changes
            .iter()
            .map(|(key, value)| ROW_OVERHEAD_BYTES + key.len() + value.as_ref().map_or(0, Vec::len));
        let mut write = WriteBatch::with_capacity_bytes(lengths.sum::<usize>() + STANDING_BYTES);
        for (key, value) in changes {
            let family = families.of(key);
            match value {
                Some(value) => write.put_cf(family, key, value),
                None => write.delete_cf(family, key),
            }
        }
        write
    }

    fn write_batch(&self, batch: &Batch) -> WriteBatch {
        let mut write = self.rows_of(&batch.changes);
        let raft = self.family(RAFT);
        write.put_cf(raft, APPLIED, encode_log_id(&batch.applied));
        if let Some(kept) = &batch.kept {
            write.put_cf(raft, HASH, kept.encode(&batch.applied));
        }
        if let Some(membership) = &batch.membership {
            write.put_cf(raft, MEMBERSHIP, encode_membership(membership));
        }
        write
    }

    fn land_batch(&self, batch: &Batch, waits: bool) -> Result<(), rocksdb::Error> {
        let write = self.write_batch(batch);
        self.cache.write(&batch.changes, || self.land(write, waits))
    }

    /// Without `waits` it returns an error instead of waiting for flushes and compactions.
    fn land(&self, write: WriteBatch, waits: bool) -> Result<(), rocksdb::Error> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        options.set_no_slowdown(!waits);
        self.db.write_opt(write, &options)
    }
}

/// Drops RocksDB's own messages; without this it would write them to a file.
fn quiet() -> InfoLogger {
    InfoLogger::new_callback_logger(LogLevel::Fatal, |_, _| {})
}

impl StateDisk for RocksState {
    fn standing(&self) -> io::Result<AppliedState> {
        self.standing_in(&self.db.snapshot())
    }

    fn view(&self, read: &mut dyn FnMut(&dyn View)) {
        read(&self.new_view());
    }

    fn view_with_standing(&self, read: &mut dyn FnMut(&dyn View, AppliedState)) -> io::Result<()> {
        let view = self.new_view();
        read(&view, self.standing_in(&view.snapshot)?);
        Ok(())
    }

    fn write(&self, batch: Batch) -> io::Result<()> {
        self.place_versions().map_err(other)?;
        // RocksDB refuses writes after a flush has run out of space, and resumes when that flush fits.
        full_disk::retry(|| self.land_batch(&batch, true).map_err(other))
    }

    fn try_write(&self, batch: Batch) -> io::Result<Option<Batch>> {
        self.place_versions().map_err(other)?;
        match self.land_batch(&batch, false) {
            Ok(()) => Ok(None),
            Err(error) if error.kind() == ErrorKind::Incomplete || full_disk::is_cause_of(&error) => {
                Ok(Some(batch))
            }
            Err(error) => Err(other(error)),
        }
    }

    fn put(&self, changes: Changes) -> io::Result<()> {
        let changes: Vec<_> = changes.into_iter().collect();
        let write = self.rows_of(&changes);
        self.cache
            .write(&changes, || self.land(write, true))
            .map_err(other)
    }

    fn cut_journal(&self, floor: Revision) -> io::Result<()> {
        let (from, to) = journal::range_below(floor);
        let mut write = WriteBatch::default();
        write.delete_range_cf(self.family(JOURNAL), &from, &to);
        self.land(write, true).map_err(other)?;
        // This frees the disk space at once, and spares reads from skipping deleted rows.
        self.db
            .compact_range_cf(self.family(JOURNAL), Some(&from), Some(&to));
        Ok(())
    }

    fn vacuum(&self, deleted: u64, spare_bytes: u64) -> io::Result<bool> {
        super::vacuum::run(&self.db, deleted, spare_bytes)
    }

    fn flush(&self) -> io::Result<()> {
        let families = FAMILIES.map(|name| self.family(name));
        self.db
            .flush_cfs_opt(&families, &rocksdb::FlushOptions::default())
            .map_err(other)
    }

    fn tables_version(&self) -> u64 {
        let of = |name| {
            let family = self.family(name);
            let version = self
                .db
                .property_int_value_cf(family, properties::CURRENT_SUPER_VERSION_NUMBER);
            version.ok().flatten().unwrap_or_default()
        };
        // Each number only grows.
        FAMILIES.map(of).iter().sum()
    }

    fn tables(&self) -> io::Result<Vec<Table>> {
        let live = self.db.live_files().map_err(other)?;
        Ok(live
            .into_iter()
            .map(|file| Table {
                name: file.name.trim_start_matches('/').to_owned(),
                of_journal: file.column_family_name == JOURNAL,
            })
            .collect())
    }

    fn uncache_journal(&self) -> io::Result<()> {
        let tables = self.tables()?;
        for table in tables.iter().filter(|table| table.of_journal) {
            match std::fs::File::open(self.db.path().join(&table.name)) {
                Ok(file) => posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn checkpoint(&self, path: &Path) -> io::Result<AppliedState> {
        // After a full disk, RocksDB resumes only once its queue of flushes is empty, so retries must not add to it.
        if let Err(error) = self.land(WriteBatch::default(), false)
            && full_disk::is_cause_of(&error)
        {
            return Err(other(error));
        }
        let checkpoint = Checkpoint::new(&self.db).map_err(other)?;
        checkpoint.create_checkpoint(path).map_err(other)?;
        RocksState::open_frozen(path)?.standing()
    }
}

/// A snapshot of the database as one ordered space of keys.
struct RocksView<'a> {
    db: &'a DB,
    families: Families<'a>,
    snapshot: Snapshot<'a>,
    cache: &'a RowCache,
    version: Version,
}

fn store_fault(error: rocksdb::Error) -> Fault {
    Fault::Store(error.into_string())
}

impl View for RocksView<'_> {
    fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
        if let Some(row) = self.cache.get(self.version, key) {
            if let Some(value) = row.value {
                found(&value);
            }
            return Ok(());
        }
        let value = self
            .snapshot
            .get_pinned_cf(self.families.of(key), key)
            .map_err(store_fault)?;
        self.cache.add(self.version, key, value.as_deref());
        if let Some(value) = value {
            found(&value);
        }
        Ok(())
    }

    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        let mut values = vec![None; keys.len()];
        let mut uncached = Vec::new();
        for (index, key) in keys.iter().enumerate() {
            match self.cache.get(self.version, key) {
                Some(row) => values[index] = row.value.map(|value| value.to_vec()),
                None => uncached.push(index),
            }
        }
        let family = |index: &usize| self.families.of(&keys[*index]);
        for alike in uncached.chunk_by(|one, other| std::ptr::eq(family(one), family(other))) {
            if let [index] = *alike {
                values[index] = self.get(&keys[index])?;
                continue;
            }
            let mut options = ReadOptions::default();
            options.set_snapshot(&self.snapshot);
            let wanted = alike.iter().map(|index| &keys[*index]);
            let found = self
                .db
                .batched_multi_get_cf_opt(family(&alike[0]), wanted, false, &options);
            for (&index, value) in alike.iter().zip(found) {
                let value = value.map_err(store_fault)?;
                self.cache.add(self.version, &keys[index], value.as_deref());
                values[index] = value.map(|value| value.to_vec());
            }
        }
        Ok(values)
    }

    fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
        // SST files never span column families: cut the range at the boundaries of those.
        let mut pieces: Vec<(&[u8], &[u8])> = Vec::new();
        let mut start = from;
        for edge in self.families.edges() {
            if start < edge && (to.is_empty() || edge < to) {
                pieces.push((start, edge));
                start = edge;
            }
        }
        if to.is_empty() || start < to {
            pieces.push((start, to));
        }
        if order == Order::Descending {
            pieces.reverse();
        }
        for (from, to) in pieces {
            if !self.scan_piece(from, to, order, visit)? {
                break;
            }
        }
        Ok(())
    }
}

impl RocksView<'_> {
    /// Scans within one column family; returns `false` if `visit` ended the scan.
    fn scan_piece(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<bool, Fault> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(from);
        if !to.is_empty() {
            options.set_iterate_upper_bound(to);
        }
        let mut rows = self.snapshot.raw_iterator_cf_opt(self.families.of(from), options);
        match order {
            Order::Ascending => rows.seek_to_first(),
            Order::Descending => rows.seek_to_last(),
        }
        while let Some((key, value)) = rows.item() {
            if visit(key, value).is_break() {
                return Ok(false);
            }
            match order {
                Order::Ascending => rows.next(),
                Order::Descending => rows.prev(),
            }
        }
        rows.status().map_err(store_fault)?;
        Ok(true)
    }
}

#[cfg(test)]
#[path = "database_tests.rs"]
mod tests;

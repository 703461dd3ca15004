//! The column families of the `state/` database: which keys each has, and how each is stored.

use onward_statemachine::keys;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DBCompressionType,
    DEFAULT_COLUMN_FAMILY_NAME, LruCacheOptions, Options,
};
use std::hash::{BuildHasher, Hasher, RandomState};

pub(super) const ROWS: &str = "rows";
pub(super) const JOURNAL: &str = "journal";
pub(super) const REPLIES: &str = "replies";
pub(super) const OBJECT_BYTES: &str = "object_bytes";
pub(super) const RAFT: &str = "raft";
/// The recent versions of keys, which are appended in order and would slow the compaction of [`ROWS`]. Earlier releases
/// leave this family empty, and cannot open a database that has an additional one.
pub(super) const VERSIONS: &str = DEFAULT_COLUMN_FAMILY_NAME;
/// The feature level from which new versions are stored in [`VERSIONS`].
pub(super) const VERSIONS_FEATURE_LEVEL: u32 = 12;
pub(super) const VERSIONS_END: &[u8] = &[keys::KV_CHANGES + 1];
pub(super) const FAMILIES: [&str; 6] = [ROWS, JOURNAL, REPLIES, OBJECT_BYTES, RAFT, VERSIONS];

/// Larger values are stored in blob files, which compaction does not rewrite. The journal has none, since it is never
/// rewritten.
const BLOB_BYTES_MIN: u64 = 4 << 10;
/// Files with this many deletions in a window of rows, or half of all, are compacted early.
const DELETIONS_WINDOW: usize = 4096;
/// The most that a compaction below the first level reads. It writes as much before it deletes its input, for which
/// the disk reserve needs room.
const COMPACTION_BYTES_MAX: u64 = 256 << 20;
/// The compression of each level. Recent data are soon rewritten by the next compaction, so compressing them costs
/// more than the space is worth. The journal's files never overlap: with equal compression on all levels they move
/// down without being rewritten.
const COMPRESSION: [DBCompressionType; 7] = {
    use DBCompressionType::{Lz4, None};
    [None, None, Lz4, Lz4, Lz4, Lz4, Lz4]
};
/// After a snapshot is gone, RocksDB rewrites the last level without what the snapshot kept. It does so only for files
/// of this age, most of which were rewritten anyhow, and never for the journal, in which nothing is overwritten. By
/// default it would rewrite each file at once.
const REWRITE_AFTER_SECONDS: u32 = 600;
/// The share of a memtable that its filter takes.
const MEMTABLE_FILTER_SHARE: f64 = 0.02;
/// A column family is flushed after this many bytes.
const WRITE_BUFFER_BYTES: usize = 64 << 20;
/// This much less, at random: all nodes write the same, and if they flush at different times, a majority stays quick.
const WRITE_BUFFER_SPREAD: usize = WRITE_BUFFER_BYTES / 3;

/// The cache consists of parts of at least this size. What is larger than a part is not cached, and read anew for each lookup: the
/// filter of a file with 13 million rows, if an earlier release wrote the file.
const CACHE_PART_BYTES: usize = 16 << 20;

/// A cache that all families share.
pub(super) fn cache(bytes: usize) -> Cache {
    let parts = (bytes / CACHE_PART_BYTES).max(1);
    let mut options = LruCacheOptions::default();
    options.set_capacity(bytes);
    options.set_num_shard_bits(parts.ilog2() as i32);
    Cache::new_lru_cache_opts(&options)
}

/// The column families of keys.
pub(super) struct Families<'a> {
    pub(super) rows: &'a ColumnFamily,
    pub(super) journal: &'a ColumnFamily,
    pub(super) replies: &'a ColumnFamily,
    pub(super) object_bytes: &'a ColumnFamily,
    pub(super) versions: &'a ColumnFamily,
    /// The first key in `versions`. Earlier versions stay in `rows` until they expire.
    pub(super) versions_start: &'a [u8],
}

impl<'a> Families<'a> {
    /// The family of keys with this prefix. Object contents in the base are stored with the present ones.
    pub(super) fn of(&self, key: &[u8]) -> &'a ColumnFamily {
        match key {
            [keys::JOURNAL, ..] => self.journal,
            [keys::REPLIES, ..] => self.replies,
            [keys::OBJECT_BYTES, ..] | [keys::BASE, keys::OBJECT_BYTES, ..] => self.object_bytes,
            [keys::KV_CHANGES, ..] if key >= self.versions_start => self.versions,
            _ => self.rows,
        }
    }

    /// The boundaries between column families, in key order.
    pub(super) fn edges(&self) -> [&'a [u8]; 9] {
        [
            &[keys::JOURNAL],
            &[keys::REPLIES],
            &[keys::REPLIES + 1],
            self.versions_start,
            VERSIONS_END,
            &[keys::OBJECT_BYTES],
            &[keys::OBJECT_BYTES + 1],
            &[keys::BASE, keys::OBJECT_BYTES],
            &[keys::BASE, keys::OBJECT_BYTES + 1],
        ]
    }
}

/// All families with one shared cache.
pub(super) fn families(cache: &Cache) -> impl Iterator<Item = ColumnFamilyDescriptor> + '_ {
    let random = RandomState::new().build_hasher().finish() as usize;
    let write_buffer_bytes = WRITE_BUFFER_BYTES - random % WRITE_BUFFER_SPREAD;
    FAMILIES
        .into_iter()
        .map(move |name| ColumnFamilyDescriptor::new(name, family_options(name, write_buffer_bytes, cache)))
}

fn family_options(name: &str, write_buffer_bytes: usize, cache: &Cache) -> Options {
    let is_sequential = name == JOURNAL || name == VERSIONS;
    let rewrite_after = if name == JOURNAL {
        u32::MAX
    } else {
        REWRITE_AFTER_SECONDS
    };
    let mut options = Options::default()
        .get_options_from_string(format!("bottommost_file_compaction_delay={rewrite_after}"))
        .expect("RocksDB has this option");
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    if !is_sequential {
        blocks.set_bloom_filter(10.0, false);
        blocks.set_partition_filters(true);
    }
    // Indexes and filters come in blocks of a few KiB, of which a lookup needs one each, however large the file is.
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_cache_index_and_filter_blocks(true);
    // A lookup of a missing row asks the filters of all files.
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    options.set_block_based_table_factory(&blocks);
    if is_sequential {
        options.set_compression_type(DBCompressionType::Lz4);
    } else {
        options.set_compression_per_level(&COMPRESSION);
    }
    options.set_write_buffer_size(write_buffer_bytes);
    options.set_max_write_buffer_number(4);
    options.set_max_compaction_bytes(COMPACTION_BYTES_MAX);
    // Files with many deletions are compacted without further cause.
    options.add_compact_on_deletion_collector_factory(DELETIONS_WINDOW, DELETIONS_WINDOW / 2, 0.5);
    if name == ROWS || name == REPLIES {
        // Most lookups are for missing rows: that of a new key, or the reply to a new command. A filter for each
        // memtable answers them without a search.
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_SHARE);
    }
    if name == OBJECT_BYTES || name == ROWS {
        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOB_BYTES_MIN);
        options.set_blob_compression_type(DBCompressionType::Lz4);
        options.set_enable_blob_gc(true);
    }
    options
}

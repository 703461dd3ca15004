//! A write-through cache of small rows, and of their absence.
//!
//! Every request reads a few of the same rows, and the leader reads each row of a write twice. A lookup in RocksDB
//! searches all memtables and levels, so its cost grows with the store.
//!
//! A view notes the cache's [`Version`] before it takes its RocksDB snapshot. A write hides its rows before it begins.
//! A visible row that is no newer than that version therefore equals the row in the snapshot.

use super::database::Change;
use foldhash::fast::RandomState;
use onward_statemachine::{keys, replica_hash};
use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// A full cache is cleared. The rows that matter return with the next request.
const BYTES_MAX: usize = 8 << 20;
const VALUE_BYTES_MAX: usize = 2 << 10;
/// What a row takes besides its key and value.
const ROW_BYTES: usize = 96;

/// Counts the completed writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(u64);

const HIDDEN: Version = Version(u64::MAX);

#[derive(Clone)]
pub(super) struct Row {
    pub(super) value: Option<Arc<[u8]>>,
    since: Version,
}

#[derive(Default)]
struct Rows {
    by_key: HashMap<Box<[u8]>, Row, RandomState>,
    bytes: usize,
    version: Version,
    writes_in_progress: usize,
}

impl Rows {
    fn remove(&mut self, key: &[u8]) {
        if let Some(row) = self.by_key.remove(key) {
            self.bytes -= ROW_BYTES + key.len() + length(row.value.as_deref());
        }
    }
}

#[derive(Default)]
pub(super) struct RowCache(RwLock<Rows>);

/// The other rows are rarely read twice.
fn is_cached(key: &[u8]) -> bool {
    replica_hash::is_summed(key)
        && !matches!(key[0], keys::KV_CHANGES | keys::OBJECT_DATA | keys::OBJECT_BYTES)
}

fn length(value: Option<&[u8]>) -> usize {
    value.map_or(0, <[u8]>::len)
}

impl RowCache {
    fn rows(&self) -> RwLockReadGuard<'_, Rows> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn rows_mut(&self) -> RwLockWriteGuard<'_, Rows> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn version(&self) -> Version {
        self.rows().version
    }

    pub(super) fn get(&self, at: Version, key: &[u8]) -> Option<Row> {
        self.rows().by_key.get(key).filter(|row| row.since <= at).cloned()
    }

    /// Adds what a view has read, unless a write may have changed it since.
    pub(super) fn add(&self, at: Version, key: &[u8], value: Option<&[u8]>) {
        if !is_cached(key) || length(value) > VALUE_BYTES_MAX {
            return;
        }
        let mut rows = self.rows_mut();
        if rows.version != at || rows.writes_in_progress > 0 {
            return;
        }
        if rows.bytes > BYTES_MAX {
            rows.by_key.clear();
            rows.bytes = 0;
        }
        rows.bytes += ROW_BYTES + key.len() + length(value);
        rows.by_key.insert(
            key.into(),
            Row {
                value: value.map(Arc::from),
                since: at,
            },
        );
    }

    /// Calls `write`, which stores `changes`. Concurrent writes must not change the same cached row.
    pub(super) fn write<E>(
        &self,
        changes: &[Change],
        write: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let mut hidden = Vec::new();
        let mut rows = self.rows_mut();
        rows.writes_in_progress += 1;
        for change in changes.iter().filter(|(key, _)| is_cached(key)) {
            let key = &change.0[..];
            if key[0] == keys::KV {
                // Most keys are not read again soon, and a cache that they fill no longer fits the processor's.
                rows.remove(key);
            } else if let Some(row) = rows.by_key.get_mut(key) {
                row.since = HIDDEN;
                hidden.push(change);
            }
        }
        drop(rows);

        let written = write();

        let rows = &mut *self.rows_mut();
        rows.writes_in_progress -= 1;
        rows.version.0 += 1;
        for (key, value) in hidden {
            let value = value.as_deref();
            match rows.by_key.get_mut(&key[..]) {
                Some(row) if written.is_ok() && length(value) <= VALUE_BYTES_MAX => {
                    rows.bytes += length(value).saturating_sub(length(row.value.as_deref()));
                    *row = Row {
                        value: value.map(Arc::from),
                        since: rows.version,
                    };
                }
                _ => rows.remove(key),
            }
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_never_gets_a_row_that_its_snapshot_may_not_have() {
        check_writes([keys::KV_LEASES, 1], Some(2));
        check_writes([keys::KV, 1], None);
    }

    fn check_writes(key: [u8; 2], after_write: Option<u8>) {
        let cache = RowCache::default();
        let read = |at| {
            cache
                .get(at, &key)
                .and_then(|row| row.value)
                .map(|value| value[0])
        };
        let change = |value| [(key.to_vec(), Some(vec![value]))];
        let before = cache.version();
        cache.add(before, &key, Some(&[1]));
        assert_eq!(read(before), Some(1));

        let write = || {
            cache.add(cache.version(), &key, Some(&[1]));
            assert_eq!(read(cache.version()), None);
            Ok::<_, ()>(())
        };
        cache.write(&change(2), write).unwrap();
        cache.add(before, &key, Some(&[1]));
        assert_eq!((read(before), read(cache.version())), (None, after_write));

        cache.write(&change(3), || Err(())).unwrap_err();
        assert_eq!(read(cache.version()), None);
    }
}

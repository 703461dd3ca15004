//! A disk cache of blocks of offloaded content, which evicts the least recently used blocks.
//!
//! Blocks are not synced, so the cache is emptied when the node starts. All functions block.

use onward_statemachine::files::Digest;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The granularity in which a file takes disk space.
const PAGE_BYTES: u64 = 4096;

/// Content, and the number of a block in it.
pub(super) type Block = (Digest, u64);

pub(super) struct Cache {
    dir: PathBuf,
    index: Mutex<Index>,
}

#[derive(Default)]
struct Index {
    entries: HashMap<Block, Entry>,
    by_last_use: BTreeMap<u64, Block>,
    bytes: u64,
    clock: u64,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The file's name. Names are never reused, so evicting a block cannot remove a newer copy of it.
    file: u64,
    bytes: u64,
    last_use: u64,
}

impl Index {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Adds an entry as the most recently used one.
    fn insert(&mut self, block: Block, entry: Entry) {
        let last_use = self.tick();
        self.entries.insert(block, Entry { last_use, ..entry });
        self.by_last_use.insert(last_use, block);
        self.bytes += entry.bytes;
    }

    fn remove(&mut self, block: &Block) -> Option<Entry> {
        let entry = self.entries.remove(block)?;
        self.by_last_use.remove(&entry.last_use);
        self.bytes -= entry.bytes;
        Some(entry)
    }

    fn shrink_to(&mut self, bytes_max: u64) -> Vec<Entry> {
        let mut evicted = Vec::new();
        while self.bytes > bytes_max
            && let Some((_, &oldest)) = self.by_last_use.first_key_value()
        {
            evicted.extend(self.remove(&oldest));
        }
        evicted
    }
}

impl Cache {
    pub(super) fn open(data_dir: &Path) -> io::Result<Cache> {
        let dir = data_dir.join("cache");
        DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        // The directory itself stays, because it may be a mount point or a symbolic link.
        for entry in fs::read_dir(&dir)? {
            let entry = entry?;
            if entry
                .path()
                .extension()
                .is_some_and(|extension| extension == "block")
            {
                fs::remove_file(entry.path())?;
            }
        }
        let index = Mutex::default();
        Ok(Cache { dir, index })
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, file: u64) -> PathBuf {
        self.dir.join(format!("{file}.block"))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.index().bytes
    }

    /// Reads part of a block, if the block is cached and readable.
    pub(super) fn read(&self, block: Block, range: Range<usize>) -> Option<Vec<u8>> {
        let entry = {
            let mut index = self.index();
            let entry = index.remove(&block)?;
            index.insert(block, entry);
            entry
        };
        let mut bytes = vec![0; range.len()];
        let file = File::open(self.path(entry.file)).ok()?;
        file.read_exact_at(&mut bytes, range.start as u64).ok()?;
        Some(bytes)
    }

    /// Caches a block, unless it does not fit or cannot be written.
    pub(super) fn insert(&self, block: Block, content: &[u8], bytes_max: u64) {
        let bytes = (content.len() as u64).next_multiple_of(PAGE_BYTES);
        if bytes > bytes_max {
            return;
        }
        let file = self.index().tick();
        let entry = Entry {
            file,
            bytes,
            last_use: 0,
        };
        if let Err(error) = fs::write(self.path(file), content) {
            tracing::debug!(%error, "cannot cache offloaded data");
            return self.delete([entry]);
        }
        let replaced = {
            let mut index = self.index();
            let replaced = index.remove(&block);
            index.insert(block, entry);
            replaced
        };
        self.delete(replaced);
        self.shrink_to(bytes_max);
    }

    pub(super) fn shrink_to(&self, bytes_max: u64) {
        let evicted = self.index().shrink_to(bytes_max);
        self.delete(evicted);
    }

    /// Evicts the given blocks of content.
    pub(super) fn evict(&self, digest: Digest, blocks: Range<u64>) {
        for number in blocks {
            let entry = self.index().remove(&(digest, number));
            self.delete(entry);
        }
    }

    fn delete(&self, entries: impl IntoIterator<Item = Entry>) {
        for entry in entries {
            // A file that is left behind is removed at the next start.
            let _ = fs::remove_file(self.path(entry.file));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_block_is_evicted_and_a_restart_empties_the_cache() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let files = || fs::read_dir(dir.path().join("cache")).unwrap().count();
        let block = |number| (Digest([1; 32]), number);
        let limit = 2 * PAGE_BYTES;
        cache.insert(block(0), b"first", limit);
        cache.insert(block(1), b"second", limit);
        assert_eq!(cache.read(block(0), 1..4).unwrap(), b"irs");
        cache.insert(block(2), b"third", limit);
        cache.insert(block(2), b"third", limit);
        cache.insert(block(3), &[0; 3 * PAGE_BYTES as usize], limit);

        let cached = [0, 1, 2, 3].map(|number| cache.read(block(number), 0..1).is_some());
        assert_eq!(cached, [true, false, true, false]);
        assert_eq!((cache.bytes(), files()), (limit, 2));
        Cache::open(dir.path()).unwrap();
        assert_eq!(files(), 0);
    }
}

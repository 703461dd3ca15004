//! Measures the disk space of the database, its snapshots and the Raft log.

use super::State;
use onward_node::StoreUsage;
use onward_statemachine::retention;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The event log's files may always exceed its events by this many bytes.
const EVENT_OVERHEAD_BYTES: u64 = 8 << 20;

impl State {
    /// Whether the event log's files are mostly deleted events. A cut cannot free what an open view sees, and the scrub's
    /// view lasts for minutes. An installed snapshot may also date from just before a cut.
    pub(crate) fn has_deleted_events(&self) -> io::Result<bool> {
        let Some(size) = self.read(retention::size) else {
            return Ok(false);
        };
        Ok(self.live_files()?.1 > 2 * size.kept() + EVENT_OVERHEAD_BYTES)
    }

    pub(crate) fn disk_usage(&self) -> io::Result<StoreUsage> {
        let newest = self.current_snapshot().clone();
        let (live, events) = self.live_files()?;
        // The other files of a snapshot are hard links to those of the database.
        let files = newest.iter().flat_map(|snapshot| &snapshot.manifest.files);
        let unshared = files.filter(|file| !live.contains_key(&file.name));
        Ok(StoreUsage {
            state: live.values().sum::<u64>() - events,
            events,
            log: self.file_sizes(&self.root.join("log"))?.values().sum(),
            newest_snapshot: unshared.map(|file| file.bytes).sum(),
            older_snapshots: newest.map_or(0, |newest| self.pasts.bytes(&newest)),
        })
    }

    /// The sizes of the database's files, and the total of those that hold the event log.
    fn live_files(&self) -> io::Result<(BTreeMap<String, u64>, u64)> {
        let generation = self.generation();
        let live = self.file_sizes(&generation.path)?;
        let tables = generation.disk().tables()?;
        let of_journal = tables.iter().filter(|table| table.of_journal);
        let events = of_journal.filter_map(|table| live.get(&table.name)).sum();
        Ok((live, events))
    }

    fn file_sizes(&self, dir: &Path) -> io::Result<BTreeMap<String, u64>> {
        let mut sizes = BTreeMap::new();
        for listed in self.files.list(dir)?.into_iter().filter(|listed| !listed.is_dir) {
            match self.files.length(&dir.join(&listed.name)) {
                Ok(bytes) => drop(sizes.insert(listed.name, bytes)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(sizes)
    }
}

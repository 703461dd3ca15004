//! Measures the disk space of the database, its snapshots and the Raft log.

use super::State;
use onward_node::StoreUsage;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

impl State {
    pub(crate) fn disk_usage(&self) -> io::Result<StoreUsage> {
        let generation = self.generation();
        let newest = self.current_snapshot().clone();
        let live = self.file_sizes(&generation.path)?;
        let of_journal = generation
            .disk()
            .tables()?
            .into_iter()
            .filter(|table| table.of_journal);
        let events = of_journal.filter_map(|table| live.get(&table.name)).sum();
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

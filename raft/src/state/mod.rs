//! The state store: applies committed entries, serves views, builds and installs snapshots.
//!
//! # Durability
//! Nothing is synced per batch. What a crash takes is replayed from the Raft log, which is purged only up to a
//! snapshot, and building a snapshot flushes the database first. So a restart replays only the entries after the last
//! flush.
//!
//! # Layout and installing
//! ```text
//! state/CURRENT      the generation in force
//! state/<n>/         the database of generation n
//! snap/<index>-<term>/   the newest snapshot, and a few older ones to read the past from
//! history/       earlier states, for as long as they are read
//! ```
//! Installing a snapshot hard-links its files into the next generation, opens that, and then switches `CURRENT` by
//! rename. A crash before the rename leaves the old state and the snapshot in `snap/`, which openraft installs again
//! at start; a crash after it leaves the new state. Other generations are deleted at start. Readers keep the
//! generation that they began with, and its directory is deleted after the last of them.

mod apply;
mod batch_view;
mod checkpoint;
mod column_families;
pub(crate) mod damage;
pub(crate) mod database;
pub(crate) mod hash;
pub(crate) mod historical;
#[cfg(test)]
mod historical_tests;
mod recent_hashes;
mod row_cache;
pub(crate) mod snapshot;
pub(crate) mod stores;
#[cfg(test)]
mod tests;
mod unfinished_blobs;
mod usage;
mod vacuum;

pub(crate) use apply::StateStore;
pub(crate) use batch_view::BatchView;
pub(crate) use checkpoint::Checkpoint;

use crate::counters::Counters;
use crate::log::stored::invalid;
use crate::platform::fault::die;
use crate::platform::files::{Files, Open};
use crate::platform::full_disk;
use crate::platform::runtime::{new_uuid, watch};
use crate::types::{LogId, StoredMembership, revision_of};
use damage::Damage;
use database::{AppliedState, StateDisk, Table};
use historical::Pasts;
use onward_statemachine::replica_hash::HashValue;
use onward_statemachine::system::Mark;
use onward_statemachine::{Fault, Revision, View, system};
use recent_hashes::RecentHashes;
use snapshot::{Listing, Manifest, SnapshotFile, SnapshotHandle};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use stores::Stores;
use tokio::time::Instant;

type Snapshot = openraft::storage::Snapshot<crate::types::LeaderId, crate::types::Membership, SnapshotHandle>;

/// The state of this node, shared by openraft and all readers.
pub(crate) struct State {
    root: PathBuf,
    files: Arc<dyn Files>,
    stores: Arc<dyn Stores>,
    generation: RwLock<Arc<Generation>>,
    snapshot: Mutex<Option<SnapshotHandle>>,
    /// Its size, for the consensus thread: the lock is held while old snapshots are deleted.
    snapshot_bytes: AtomicU64,
    /// The files of the last snapshot and newer SST files, with their generation. Their checksums are of when they
    /// were first listed: if the disk changes a file later, that is damage, and the file is not passed on in a
    /// snapshot.
    checked: Mutex<(u64, Vec<SnapshotFile>)>,
    applied: watch::Sender<Revision>,
    marks: watch::Sender<Option<Mark>>,
    /// The hash of the state after each of the last entries.
    recent: RecentHashes,
    /// The floor of the journal.
    floor: watch::Sender<Revision>,
    /// Earlier states.
    pub(crate) pasts: Pasts,
    counters: Arc<Counters>,
}

/// One database directory; deleted with its last user once another generation is in use.
struct Generation {
    number: u64,
    files: Arc<dyn Files>,
    path: PathBuf,
    disk: Option<Arc<dyn StateDisk>>,
    retired: AtomicBool,
    /// What the last scan found wrong with this database.
    damage: Mutex<Option<Damage>>,
}

impl Generation {
    fn disk(&self) -> &dyn StateDisk {
        self.disk.as_deref().expect("taken only when dropped")
    }
}

impl Drop for Generation {
    fn drop(&mut self) {
        drop(self.disk.take());
        if self.retired.load(Acquire)
            && let Err(error) = self.files.remove_dir(&self.path)
        {
            tracing::warn!(path = %self.path.display(), %error, "cannot delete an old state database");
        }
    }
}

impl State {
    /// Opens the state in `dir`.
    pub(crate) fn open(
        dir: &Path,
        files: Arc<dyn Files>,
        stores: Arc<dyn Stores>,
        counters: Arc<Counters>,
    ) -> io::Result<Arc<Self>> {
        let states = dir.join("state");
        files.create_dir(&states)?;
        let number = match files.read_text(&states.join("CURRENT"))? {
            Some(text) => text.trim().parse().map_err(|_| {
                invalid(
                    "the file state/CURRENT in the data directory is corrupt: it does not contain a number",
                )
            })?,
            None => {
                point_at(&*files, &states, 1)?;
                1
            }
        };
        for listed in files.list(&states)? {
            if listed.is_dir && listed.name != number.to_string() {
                files.remove_dir(&states.join(listed.name))?;
            }
        }
        let path = states.join(number.to_string());
        let disk = stores.open_state(&path)?;
        disk.read(system::check_level).map_err(invalid)?;
        let standing = disk.standing()?;
        let applied = revision_of(standing.applied.as_ref());
        let mark = standing.kept.and_then(|kept| kept.last_mark());
        let mut snapshots = snapshot::open_all(&files, &dir.join("snap"))?;
        let newest = snapshots.pop();
        let checked = match &newest {
            // A snapshot that is not installed yet is of another database.
            Some(newest) if newest.manifest.meta()?.last_log_id <= standing.applied => {
                (number, newest.manifest.files.clone())
            }
            _ => (number, Vec::new()),
        };
        let pasts = Pasts::open(&dir.join("history"), &files, &stores, snapshots)?;
        if let Some(newest) = &newest {
            pasts.thin(newest)?;
        }
        Ok(Arc::new(State {
            root: dir.to_owned(),
            generation: RwLock::new(Arc::new(Generation {
                number,
                files: files.clone(),
                path,
                disk: Some(disk),
                retired: AtomicBool::new(false),
                damage: Mutex::default(),
            })),
            snapshot_bytes: newest.as_ref().map_or(0, |it| it.manifest.bytes()).into(),
            snapshot: Mutex::new(newest),
            checked: Mutex::new(checked),
            applied: watch::Sender::new(applied),
            marks: watch::Sender::new(mark),
            recent: RecentHashes::default(),
            floor: watch::Sender::new(Revision(0)),
            pasts,
            files,
            stores,
            counters,
        }))
    }

    /// The last applied revision.
    pub(crate) fn applied(&self) -> Revision {
        *self.applied.borrow()
    }

    /// The entry that was applied last.
    pub(crate) fn applied_id(&self) -> io::Result<Option<LogId>> {
        Ok(self.generation().disk().standing()?.applied)
    }

    /// The membership that was applied last; an empty one before the first.
    pub(crate) fn membership(&self) -> io::Result<StoredMembership> {
        Ok(self.generation().disk().standing()?.membership)
    }

    /// Watches the last applied revision.
    pub(crate) fn watch_applied(&self) -> watch::Receiver<Revision> {
        self.applied.subscribe()
    }

    /// Watches the floor of the journal, from the next change on.
    pub(crate) fn watch_floor(&self) -> watch::Receiver<Revision> {
        self.floor.subscribe()
    }

    /// The last mark that was applied, and the hash of the state there.
    pub(crate) fn last_mark(&self) -> Option<Mark> {
        *self.marks.borrow()
    }

    /// Watches the last mark.
    pub(crate) fn watch_marks(&self) -> watch::Receiver<Option<Mark>> {
        self.marks.subscribe()
    }

    /// The position of the state, for continuing to apply to it.
    pub(crate) fn standing(&self) -> io::Result<AppliedState> {
        let generation = self.generation();
        let (standing, begin) = hash::standing(generation.disk())?;
        self.recent.restart(begin);
        Ok(standing)
    }

    /// The hash of the state at a recent revision.
    pub(crate) fn hash_at(&self, at: Revision) -> Option<HashValue> {
        self.recent.at(at)
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    /// The data directory.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// The file system of the data directory.
    pub(crate) fn files(&self) -> &Arc<dyn Files> {
        &self.files
    }

    /// Where received snapshots are stored.
    pub(crate) fn snapshot_root(&self) -> PathBuf {
        self.root.join("snap")
    }

    /// Reads from a consistent view. A fault stops the process.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> T {
        match self.try_read(read) {
            Ok(value) => value,
            Err(fault) => die("reading the state", fault),
        }
    }

    /// Reads from a consistent view, and returns a fault to the caller.
    pub(crate) fn try_read<T>(&self, read: impl FnOnce(&dyn View) -> Result<T, Fault>) -> Result<T, Fault> {
        self.generation().disk().read(read)
    }

    /// Makes everything applied durable, so that a restart replays nothing.
    pub(crate) fn flush(&self) -> io::Result<()> {
        self.generation().disk().flush()
    }

    /// Changes whenever SST files may have come or gone.
    pub(crate) fn tables_version(&self) -> (u64, u64) {
        let generation = self.generation();
        (generation.number, generation.disk().tables_version())
    }

    /// The names of all tables.
    pub(crate) fn tables(&self) -> io::Result<BTreeSet<String>> {
        let tables = self.generation().disk().tables()?;
        Ok(tables.into_iter().map(|table| table.name).collect())
    }

    /// An SST file whose checksum is not listed yet, with its generation: one of the journal, or one that is
    /// `settled`. The next snapshot would have to read it otherwise.
    pub(crate) fn unlisted(&self, settled: &BTreeSet<String>) -> io::Result<Option<(u64, Listing)>> {
        let generation = self.generation();
        let tables = generation.disk().tables()?;
        let checked = self.checked();
        // A snapshot that is being installed brings its own list.
        if checked.0 != generation.number {
            return Ok(None);
        }
        let is_listed = |name: &str| checked.1.iter().any(|listed| listed.name == name);
        let is_due = |table: &Table| table.of_journal || settled.contains(&table.name);
        let mut due = tables.into_iter().filter(is_due);
        let Some(Table { name, .. }) = due.find(|table| !is_listed(&table.name)) else {
            return Ok(None);
        };
        drop(checked);
        let file = self.files.open(&generation.path.join(&name), Open::Read)?;
        file.sync()?;
        Ok(Some((generation.number, Listing::new(file, name))))
    }

    /// Lists a file of a generation with its checksum.
    pub(crate) fn list(&self, generation: u64, listing: Listing) -> io::Result<()> {
        let listed = listing.whole()?;
        let mut checked = self.checked();
        if checked.0 == generation && !checked.1.iter().any(|known| known.name == listed.name) {
            checked.1.push(listed);
        }
        Ok(())
    }

    /// Removes the journal from the page cache. Its files were listed before, so a snapshot does not read them.
    ///
    /// The journal is half of all writes and is seldom read, so its pages would only displace others. Reusing pages is
    /// also faster on a virtual machine, which has to be given each page that it uses for the first time.
    pub(crate) fn uncache_journal(&self) -> io::Result<()> {
        self.generation().disk().uncache_journal()
    }

    fn generation(&self) -> Arc<Generation> {
        self.generation
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn current_snapshot(&self) -> MutexGuard<'_, Option<SnapshotHandle>> {
        self.snapshot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The size of the newest snapshot, in bytes; 0 before there is one.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.snapshot_bytes.load(Relaxed)
    }

    /// Makes a snapshot the current one; the previous one is kept for reading the past. If a later snapshot was
    /// installed while this one was built, this one is kept instead: openraft relies on the latest.
    fn keep_snapshot(&self, new: &SnapshotHandle) -> io::Result<()> {
        let mut current = self.current_snapshot();
        let reach = new.manifest.meta()?.last_log_id;
        let overtaken = match &*current {
            Some(newest) => newest.manifest.meta()?.last_log_id > reach,
            None => false,
        };
        let (older, newest) = if overtaken {
            (Some(new.clone()), current.clone())
        } else {
            self.snapshot_bytes.store(new.manifest.bytes(), Relaxed);
            (current.replace(new.clone()), Some(new.clone()))
        };
        match (older, newest) {
            (Some(older), Some(newest)) if older.path != newest.path => self.pasts.keep(older, &newest),
            _ => Ok(()),
        }
    }

    /// Takes a snapshot if the state is ahead of the log, which ends at `log_end`.
    ///
    /// A leader applies entries that a majority of the others has made durable before its own log has. A flush may
    /// keep them when a power loss takes the end of the log. The log then starts after the state, and a follower can
    /// only reach that start by a snapshot.
    pub(crate) fn cover(&self, log_end: Option<LogId>) -> io::Result<()> {
        let applied = self.applied_id()?;
        let newest = match &*self.current_snapshot() {
            Some(snapshot) => snapshot.manifest.meta()?.last_log_id,
            None => None,
        };
        if applied > log_end && applied > newest {
            self.build_snapshot()?;
        }
        Ok(())
    }

    fn build_snapshot(&self) -> io::Result<Snapshot> {
        let temporary = self.snapshot_root().join(format!("building-{}", new_uuid()));
        // Otherwise, each attempt on a full disk would leave a directory until the next start.
        self.build_snapshot_in(&temporary)
            .inspect_err(|_| drop(self.files.remove_dir(&temporary)))
    }

    fn build_snapshot_in(&self, temporary: &Path) -> io::Result<Snapshot> {
        let begun = Instant::now();
        let generation = self.generation();
        let root = self.snapshot_root();
        let standing = generation.disk().checkpoint(temporary)?;
        let mut checked = self.checked();
        if checked.0 != generation.number {
            *checked = (generation.number, Vec::new());
        }
        let files = snapshot::list_files(&*self.files, temporary, &checked.1)?;
        checked.1.clone_from(&files);
        drop(checked);
        let sealed = snapshot::seal(&self.files, temporary, &root, &Manifest::new(&standing, files))?;
        self.counters.snapshots_built.fetch_add(1, Relaxed);
        self.counters.snapshot_build.count(begun.elapsed());
        self.adopt(Arc::new(sealed))
    }

    fn checked(&self) -> MutexGuard<'_, (u64, Vec<SnapshotFile>)> {
        self.checked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn adopt(&self, handle: SnapshotHandle) -> io::Result<Snapshot> {
        self.keep_snapshot(&handle)?;
        let meta = handle.manifest.meta()?;
        tracing::info!(
            revision = %revision_of(meta.last_log_id.as_ref()),
            bytes = handle.manifest.bytes(),
            "snapshot saved"
        );
        Ok(Snapshot {
            meta,
            snapshot: handle,
        })
    }

    /// Replaces the state by a snapshot, and returns its position.
    fn install(&self, handle: &SnapshotHandle) -> io::Result<AppliedState> {
        let states = self.root.join("state");
        let number = self.generation().number + 1;
        let path = states.join(number.to_string());
        let files = &*self.files;
        let disk = full_disk::retry(|| {
            if files.exists(&path) {
                files.remove_dir(&path)?;
            }
            snapshot::lay_out(handle, &path)?;
            self.stores.open_state(&path)
        })?;
        disk.read(system::check_level).map_err(invalid)?;
        let (standing, begin) = hash::standing(&*disk)?;
        let applied = revision_of(standing.applied.as_ref());
        full_disk::retry(|| point_at(files, &states, number))?;
        let next = Arc::new(Generation {
            number,
            files: self.files.clone(),
            path,
            disk: Some(disk),
            retired: AtomicBool::new(false),
            damage: Mutex::default(),
        });
        // Before anybody reads it.
        self.recent.restart(begin);
        let mut generation = self.generation.write().unwrap_or_else(PoisonError::into_inner);
        generation.retired.store(true, Release);
        let old = std::mem::replace(&mut *generation, next);
        drop(generation);
        drop(old);
        *self.checked() = (number, handle.manifest.files.clone());
        self.keep_snapshot(handle)?;
        self.counters.snapshots_installed.fetch_add(1, Relaxed);
        self.applied.send_replace(applied);
        self.floor
            .send_replace(self.read(|view| Ok(system::gate(view)?.journal_floor)));
        tracing::info!(revision = %applied, "snapshot installed");
        Ok(standing)
    }
}

/// Switches to generation `number`.
pub(crate) fn point_at(files: &dyn Files, states: &Path, number: u64) -> io::Result<()> {
    files.replace(&states.join("CURRENT"), format!("{number}\n").as_bytes())
}

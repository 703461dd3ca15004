//! Saves the databases that a replica has written outside of `$DATA_DIR`, before its directory is removed.

use super::Store;
use crate::files::remove_tree;
use crate::instance::InstanceId;
use crate::limits::{DEPTH_MAX, RESERVE_BYTES};
use nix::fcntl::OFlag;
use nix::sys::statvfs::statvfs;
use nix::unistd::{Pid, getpgid};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data::{FILE_NAMES_MAX, Kind};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The files are in `APP.temporary/INSTANCE/`.
pub(super) const SUFFIX: &str = "temporary";
const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// The directories of a replica in which it can write.
const WRITABLE: [&str; 3] = ["app", "home", "tmp"];
/// Directories with the files of package managers and tools, not of the app.
pub(super) const SKIPPED: [&str; 6] = ["node_modules", "site-packages", ".cache", ".npm", ".pki", ".git"];
/// Files that complete a database, by the suffix after its name.
pub(super) const JOURNALS: [&str; 3] = ["-wal", "-journal", ".wal"];
/// SQLite databases are recognized by their content, and others by these extensions.
const EXTENSIONS: [&str; 5] = ["db", "sqlite", "sqlite3", "duckdb", "rdb"];
const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";

/// Never follows a link: another process of the app's user may still be changing the tree.
fn open(path: &Path) -> io::Result<File> {
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits())
        .open(path)
}

fn has_database_extension(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| EXTENSIONS.iter().any(|known| it == *known))
}

pub(super) fn is_database(path: &Path) -> bool {
    let mut header = [0; 16];
    has_database_extension(path)
        || open(path).is_ok_and(|mut file| file.read_exact(&mut header).is_ok() && header == *SQLITE_HEADER)
}

/// Whether a path has the name of an app's database, or of its journal.
pub fn is_named_like_a_database(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let database = JOURNALS.iter().find_map(|suffix| text.strip_suffix(suffix));
    has_database_extension(database.unwrap_or(&text).as_ref())
        && !path
            .iter()
            .any(|part| SKIPPED.iter().any(|skipped| part == *skipped))
}

/// A recently written database of a replica's user, directly in the `/tmp` or `/var/tmp` that the replica sees.
pub fn database_in_tmp(supervisor: u32, since: SystemTime) -> Option<PathBuf> {
    let supervisor = Pid::from_raw(supervisor.cast_signed());
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let pids = processes.filter_map(|it| it.file_name().to_str()?.parse().ok().map(Pid::from_raw));
    let pid = pids
        .filter(|pid| *pid != supervisor && getpgid(Some(*pid)) == Ok(supervisor))
        .max()?;
    let process = PathBuf::from(format!("/proc/{pid}"));
    let uid = fs::metadata(&process).ok()?.uid();
    ["tmp", "var/tmp"].into_iter().find_map(|directory| {
        let mut entries = fs::read_dir(process.join("root").join(directory)).ok()?.flatten();
        let found = entries.find(|entry| {
            let is_recent = entry
                .metadata()
                .is_ok_and(|it| it.is_file() && it.uid() == uid && it.modified().is_ok_and(|at| at >= since));
            is_recent && is_database(&entry.path())
        })?;
        Some(Path::new("/").join(directory).join(found.file_name()))
    })
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn move_file(from: &Path, to: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(from).is_ok_and(|about| about.is_file()) {
        return Ok(());
    }
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let mut copy = File::create(to)?;
            io::copy(&mut open(from)?, &mut copy)?;
            copy.sync_all()
        }
        // Another task may be saving the same files.
        Err(error) if error.kind() == io::ErrorKind::NotFound && to.exists() => Ok(()),
        moved => moved,
    }
}

struct Rescue<'a> {
    /// When the replica was created. The files of its build are older.
    since: SystemTime,
    destination: &'a Path,
    saved: Vec<PathBuf>,
}

impl Rescue<'_> {
    fn visit(&mut self, directory: &Path, relative: &Path) -> io::Result<()> {
        let Ok(opened) = open(directory) else {
            return Ok(());
        };
        let here = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
        for entry in fs::read_dir(&here).into_iter().flatten().flatten() {
            let (path, name) = (entry.path(), relative.join(entry.file_name()));
            let Ok(about) = entry.metadata() else { continue };
            if about.is_dir() {
                let is_skipped = SKIPPED.iter().any(|skipped| entry.file_name() == *skipped);
                if !is_skipped && name.components().count() < DEPTH_MAX {
                    self.visit(&path, &name)?;
                }
            } else if about.is_file() && about.len() > 0 && self.has_changed(&path) && is_database(&path) {
                let to = self.destination.join(&name);
                DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(self.destination.join(relative))?;
                // The database goes last, so that a crash does not separate it from its journal.
                for suffix in JOURNALS.into_iter().chain([""]) {
                    move_file(&with_suffix(&path, suffix), &with_suffix(&to, suffix))?;
                }
                self.saved.push(to);
            }
        }
        Ok(())
    }

    fn has_changed(&self, path: &Path) -> bool {
        JOURNALS.into_iter().chain([""]).any(|suffix| {
            let about = fs::symlink_metadata(with_suffix(path, suffix));
            about.is_ok_and(|it| it.len() > 0 && it.modified().is_ok_and(|at| at >= self.since))
        })
    }
}

/// The directories of replicas, oldest first.
fn replicas(directory: &Path) -> Vec<(SystemTime, PathBuf)> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut found = Vec::from_iter(entries.filter_map(|entry| {
        let about = entry.metadata().ok().filter(fs::Metadata::is_dir)?;
        Some((about.modified().ok()?, entry.path()))
    }));
    found.sort();
    found
}

/// The names of the first few databases of the latest replica.
pub(super) fn file_names(directory: &Path) -> Vec<String> {
    if super::unsaved::is_store(directory) {
        return Vec::new();
    }
    replicas(directory)
        .pop()
        .map_or_else(Vec::new, |(_, path)| names_in(path))
}

fn names_in(replica: PathBuf) -> Vec<String> {
    let mut names = BTreeSet::new();
    let mut pending = vec![replica];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pending.push(entry.path());
            } else if !JOURNALS.iter().any(|suffix| name.ends_with(suffix)) {
                names.insert(name);
            }
        }
    }
    names.into_iter().take(FILE_NAMES_MAX).collect()
}

impl Store {
    /// Where a replica's files are saved. Those of a service are listed with its group, which is their `owner`.
    pub(super) fn saved_of(&self, id: &InstanceId, owner: &Name, suffix: &str) -> PathBuf {
        let service = if *owner == id.app {
            String::new()
        } else {
            format!("{}.", id.app)
        };
        let replica = format!("{service}{}-{}@{}", id.release, id.ordinal, id.created);
        self.folder
            .join(format!("{owner}.{SUFFIX}{suffix}"))
            .join(replica)
    }

    /// Where the databases of a stopped replica are saved, and the names of the first few. `None` if it had none.
    pub fn saved_databases(&self, id: &InstanceId, owner: &Name) -> Option<(PathBuf, Vec<String>)> {
        let directory = self.saved_of(id, owner, "");
        let names = names_in(directory.clone());
        (!names.is_empty()).then_some((directory, names))
    }

    /// Moves the databases that a replica has created or changed out of its directory `home`, and returns their new paths.
    pub fn save_databases(&self, id: &InstanceId, owner: &Name, home: &Path) -> io::Result<Vec<PathBuf>> {
        let created = fs::metadata(home).and_then(|about| about.created());
        let mut rescue = Rescue {
            since: created.unwrap_or(SystemTime::UNIX_EPOCH),
            destination: &self.saved_of(id, owner, ""),
            saved: Vec::new(),
        };
        for name in WRITABLE {
            rescue.visit(&home.join(name), Path::new(name))?;
        }
        Ok(rescue.saved)
    }

    /// Deletes saved databases and files after a week. On a nearly full disk, only the latest replica's stay that long.
    pub fn expire_databases(&self, now: SystemTime) -> io::Result<()> {
        let is_full = || {
            statvfs(&self.folder).is_ok_and(|it| it.blocks_available() * it.fragment_size() < RESERVE_BYTES)
        };
        let paths = self.paths()?.into_values().flatten();
        for (directory, _) in paths.filter(|(_, kind)| matches!(kind, Kind::Temporary { .. })) {
            let replicas = replicas(&directory);
            let mut left = replicas.len();
            for (saved_at, path) in replicas {
                let lacks_space = || is_full() || super::unsaved::exceeds_budget(&directory);
                if saved_at + RETENTION < now || (left > 1 && lacks_space()) {
                    remove_tree(&path)?;
                    left -= 1;
                }
            }
            if left == 0 {
                // Unlike a recursive removal, this fails if a replica's files have just arrived.
                let _ = fs::remove_file(directory.join(super::marker::MARKER));
                let _ = fs::remove_dir(&directory);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_unsaved_files_expire_when_an_app_exceeds_its_budget() {
        let root = tempfile::tempdir().unwrap();
        let store = Store::new(root.path().join("data"));
        let now = SystemTime::now();
        let keep = |app: &str, label: &str, mib: u64, age_s| {
            let directory = store.unsaved_of_command(&Name(app.to_owned()), label);
            fs::create_dir_all(&directory).unwrap();
            File::create(directory.join("upload"))
                .unwrap()
                .set_len(mib << 20)
                .unwrap();
            let saved_at = now - std::time::Duration::from_secs(age_s);
            File::open(&directory).unwrap().set_modified(saved_at).unwrap();
            directory
        };
        let kept = [
            keep("notes", "oldest", 100, 30),
            keep("notes", "older", 100, 20),
            keep("notes", "latest", 100, 10),
            keep("other", "only", 300, 40),
        ];
        store.expire_databases(now).unwrap();
        assert_eq!(kept.map(|it| it.exists()), [false, true, true, true]);
    }

    #[test]
    fn changed_databases_are_saved_with_their_journals_for_a_week() {
        let root = tempfile::tempdir().unwrap();
        let store = Store::new(root.path().join("data"));
        let id = InstanceId::parse("notes/1/1@5").unwrap();
        let home = root.path().join("home");
        fs::create_dir_all(home.join("app/node_modules")).unwrap();
        for name in ["store", "store-wal", "built.db", "node_modules/cache.db"] {
            let content: &[u8] = if name == "store" { SQLITE_HEADER } else { b"x" };
            fs::write(home.join("app").join(name), content).unwrap();
        }
        fs::write(home.join("app/output.log"), "x").unwrap();
        let built = File::open(home.join("app/built.db")).unwrap();
        built.set_modified(SystemTime::UNIX_EPOCH).unwrap();

        let saved = store.save_databases(&id, &id.app, &home).unwrap();
        assert!(saved.contains(&root.path().join("data/notes.temporary/1-1@5/app/store")));
        // Without creation times, a file system cannot tell the files of the build from newer ones.
        let has_creation_times = fs::metadata(&home).unwrap().created().is_ok();
        assert_eq!(saved.len(), if has_creation_times { 1 } else { 2 });
        assert!(saved[0].with_file_name("store-wal").exists());

        store.expire_databases(SystemTime::now() + RETENTION / 2).unwrap();
        assert!(saved[0].exists());
        store.expire_databases(SystemTime::now() + RETENTION * 2).unwrap();
        assert_eq!(store.directories(&id.app).unwrap(), []);
    }
}

//! The files in `$DATA_DIR` through which the PostgreSQL hook archives and replays its write-ahead log.
//!
//! The directory is the app's, so no link in it is followed to read or write a file.

mod batch;
mod files;
mod physical;
mod records;

pub use batch::{Batch, has_spooled};
pub use files::{end_of_base, in_batch, newest};
pub use physical::{pack_server, wrap_server};
pub use records::end;

use crate::snapshot::open;
use onward_statemachine::Millis;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Where the hook puts complete WAL files. A file's modification time is its last record's time.
const SPOOL: &str = "wal";
const WAL_DIRECTORY: &str = "postgres/data/pg_wal";
/// Has a `.ready` file for each WAL file that the hook has yet to put there.
const STATUS: &str = "postgres/data/pg_wal/archive_status";
const STANDBY_SIGNAL: &str = "postgres/data/standby.signal";
/// The hook writes this file when a backup that WAL can advance is consistent.
const BASE_MARKER: &str = "backup/consistent";

/// Rounds up, so that a recovery to this time includes the last write.
fn modified(about: &Metadata) -> Option<Millis> {
    let since = about
        .modified()
        .ok()?
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()?;
    Some(Millis(u64::try_from(since.as_nanos().div_ceil(1_000_000)).ok()?))
}

/// The earliest time to which the last backup in a data directory can be recovered.
pub fn consistent_at(data: &Path) -> Option<Millis> {
    modified(&fs::symlink_metadata(data.join(BASE_MARKER)).ok()?)
}

/// How long the oldest WAL file has been waiting, for the hook or for this node.
pub fn backlog(data: &Path) -> Duration {
    let files = |directory| fs::read_dir(data.join(directory)).into_iter().flatten().flatten();
    if !data.join(SPOOL).exists() {
        return Duration::ZERO;
    }
    // A standby archives nothing, whatever its status files say.
    let is_primary = !data.join(STANDBY_SIGNAL).exists();
    let waiting = files(SPOOL)
        .chain(files(STATUS).filter(|_| is_primary))
        .filter(|it| {
            it.path()
                .extension()
                .is_some_and(|it| it == "gz" || it == "ready")
        });
    let age = |about: Metadata| {
        let changed = SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(about.ctime()).ok()?);
        changed.elapsed().ok()
    };
    waiting
        .filter_map(|it| age(it.metadata().ok()?))
        .max()
        .unwrap_or_default()
}

/// An open directory, which may be renamed meanwhile.
struct Directory(File);

impl Directory {
    /// `None` if the data directory has no such path.
    fn find(data: &Path, path: &str) -> io::Result<Option<Directory>> {
        let mut found = existing(open(data))?.map(Directory);
        for name in path.split('/') {
            found = found.map_or(Ok(None), |parent| parent.open(name))?.map(Directory);
        }
        Ok(found)
    }

    fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/self/fd/{}", self.0.as_raw_fd()))
    }

    fn open(&self, name: &str) -> io::Result<Option<File>> {
        existing(open(&self.path().join(name)))
    }

    fn names(&self) -> io::Result<BTreeSet<String>> {
        let entries = fs::read_dir(self.path())?;
        entries
            .map(|it| Ok(it?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        existing(fs::remove_file(self.path().join(name))).map(drop)
    }
}

fn existing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Turns an unpacked backup into a recovery, and returns the directory for its WAL. A hook that cannot replay WAL then finds
/// no dump, and fails instead of restoring the backup alone.
pub fn begin_replay(data: &Path, target: Option<Millis>) -> io::Result<PathBuf> {
    let backup = data.join("backup");
    if !fs::symlink_metadata(&backup)?.is_dir() {
        return Err(io::Error::other("the backup has no dump"));
    }
    let replay = backup.join("replay");
    fs::create_dir(&replay)?;
    fs::rename(backup.join("dump"), replay.join("base"))?;
    fs::write(
        replay.join("target"),
        target
            .map(|at| format!("{}.{:03}", at.0 / 1000, at.0 % 1000))
            .unwrap_or_default(),
    )?;
    Ok(replay)
}

pub fn unpack_batch(batch: &Path, replay: &Path) -> io::Result<()> {
    let guarded = crate::limits::DiskGuard::new(File::open(batch)?, replay, Duration::from_secs(3600));
    for entry in tar::Archive::new(guarded).entries()? {
        let mut entry = entry?;
        let name = PathBuf::from(entry.path()?.file_name().unwrap_or_default());
        io::copy(
            &mut entry,
            &mut File::create(replay.join(name.with_extension("gz")))?,
        )?;
    }
    Ok(())
}

/// Gives the files of a recovery to the owner of its backup, and makes them durable.
pub fn finish_replay(replay: &Path) -> io::Result<()> {
    let owner = fs::symlink_metadata(replay.join("base"))?;
    for entry in fs::read_dir(replay)? {
        lchown(entry?.path(), Some(owner.uid()), Some(owner.gid()))?;
    }
    lchown(replay, Some(owner.uid()), Some(owner.gid()))?;
    Ok(nix::unistd::syncfs(File::open(replay)?)?)
}

//! The folder `files` of a node: content as plain files that are named by their digests.
//!
//! An upload lies in `files/incoming` and gets its name by a rename, once it is complete, checked and on the disk. One
//! announced with a digest is resumed after a break, or removed after [`PARTIAL_AGE_MAX`]; other remains of a crash are
//! removed when the node starts.

use onward_statemachine::files::Digest;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, FileTimes, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Notify;

/// How long content that nothing refers to is kept: an upload may still be on its way into the log.
pub(crate) const GRACE: Duration = Duration::from_secs(3600);
/// How long removal stays paused after the last sign of a backup.
const PAUSE: Duration = Duration::from_secs(60);
/// How long an upload that broke off can be resumed.
pub(crate) const PARTIAL_AGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// The file extension of uploads that cannot be resumed.
const NAMELESS: &str = "tmp";

#[derive(Debug)]
pub(crate) struct Store {
    dir: PathBuf,
    incoming: PathBuf,
    /// The digests of the uploads that are being received.
    claimed: Mutex<BTreeSet<Digest>>,
    freed: Notify,
    /// Until when no content is removed. Held while content is removed, or its removal is put off.
    removal: Mutex<Option<Instant>>,
}

/// The right to write the upload of a digest.
#[derive(Debug)]
pub(crate) struct Claim {
    store: Arc<Store>,
    digest: Digest,
}

impl Drop for Claim {
    fn drop(&mut self) {
        lock(&self.store.claimed).remove(&self.digest);
        self.store.freed.notify_waiters();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes the entries of a folder durable.
fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn age(path: &Path) -> io::Result<Duration> {
    let modified = fs::metadata(path)?.modified()?;
    // The clock may have been set back.
    Ok(SystemTime::now().duration_since(modified).unwrap_or_default())
}

impl Store {
    /// Opens the folder, which others than the node's user cannot look into.
    pub(crate) fn open(data_dir: &Path) -> io::Result<Arc<Self>> {
        let dir = data_dir.join("files");
        let incoming = dir.join("incoming");
        DirBuilder::new().recursive(true).mode(0o700).create(&incoming)?;
        sync(data_dir)?;
        for entry in fs::read_dir(&incoming)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == NAMELESS) {
                fs::remove_file(path)?;
            }
        }
        Ok(Arc::new(Store {
            dir,
            incoming,
            claimed: Mutex::default(),
            freed: Notify::new(),
            removal: Mutex::default(),
        }))
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Where content lies, if it is here.
    pub(crate) fn path(&self, digest: Digest) -> PathBuf {
        self.dir.join(digest.to_string())
    }

    /// The size of content that is here.
    pub(crate) fn size(&self, digest: Digest) -> Option<u64> {
        fs::metadata(self.path(digest)).ok().map(|found| found.len())
    }

    /// Where an upload lies that can be resumed.
    pub(crate) fn partial(&self, digest: Digest) -> PathBuf {
        self.incoming.join(digest.to_string())
    }

    /// The bytes received of an upload.
    pub(crate) fn partial_size(&self, digest: Digest) -> u64 {
        fs::metadata(self.partial(digest)).map_or(0, |found| found.len())
    }

    /// A path for an upload that cannot be resumed.
    pub(crate) fn nameless(&self) -> PathBuf {
        let id = uuid::Uuid::new_v4();
        self.incoming.join(format!("{id}.{NAMELESS}"))
    }

    /// Claims the sole right to write the upload of a digest. Waits up to `patience` for the current holder.
    pub(crate) async fn claim(self: &Arc<Self>, digest: Digest, patience: Duration) -> Option<Claim> {
        let claim = async {
            loop {
                let freed = self.freed.notified();
                if lock(&self.claimed).insert(digest) {
                    return;
                }
                freed.await;
            }
        };
        tokio::time::timeout(patience, claim).await.ok()?;
        Some(Claim {
            store: Arc::clone(self),
            digest,
        })
    }

    /// Gives a whole upload the name of its content. It is on the disk afterwards.
    pub(crate) fn keep(&self, upload: &Path, file: &File, digest: Digest) -> io::Result<()> {
        file.set_permissions(Permissions::from_mode(0o400))?;
        file.sync_all()?;
        fs::rename(upload, self.path(digest))?;
        sync(&self.dir)
    }

    /// Whether content is here with this size. If so, it stays for [`GRACE`] at least.
    pub(crate) fn put_off(&self, digest: Digest, size: u64) -> io::Result<bool> {
        let _held = lock(&self.removal);
        let file = match File::open(self.path(digest)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(error),
        };
        if file.metadata()?.len() != size {
            return Ok(false);
        }
        file.set_times(FileTimes::new().set_modified(SystemTime::now()))?;
        // Its name may have been written by a process that was killed before it could sync.
        sync(&self.dir)?;
        Ok(true)
    }

    /// How long ago content was written or last requested, if it is here.
    pub(crate) fn age(&self, digest: Digest) -> Option<Duration> {
        age(&self.path(digest)).ok()
    }

    /// All content of at least this age.
    pub(crate) fn older_than(&self, min_age: Duration) -> io::Result<Vec<Digest>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let digest = entry.file_name().to_str().and_then(|name| name.parse().ok());
            if let Some(digest) = digest
                && self.age(digest).is_some_and(|age| age >= min_age)
            {
                found.push(digest);
            }
        }
        Ok(found)
    }

    pub(crate) fn pause_removal(&self) {
        *lock(&self.removal) = Some(Instant::now() + PAUSE);
    }

    /// Removes content if it still has at least this age, unless removal is paused.
    pub(crate) fn remove_older(&self, digest: Digest, min_age: Duration) -> io::Result<bool> {
        let paused_until = lock(&self.removal);
        let is_old = paused_until.is_none_or(|until| until <= Instant::now())
            && self.age(digest).is_some_and(|age| age >= min_age);
        if is_old {
            fs::remove_file(self.path(digest))?;
        }
        Ok(is_old)
    }

    /// Removes uploads that nobody has resumed.
    pub(crate) fn remove_old_partials(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.incoming)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let Some(digest) = name.and_then(|name| name.parse().ok()) else {
                continue;
            };
            let claimed = lock(&self.claimed);
            if !claimed.contains(&digest) && age(&path)? > PARTIAL_AGE_MAX {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn make_old(path: &Path, age: Duration) {
        let file = File::open(path).expect("is there");
        let then = SystemTime::now() - age - Duration::from_secs(60);
        file.set_times(FileTimes::new().set_modified(then)).expect("ours");
    }

    #[test]
    fn what_a_crash_leaves_goes_and_what_can_be_resumed_stays_for_a_day() {
        let dir = tempfile::tempdir().expect("a directory");
        let store = Store::open(dir.path()).expect("opens");
        let digest = Digest([1; 32]);
        fs::write(store.nameless(), "x").expect("writes");
        fs::write(store.partial(digest), "abc").expect("writes");
        let store = Store::open(dir.path()).expect("opens");
        assert_eq!(fs::read_dir(&store.incoming).expect("there").count(), 1);
        store.remove_old_partials().expect("looks");
        assert_eq!(store.partial_size(digest), 3);
        make_old(&store.partial(digest), PARTIAL_AGE_MAX);
        store.remove_old_partials().expect("looks");
        assert_eq!(store.partial_size(digest), 0);
    }

    #[test]
    fn content_is_removed_only_when_it_is_old() {
        let dir = tempfile::tempdir().expect("a directory");
        let store = Store::open(dir.path()).expect("opens");
        let digest = Digest([1; 32]);
        let upload = store.nameless();
        fs::write(&upload, "abc").expect("writes");
        let file = File::open(&upload).expect("there");
        store.keep(&upload, &file, digest).expect("is kept");
        assert_eq!(
            (store.size(digest), store.older_than(GRACE).expect("looks")),
            (Some(3), vec![])
        );
        make_old(&store.path(digest), GRACE);
        assert_eq!(store.older_than(GRACE).expect("looks"), [digest]);
        assert!(!store.put_off(digest, 4).expect("looks"), "it has another size");
        assert!(store.put_off(digest, 3).expect("looks"));
        assert!(
            !store.remove_older(digest, GRACE).expect("looks"),
            "somebody needs it"
        );
        make_old(&store.path(digest), GRACE);
        store.pause_removal();
        assert!(
            !store.remove_older(digest, GRACE).expect("looks"),
            "a backup is running"
        );
        let store = Store::open(dir.path()).expect("opens");
        assert!(store.remove_older(digest, GRACE).expect("removes"));
        assert_eq!(store.size(digest), None);
    }

    #[tokio::test]
    async fn one_at_a_time_writes_an_upload() {
        let dir = tempfile::tempdir().expect("a directory");
        let store = Store::open(dir.path()).expect("opens");
        let digest = Digest([1; 32]);
        let first = store.claim(digest, Duration::ZERO).await.expect("is free");
        assert!(store.claim(digest, Duration::ZERO).await.is_none());
        let waits = store.claim(digest, Duration::from_secs(60));
        let frees = async { drop(first) };
        assert!(tokio::join!(waits, frees).0.is_some());
    }
}

//! Keeps a volume for a single file up to date if the app replaces the file.
//!
//! A replica has a link to the file, or a copy if the file is source code. Many apps save a file by renaming a new one over it, which
//! replaces the link instead.

use super::added_volumes::STARTED;
use super::temporary::JOURNALS;
use super::volumes::{WRITING, base_of};
use crate::files::{open, parent_below, pinned, write_durably};
use crate::instance::instances_in;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// In the directory of a replica or a command, until that has ended.
const RECORD: &str = "file-volumes.json";

#[derive(Serialize, Deserialize)]
struct Linked {
    volume: PathBuf,
    /// A restore puts another directory at the same path.
    inode: u64,
}

/// By the declared path.
fn read(home: &Path) -> BTreeMap<String, Linked> {
    let text = fs::read(home.join(RECORD)).unwrap_or_default();
    serde_json::from_slice(&text).unwrap_or_default()
}

pub(super) fn record(home: &Path, volume: &Path, path: &str) -> io::Result<()> {
    let mut all = read(home);
    let linked = Linked {
        volume: volume.to_owned(),
        inode: fs::symlink_metadata(volume)?.ino(),
    };
    all.insert(path.to_owned(), linked);
    write_durably(&home.join(RECORD), &serde_json::to_vec(&all)?)
}

/// Copies the replaced files of an app's running replicas into their volumes.
pub fn copy_replaced_files(instances: &Path, app: &Name) -> io::Result<()> {
    let mut replicas = instances_in(instances).into_iter().filter(|id| id.app == *app);
    replicas.try_for_each(|id| save(&id.home(instances), false))
}

/// Moves the replaced files of a replica or command that has ended into their volumes. This happens once.
pub fn move_replaced_files(home: &Path) -> io::Result<()> {
    save(home, true)
}

fn save(home: &Path, has_ended: bool) -> io::Result<()> {
    let started = fs::metadata(home.join(STARTED)).and_then(|it| it.modified());
    let Some(started) = started.ok().filter(|_| home.join(RECORD).exists()) else {
        return Ok(());
    };
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    for (path, linked) in read(home) {
        let place = VolumePath::parse(&path);
        // The app may have removed the directory.
        let Ok((parent, name)) = parent_below(&base_of(home, place), place.path) else {
            continue;
        };
        let Ok(volume) = open(&linked.volume, OFlag::O_DIRECTORY) else {
            continue;
        };
        let (from, to) = (pinned(&parent), pinned(&volume));
        // Otherwise the file is kept like any other outside of a volume.
        if volume.metadata()?.ino() != linked.inode || !is_newer(&from.join(name), &to.join(name), started) {
            continue;
        }
        // The journals in the volume belong to the former file. The file goes last, so that this is repeated after a crash.
        for journal in JOURNALS.map(|suffix| format!("{name}{suffix}")) {
            if from
                .join(&journal)
                .symlink_metadata()
                .is_ok_and(|it| it.is_file())
            {
                copy(&from.join(&journal), &to, &journal)?;
            } else if to.join(&journal).symlink_metadata().is_ok() {
                fs::remove_file(to.join(journal))?;
            }
        }
        if has_ended {
            move_file(&from.join(name), &to, name)?;
        } else {
            copy(&from.join(name), &to, name)?;
        }
        volume.sync_all()?;
    }
    if has_ended && home.join(RECORD).exists() {
        fs::remove_file(home.join(RECORD))?;
    }
    Ok(())
}

fn changed_at(file: &fs::Metadata) -> SystemTime {
    UNIX_EPOCH + Duration::new(file.ctime().cast_unsigned(), file.ctime_nsec() as u32)
}

/// Whether the app has written a regular file since its start, and nothing has written the stored one later.
fn is_newer(file: &Path, stored: &Path, started: SystemTime) -> bool {
    let stored_at = fs::symlink_metadata(stored).and_then(|it| it.modified());
    let since = stored_at.map_or(started, |at| at.max(started));
    fs::symlink_metadata(file).is_ok_and(|it| it.is_file() && changed_at(&it) >= since)
}

/// A rename also works on a full disk.
fn move_file(file: &Path, volume: &Path, name: &str) -> io::Result<()> {
    open(file, OFlag::O_NONBLOCK)?.sync_all()?;
    match fs::rename(file, volume.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            copy(file, volume, name).and_then(|()| fs::remove_file(file))
        }
        moved => moved,
    }
}

fn copy(file: &Path, volume: &Path, name: &str) -> io::Result<()> {
    let mut source = open(file, OFlag::O_NONBLOCK)?;
    let about = source.metadata()?;
    let mut new = tempfile::NamedTempFile::new_in(volume)?;
    io::copy(&mut io::Read::take(&mut source, about.len()), &mut new)?;
    let written = new.as_file();
    fchown(written, Some(about.uid()), Some(about.gid()))?;
    written.set_permissions(about.permissions())?;
    // A write during the copy is then newer.
    written.set_modified(changed_at(&about))?;
    written.sync_all()?;
    new.persist(volume.join(name))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Store;
    use crate::instance::InstanceId;
    use crate::user::User;

    #[test]
    fn a_replaced_file_reaches_its_volume_once_and_never_a_restored_one() {
        let root = tempfile::tempdir().unwrap();
        let (store, instances) = (
            Store::new(root.path().join("data")),
            root.path().join("instances"),
        );
        let app = Name("notes".to_owned());
        let start = |id: &str, text: &str| {
            let home = InstanceId::parse(id).unwrap().home(&instances);
            fs::create_dir_all(home.join("app")).unwrap();
            let place = (home.as_path(), "file:db.json");
            store
                .link_volume(&app, &User::own(), "db", place, Some("build"))
                .unwrap();
            crate::data::AddedVolumes::note_start(&home);
            fs::write(home.join("app/new"), text).unwrap();
            fs::rename(home.join("app/new"), home.join("app/db.json")).unwrap();
            home
        };
        let volume = store.of(&app).join("db");
        let stored = || fs::read_to_string(volume.join("db.json")).unwrap();

        let first = start("notes/1/1@5", "one");
        copy_replaced_files(&instances, &app).unwrap();
        assert_eq!(stored(), "one");
        fs::write(first.join("app/db.json"), "two").unwrap();
        fs::write(first.join("app/db.json-wal"), "new").unwrap();
        fs::write(volume.join("db.json-journal"), "old").unwrap();
        move_replaced_files(&first).unwrap();
        assert!(volume.join("db.json-wal").exists() && !volume.join("db.json-journal").exists());
        assert_eq!(stored(), "two");
        fs::write(first.join("app/db.json"), "late").unwrap();
        move_replaced_files(&first).unwrap();
        assert_eq!(stored(), "two");

        let second = start("notes/2/1@9", "three");
        fs::rename(&volume, root.path().join("former")).unwrap();
        fs::create_dir(&volume).unwrap();
        move_replaced_files(&second).unwrap();
        assert!(!volume.join("db.json").exists() && second.join("app/db.json").exists());
    }
}

//! Gives a new volume the files that earlier replicas have left at its path.
//!
//! They join the files of the last replica without that volume, and never replace one that it has written. If a directory has such a
//! conflict, none of its own files are added, because they may be parts of different databases.

use super::temporary::JOURNALS;
use super::{AddedVolumes, Store, UnsavedSummary};
use crate::files::{open, pinned};
use crate::limits::check_depth;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use std::cmp::Reverse;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown, lchown};
use std::path::{Path, PathBuf};

/// Where the files and the databases of one earlier replica are kept.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct KeptFiles {
    files: PathBuf,
    databases: PathBuf,
}

impl Store {
    /// What the replicas of `app` have left while it belonged to `team`, newest first.
    pub fn kept_files(&self, app: &Name, owner: &Name, team: &str) -> Vec<KeptFiles> {
        let (files, databases) = (self.unsaved_of(owner), self.databases_of(owner));
        let entries = fs::read_dir(&files).into_iter().flatten().flatten();
        let mut found = Vec::from_iter(entries.filter_map(|entry| {
            let writer = UnsavedSummary::read(&entry.path())?.writer?;
            (writer.app == *app && writer.team == team).then_some((writer.created, entry.file_name()))
        }));
        found.sort_by_key(|(created, _)| Reverse(*created));
        Vec::from_iter(found.into_iter().map(|(_, name)| KeptFiles {
            files: files.join(&name),
            databases: databases.join(name),
        }))
    }
}

/// The directory that gets the files.
pub struct Destination<'a> {
    pub directory: &'a Path,
    /// The one file to recover, with its journals.
    pub only: Option<&'a str>,
    /// Has the owner of the new files.
    pub owner: &'a Metadata,
    /// Whether the replica has written a file, as opposed to its build.
    pub is_written: &'a dyn Fn(&Metadata) -> bool,
}

impl AddedVolumes {
    /// Whether the volume `name` has got files of earlier replicas from the replica with the directory `home`.
    pub fn has_recovered(home: &Path, name: &str) -> bool {
        home.join(format!("recovered-{name}")).exists()
    }

    /// A repeated stop must not bring back files that the app has deleted from the volume since.
    pub fn note_recovered(home: &Path, name: &str) -> io::Result<()> {
        File::create(home.join(format!("recovered-{name}"))).map(drop)
    }

    /// The kept directories or files for a volume, newest first. `absolute` is its path in a container.
    pub fn sources(&self, place: VolumePath<'_>, absolute: Option<&Path>) -> Vec<PathBuf> {
        let (of_files, of_databases) = if place.is_in_home {
            ("~", "home")
        } else {
            ("", "app")
        };
        let relative = Path::new(place.path.trim_start_matches('/'));
        let database = absolute.map_or(relative, |it| it.strip_prefix("/").unwrap_or(it));
        let all = self.kept.iter().filter(|_| self.has_successor).flat_map(|kept| {
            [
                kept.databases.join(of_databases).join(database),
                kept.files.join(of_files).join(relative),
            ]
        });
        all.filter(|path| {
            if place.is_file {
                path.is_file()
            } else {
                path.is_dir()
            }
        })
        .collect()
    }
}

impl Destination<'_> {
    /// Returns whether any file was added. With `only`, the sources are files.
    pub fn recover(&self, sources: &[PathBuf]) -> io::Result<bool> {
        let mut has_added = false;
        for source in sources {
            let kept = source.parent().filter(|_| self.only.is_some()).unwrap_or(source);
            has_added |= self.add_missing(kept, &File::open(self.directory)?, 0)?;
        }
        Ok(has_added)
    }

    fn is_selected(&self, entry: &fs::DirEntry) -> bool {
        let mut suffixes = JOURNALS.iter().chain(&[""]);
        self.only
            .is_none_or(|name| suffixes.any(|suffix| entry.file_name() == *format!("{name}{suffix}")))
    }

    fn add_missing(&self, kept: &Path, directory: &File, depth: usize) -> io::Result<bool> {
        check_depth(depth)?;
        let (uid, gid) = (Some(self.owner.uid()), Some(self.owner.gid()));
        let (mut missing, mut has_conflict, mut has_added) = (Vec::new(), false, false);
        for entry in fs::read_dir(kept)?.flatten().filter(|it| self.is_selected(it)) {
            let target = pinned(directory).join(entry.file_name());
            let present = fs::symlink_metadata(&target).ok();
            if entry.file_type()?.is_dir() {
                if present.is_none() {
                    fs::create_dir(&target)?;
                    lchown(&target, uid, gid)?;
                }
                if let Ok(inner) = open(&target, OFlag::O_DIRECTORY) {
                    has_added |= self.add_missing(&entry.path(), &inner, depth + 1)?;
                }
            } else if present.is_none_or(|it| it.is_file() && (it.len() == 0 || !(self.is_written)(&it))) {
                missing.push((entry.path(), target));
            } else {
                has_conflict |=
                    super::seed::fingerprint(&entry.path())? != super::seed::fingerprint(&target)?;
            }
        }
        if has_conflict {
            return Ok(has_added);
        }
        for (source, target) in &missing {
            let mut new = tempfile::NamedTempFile::new_in(pinned(directory))?;
            io::copy(&mut open(source, OFlag::O_NONBLOCK)?, &mut new)?;
            fchown(new.as_file(), uid, gid)?;
            new.persist(target)?;
        }
        Ok(has_added || !missing.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_are_added_unless_their_directory_has_a_conflict() {
        let root = tempfile::tempdir().unwrap();
        let files = "now/db/CURRENT=2 now/same=x newer/db/CURRENT=1 newer/db/1.log=1 newer/same=x newer/up/a=new \
            older/up/a=old older/pictures/b=b";
        for (path, text) in files.split(' ').filter_map(|it| it.split_once('=')) {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let directory = root.path().join("now");
        let destination = Destination {
            directory: &directory,
            only: None,
            owner: &fs::metadata(&directory).unwrap(),
            is_written: &|_| true,
        };
        let sources = ["newer", "older"].map(|it| root.path().join(it));
        assert!(destination.recover(&sources).unwrap());
        let read = |path| fs::read_to_string(directory.join(path)).unwrap_or_default();
        assert_eq!(
            ["db/CURRENT", "db/1.log", "up/a", "pictures/b"].map(read),
            ["2", "", "new", "b"]
        );
        assert!(!destination.recover(&sources).unwrap());
    }
}

//! Gives a new volume the files that earlier replicas have left at its path.
//!
//! They join the files of the last replica without that volume, and never replace one that it has written. A database or an index can
//! consist of several files with varying names, so a directory to which a later replica has written gets only documents and pictures.

use super::seed::fingerprint;
use super::temporary::JOURNALS;
use super::{AddedVolumes, Store, UnsavedSummary};
use crate::files::{open, pinned};
use crate::limits::check_depth;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown, lchown};
use std::path::{Path, PathBuf};

const DOCUMENTS: &str = "png jpg jpeg gif webp avif svg pdf mp3 mp4 webm zip docx xlsx pptx odt ods md";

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

    /// The kept directories or files for a volume, by replica and newest first. `absolute` is its path in a container.
    pub fn sources(&self, place: VolumePath<'_>, absolute: Option<&Path>) -> Vec<Vec<PathBuf>> {
        let (of_files, of_databases) = if place.is_in_home {
            ("~", "home")
        } else {
            ("", "app")
        };
        let relative = Path::new(place.path.trim_start_matches('/'));
        let database = absolute.map_or(relative, |it| it.strip_prefix("/").unwrap_or(it));
        let all = self.kept.iter().filter(|_| self.has_successor).map(|kept| {
            let mut paths = vec![
                kept.databases.join(of_databases).join(database),
                kept.files.join(of_files).join(relative),
            ];
            paths.retain(|path| {
                if place.is_file {
                    path.is_file()
                } else {
                    path.is_dir()
                }
            });
            paths
        });
        all.filter(|paths| !paths.is_empty()).collect()
    }
}

impl Destination<'_> {
    /// Returns whether any file was added. With `only`, the sources are files.
    pub fn recover(&self, sources: &[Vec<PathBuf>]) -> io::Result<bool> {
        let mut has_added = false;
        for of_replica in sources {
            let mut added = BTreeSet::new();
            for source in of_replica {
                let kept = source.parent().filter(|_| self.only.is_some()).unwrap_or(source);
                self.add_missing(kept, &File::open(self.directory)?, &mut added, 0)?;
            }
            has_added |= !added.is_empty();
        }
        Ok(has_added)
    }

    fn entries(&self, directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
        let is_selected = |entry: &fs::DirEntry| {
            let mut suffixes = JOURNALS.iter().chain(&[""]);
            self.only
                .is_none_or(|name| suffixes.any(|suffix| entry.file_name() == *format!("{name}{suffix}")))
        };
        Ok(fs::read_dir(directory)?.flatten().filter(is_selected).collect())
    }

    fn is_replaceable(&self, about: &Metadata) -> bool {
        about.is_file() && (about.len() == 0 || !(self.is_written)(about))
    }

    /// Whether a later replica has written a file in `directory` that `kept` does not have in the same form. Hidden files, such as
    /// `.htaccess`, do not count.
    fn is_in_use(&self, kept: &Path, directory: &File, added: &BTreeSet<u64>) -> io::Result<bool> {
        for entry in self.entries(&pinned(directory))? {
            let about = entry.metadata()?;
            if about.is_file()
                && !self.is_replaceable(&about)
                && !added.contains(&about.ino())
                && !entry.file_name().as_encoded_bytes().starts_with(b".")
                && fingerprint(&entry.path())? != fingerprint(&kept.join(entry.file_name()))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `added` has the inodes of the files that have come from the same replica.
    fn add_missing(
        &self,
        kept: &Path,
        directory: &File,
        added: &mut BTreeSet<u64>,
        depth: usize,
    ) -> io::Result<()> {
        check_depth(depth)?;
        let (uid, gid) = (Some(self.owner.uid()), Some(self.owner.gid()));
        let is_in_use = self.is_in_use(kept, directory, added)?;
        for entry in self.entries(kept)? {
            let target = pinned(directory).join(entry.file_name());
            let present = fs::symlink_metadata(&target).ok();
            if entry.file_type()?.is_dir() {
                if present.is_none() {
                    fs::create_dir(&target)?;
                    lchown(&target, uid, gid)?;
                }
                if let Ok(inner) = open(&target, OFlag::O_DIRECTORY) {
                    self.add_missing(&entry.path(), &inner, added, depth + 1)?;
                }
            } else if present.is_none_or(|it| self.is_replaceable(&it))
                && (!is_in_use || is_document(&target))
            {
                let mut new = tempfile::NamedTempFile::new_in(pinned(directory))?;
                io::copy(&mut open(&entry.path(), OFlag::O_NONBLOCK)?, &mut new)?;
                fchown(new.as_file(), uid, gid)?;
                added.insert(new.persist(target)?.metadata()?.ino());
            }
        }
        Ok(())
    }
}

fn is_document(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| DOCUMENTS.split(' ').any(|known| it.eq_ignore_ascii_case(known)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_two_replicas_are_mixed_only_if_they_are_documents() {
        let root = tempfile::tempdir().unwrap();
        let files = "now/index/2.toc=2 now/.htaccess=x now/up/c.png=c newer/index/3.toc=3 newer/key=k newer/up/a.png=new \
            databases/app.db=rows older/up/a.png=old older/key=old older/pages/b=b";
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
        let path = |name| root.path().join(name);
        let sources = [vec![path("databases"), path("newer")], vec![path("older")]];
        assert!(destination.recover(&sources).unwrap());
        let read = |path| fs::read_to_string(directory.join(path)).unwrap_or_default();
        assert_eq!(
            [
                "index/2.toc",
                "index/3.toc",
                "app.db",
                "key",
                "up/a.png",
                "pages/b"
            ]
            .map(read),
            ["2", "", "rows", "k", "new", "b"]
        );
        assert!(!destination.recover(&sources).unwrap());
    }
}

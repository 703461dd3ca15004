//! Volumes that start with files from a source, a build or an image, and follow them until the app writes to the volume.
//!
//! An update is complete or does not happen, because a mix of two databases' files is worse than either. It never deletes a file, and
//! replaces none once the app has written anything: a database's journal belongs to the file that it was written for.

use super::Store;
use crate::files::{open, pinned};
use crate::limits::check_depth;
use crate::user::User;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::Name;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, fchown, lchown};
use std::path::{Path, PathBuf};

const RECORD_BYTES_MAX: u64 = 256 << 20;
const OF_SOURCE: &str = "seed";
const OF_BUILD: &str = "initial";
const DIRECTORY: &str = "directory";

/// What was last copied from the source. It is stored beside the volume, so backups include it.
#[derive(Default, Serialize, Deserialize)]
struct Record {
    version: String,
    /// The fingerprint of each path.
    files: BTreeMap<String, String>,
    /// How the volume differs from the last build.
    #[serde(default)]
    difference: Option<String>,
}

#[derive(Default)]
pub struct Seed {
    volume: PathBuf,
    record_path: PathBuf,
    record: Record,
    version: String,
}

impl Store {
    /// For a volume that a mount fills. It may have been filled from the image before.
    pub fn seed(&self, app: &Name, volume: &str, version: String) -> io::Result<Seed> {
        let mut seed = Seed::open(&self.make(app, &User::own())?, OF_SOURCE, volume, version);
        if seed.record.files.is_empty() {
            seed.record.files = self.seed_of_build(app, volume, "").record.files;
        }
        Ok(seed)
    }

    /// For a volume that covers a directory of a build or an image.
    pub fn seed_of_build(&self, app: &Name, volume: &str, version: &str) -> Seed {
        Seed::open(&self.of(app), OF_BUILD, volume, version.to_owned())
    }
}

impl Seed {
    fn open(directory: &Path, kind: &str, volume: &str, version: String) -> Seed {
        let record_path = directory.join(format!(".onward-{kind}-{volume}"));
        let file = open(&record_path, OFlag::O_NONBLOCK).ok();
        // Without a record, every file that differs from the source counts as the app's.
        let record =
            file.and_then(|file| serde_json::from_reader(BufReader::new(file.take(RECORD_BYTES_MAX))).ok());
        Seed {
            volume: directory.join(volume),
            record: record.unwrap_or_default(),
            record_path,
            version,
        }
    }
}

/// The result of comparing a volume with a new version of its source.
#[derive(Default)]
struct Comparison {
    files: BTreeMap<String, String>,
    /// A path of the source that the app has changed.
    conflict: Option<String>,
    /// A file that the update would replace.
    replaced: Option<String>,
    /// A path that the update would create.
    added: Option<String>,
}

impl Seed {
    pub fn is_current(&self) -> bool {
        self.record.version == self.version && self.record.difference.is_none() && self.volume.exists()
    }

    /// How the volume differs from the last build, as the end of a sentence.
    pub fn difference(self) -> Option<String> {
        self.record.difference
    }

    /// Whether the volume has anything that did not come from its source.
    pub fn is_written(&self) -> io::Result<bool> {
        Ok(self
            .first_written(&self.volume, "", &BTreeMap::new(), 0)?
            .is_some())
    }

    /// How the volume will differ from `content`, as the end of a sentence.
    pub fn review(&self, content: &Path) -> io::Result<Option<String>> {
        let found = self.compare(content)?;
        Ok(self.obstacle(&found)?.or_else(|| self.leftover(&found)))
    }

    /// Moves `content` into the volume, unless they conflict. Both are on one file system.
    pub fn apply(&self, content: &Path) -> io::Result<()> {
        let found = self.compare(content)?;
        if self.obstacle(&found)?.is_some() {
            return Ok(());
        }
        self.update(content, found.files, None)
    }

    /// As [`Seed::apply`], and records any [`Seed::difference`]. Most builds change nothing in the directory, which is then not
    /// compared with the volume.
    pub fn apply_build(&self, content: &Path) -> io::Result<()> {
        let files = Seed::default().compare(content)?.files;
        if files == self.record.files {
            return self.record(content, files, None);
        }
        let found = self.compare(content)?;
        let mut obstacle = self.obstacle(&found)?;
        // Without a record, a file that the volume lacks may be one that the app has deleted.
        if self.record.files.is_empty() {
            obstacle = obstacle.or(found
                .added
                .map(|path| format!("lacks .{path}, which the source has")));
            return self.record(content, files, obstacle);
        }
        match obstacle {
            Some(obstacle) => self.record(content, self.record.files.clone(), Some(obstacle)),
            None => self.update(content, files, self.leftover(&found)),
        }
    }

    /// Moves `content` with its owners into a volume that is missing or empty.
    pub fn fill(&self, content: &Path) -> io::Result<()> {
        let files = Seed::default().compare(content)?.files;
        // Another service may have the directory mounted, so it cannot be replaced.
        if let Ok(directory) = open(&self.volume, OFlag::O_DIRECTORY)
            && directory.metadata()?.uid() == 0
            && files.len() > 1
        {
            let about = fs::symlink_metadata(content)?;
            fchown(&directory, Some(about.uid()), Some(about.gid()))?;
            directory.set_permissions(about.permissions())?;
        }
        merge(content, &self.volume)?;
        self.record(content, files, None)
    }

    fn update(
        &self,
        content: &Path,
        mut files: BTreeMap<String, String>,
        difference: Option<String>,
    ) -> io::Result<()> {
        if let Ok(owner) = fs::symlink_metadata(&self.volume) {
            walk(content, 0, &mut |path| {
                lchown(path, Some(owner.uid()), Some(owner.gid()))
            })?;
            // The files that stay behind must not count as the app's later.
            for (path, fingerprint) in &self.record.files {
                if !files.contains_key(path) && self.has(path) {
                    files.insert(path.clone(), fingerprint.clone());
                }
            }
        }
        merge(content, &self.volume)?;
        self.record(content, files, difference)
    }

    /// The directory that has or had `content` is only the node's.
    fn record(
        &self,
        content: &Path,
        files: BTreeMap<String, String>,
        difference: Option<String>,
    ) -> io::Result<()> {
        let version = self.version.clone();
        let mut record = tempfile::NamedTempFile::new_in(content.parent().unwrap_or(content))?;
        io::Write::write_all(
            &mut record,
            &serde_json::to_vec(&Record {
                version,
                files,
                difference,
            })?,
        )?;
        record.as_file().sync_all()?;
        record.persist(&self.record_path)?;
        Ok(())
    }

    fn has(&self, path: &str) -> bool {
        fs::symlink_metadata(self.volume.join(path.trim_start_matches('/'))).is_ok()
    }

    fn leftover(&self, found: &Comparison) -> Option<String> {
        let mut recorded = self.record.files.keys();
        let path = recorded.find(|path| !found.files.contains_key(*path) && self.has(path))?;
        Some(format!(
            "keeps the files that the source no longer has, such as .{path}"
        ))
    }

    /// Why the volume is not updated, as the end of a sentence.
    fn obstacle(&self, found: &Comparison) -> io::Result<Option<String>> {
        let cause = match (found.conflict.as_deref(), &found.replaced) {
            (Some(""), _) => "the app has changed it".to_owned(),
            (Some(path), _) => format!("the app has changed .{path}"),
            (None, Some(replaced)) => match self.first_written(&self.volume, "", &found.files, 0)? {
                Some(path) => {
                    format!("the app has written .{path} there, so .{replaced} keeps its former content")
                }
                None => return Ok(None),
            },
            (None, None) => return Ok(None),
        };
        Ok(Some(format!("is not updated from the source, because {cause}")))
    }

    /// A path at or below `present` that is neither as recorded nor as in `wanted`.
    fn first_written(
        &self,
        present: &Path,
        path: &str,
        wanted: &BTreeMap<String, String>,
        depth: usize,
    ) -> io::Result<Option<String>> {
        check_depth(depth)?;
        let known = [self.record.files.get(path), wanted.get(path)];
        let Ok(directory) = open(present, OFlag::O_DIRECTORY) else {
            let is_known = known != [None, None] && known.contains(&fingerprint(present)?.as_ref());
            return Ok((!is_known).then(|| path.to_owned()));
        };
        if known == [None, None] && depth > 0 {
            return Ok(Some(path.to_owned()));
        }
        for entry in fs::read_dir(pinned(&directory))? {
            let entry = entry?;
            let inner = format!("{path}/{}", entry.file_name().display());
            if let Some(found) = self.first_written(&entry.path(), &inner, wanted, depth + 1)? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn compare(&self, content: &Path) -> io::Result<Comparison> {
        let mut found = Comparison::default();
        self.compare_entry(content, Some(&self.volume), String::new(), &mut found)?;
        if fingerprint(&self.volume)?.is_none() {
            found.conflict = None;
        }
        Ok(found)
    }

    fn compare_entry(
        &self,
        new: &Path,
        present: Option<&Path>,
        path: String,
        found: &mut Comparison,
    ) -> io::Result<()> {
        let wanted = fingerprint(new)?.unwrap_or_default();
        let actual = present.map_or(Ok(None), fingerprint)?;
        let changes_kind = actual
            .as_ref()
            .is_some_and(|it| (it == DIRECTORY) != (wanted == DIRECTORY));
        if changes_kind
            || (actual.as_ref() != Some(&wanted) && actual.as_ref() != self.record.files.get(&path))
        {
            found.conflict.get_or_insert_with(|| path.clone());
        }
        match &actual {
            None => found.added = found.added.take().or_else(|| Some(path.clone())),
            Some(actual) if *actual != wanted => found.replaced = Some(path.clone()),
            Some(_) => {}
        }
        if wanted == DIRECTORY {
            let directory = present.and_then(|it| open(it, OFlag::O_DIRECTORY).ok());
            for entry in fs::read_dir(new)? {
                let name = entry?.file_name();
                let inner = directory.as_ref().map(|it| pinned(it).join(&name));
                self.compare_entry(
                    &new.join(&name),
                    inner.as_deref(),
                    format!("{path}/{}", name.display()),
                    found,
                )?;
            }
        }
        found.files.insert(path, wanted);
        Ok(())
    }
}

/// Moves `content` into a volume, unless the app has changed a file that is in both. Returns whether it did.
pub(super) fn merge_if_compatible(content: &Path, directory: &Path, volume: &str) -> io::Result<bool> {
    let seed = Seed::open(directory, OF_BUILD, volume, String::new());
    if seed.compare(content)?.conflict.is_some() {
        return Ok(false);
    }
    merge(content, &seed.volume).map(|()| true)
}

pub(super) fn fingerprint(path: &Path) -> io::Result<Option<String>> {
    let mut hash = Context::new(&SHA256);
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
        Ok(found) if found.is_dir() => return Ok(Some(DIRECTORY.to_owned())),
        Ok(found) if found.is_symlink() => hash.update(fs::read_link(path)?.as_os_str().as_bytes()),
        Ok(found) if found.is_file() => {
            let mut file = BufReader::new(open(path, OFlag::O_NONBLOCK)?.take(found.len()));
            while let length @ 1.. = file.fill_buf()?.len() {
                hash.update(file.buffer());
                file.consume(length);
            }
        }
        Ok(_) => hash.update(b"special file"),
    }
    Ok(Some(
        hash.finish().as_ref()[..16]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect(),
    ))
}

/// The app may be running, and may replace any directory with a symbolic link meanwhile.
fn merge(new: &Path, present: &Path) -> io::Result<()> {
    let Ok(directory) = open(present, OFlag::O_DIRECTORY) else {
        // The app may have an unchanged file open, and be about to write to it.
        let mode = |path| fs::symlink_metadata(path).map(|it| it.mode() & 0o100);
        if fingerprint(new)? == fingerprint(present)? && mode(new)? == mode(present)? {
            return Ok(());
        }
        return fs::rename(new, present);
    };
    for entry in fs::read_dir(new)?.collect::<io::Result<Vec<_>>>()? {
        merge(&entry.path(), &pinned(&directory).join(entry.file_name()))?;
    }
    directory.sync_all()
}

fn walk(path: &Path, depth: usize, visit: &mut dyn FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    check_depth(depth)?;
    if fs::symlink_metadata(path)?.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| walk(&entry?.path(), depth + 1, visit))?;
    }
    visit(path)
}

/// Flushes a file or directory that only the node can change.
pub fn sync_tree(path: &Path) -> io::Result<()> {
    walk(path, 0, &mut |path| {
        let about = fs::symlink_metadata(path)?;
        if about.is_dir() || about.is_file() {
            File::open(path)?.sync_all()
        } else {
            Ok(())
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixture(tempfile::TempDir);

    impl Fixture {
        /// Returns the warning.
        fn deploy(&self, files: &[(&str, &str)]) -> Option<String> {
            let scratch = tempfile::tempdir_in(self.0.path()).unwrap();
            let content = scratch.path().join("content");
            for (path, text) in files {
                fs::create_dir_all(content.join(path).parent().unwrap()).unwrap();
                fs::write(content.join(path), text).unwrap();
            }
            let seed = Store::new(self.0.path().to_owned())
                .seed(&Name("app".into()), "v", format!("{files:?}"))
                .unwrap();
            let warning = seed.review(&content).unwrap();
            seed.apply(&content).unwrap();
            warning
        }

        fn path(&self, path: &str) -> PathBuf {
            self.0.path().join("app/v").join(path)
        }

        fn read(&self, path: &str) -> String {
            fs::read_to_string(self.path(path)).unwrap_or_default()
        }
    }

    #[test]
    fn a_volume_follows_its_source_until_the_app_writes_to_it() {
        let volume = Fixture(tempfile::tempdir().unwrap());
        assert_eq!(volume.deploy(&[("a", "1"), ("d/b", "1"), ("old", "1")]), None);
        for version in ["2", "3"] {
            let warning = volume.deploy(&[("a", version), ("d/b", "1")]).unwrap();
            assert!(warning.contains("keeps the files"), "{warning}");
            assert_eq!(["a", "old"].map(|it| volume.read(it)), [version, "1"]);
        }

        fs::write(volume.path("a-wal"), "mine").unwrap();
        assert_eq!(
            volume.deploy(&[("a", "3"), ("d/b", "1"), ("old", "1"), ("e/c", "1")]),
            None
        );
        let warning = volume.deploy(&[("a", "4"), ("d/b", "1"), ("new", "1")]).unwrap();
        assert!(warning.contains("./a-wal"), "{warning}");
        fs::write(volume.path("d/b"), "mine").unwrap();
        let warning = volume.deploy(&[("a", "3"), ("d/b", "2")]).unwrap();
        assert!(warning.contains("./d/b"), "{warning}");
        assert_eq!(
            ["a", "d/b", "e/c", "new"].map(|it| volume.read(it)),
            ["3", "mine", "1", ""]
        );
    }

    #[test]
    fn a_build_is_reported_only_if_it_changes_files_that_the_volume_cannot_take() {
        let volume = Fixture(tempfile::tempdir().unwrap());
        let (store, app) = (Store::new(volume.0.path().to_owned()), Name("app".into()));
        fs::create_dir_all(volume.path("")).unwrap();
        fs::write(volume.path("settings"), "mine").unwrap();
        let build = |version: &str, installer: &str| {
            let scratch = tempfile::tempdir_in(volume.0.path()).unwrap();
            let content = scratch.path().join("content");
            fs::create_dir(&content).unwrap();
            fs::write(content.join("installer"), installer).unwrap();
            store
                .seed_of_build(&app, "v", version)
                .apply_build(&content)
                .unwrap();
            store.seed_of_build(&app, "v", version).difference()
        };
        assert!(build("1", "a").unwrap().contains("lacks ./installer"));
        assert_eq!(build("2", "a"), None);
        assert!(build("3", "b").unwrap().contains("./installer"));
        assert!(!volume.path("installer").exists());
    }

    #[test]
    fn links_in_a_volume_are_not_followed() {
        let volume = Fixture(tempfile::tempdir().unwrap());
        let outside = tempfile::tempdir().unwrap();
        volume.deploy(&[("a", "1")]);
        std::os::unix::fs::symlink(outside.path(), volume.path("d")).unwrap();
        assert!(volume.deploy(&[("a", "1"), ("d/b", "1")]).is_some());
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
    }
}

//! Keeps what a replica has written at the paths that were declared as volumes after it started.

use super::temporary::{JOURNALS, is_named_like_a_database};
use super::{Destination, KeptFiles, Store, base_of};
use crate::files::{copy_file, copy_tree, open, parent_below, pinned, remove_tree, write_durably};
use crate::instance::InstanceId;
use crate::limits::check_depth;
use crate::user::User;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const RECORD: &str = "added-volumes.json";
pub(super) const STARTED: &str = "started";

/// The runner writes this to the directory of a replica before its driver stops it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AddedVolumes {
    /// The path of each volume, by its name.
    pub paths: BTreeMap<String, String>,
    /// The owner of the data directory.
    pub owner: Name,
    /// Whether the replica that replaces it can start on this node's data directory.
    pub has_successor: bool,
    /// What earlier replicas have left, newest first.
    #[serde(default)]
    pub kept: Vec<KeptFiles>,
}

impl AddedVolumes {
    pub fn write(&self, home: &Path) -> io::Result<()> {
        let record = home.join(RECORD);
        if !home.exists() || (self.paths.is_empty() && !record.exists()) {
            return Ok(());
        }
        write_durably(&record, &serde_json::to_vec(self)?)
    }

    /// Records when a replica's copy of the build was complete.
    pub fn note_start(home: &Path) {
        // Without this file, only modification times show what the replica wrote.
        let _ = fs::File::create_new(home.join(STARTED));
    }

    pub fn read(home: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(home.join(RECORD)).ok()?).ok()
    }
}

impl Store {
    /// An empty directory that only the node can enter, in which to assemble a volume.
    pub fn scratch_for_added(&self, id: &InstanceId) -> io::Result<PathBuf> {
        let scratch = self.scratch(&id.app, &format!("{}.added", id.ordinal));
        remove_tree(&scratch)?;
        DirBuilder::new().mode(0o700).create(&scratch)?;
        Ok(scratch)
    }

    /// Where volumes go that cannot be merged: a directory of their own, so that no earlier acknowledgment silences the alarm.
    pub fn unmerged_of(&self, id: &InstanceId, added: &AddedVolumes) -> PathBuf {
        self.saved_of(id, &added.owner, &format!("-{}", id.created))
    }

    /// Moves `content` into the volume `name`. If that fails, it is saved like a database, which raises an alarm.
    pub fn keep_added(
        &self,
        id: &InstanceId,
        added: &AddedVolumes,
        name: &str,
        content: &Path,
    ) -> io::Result<()> {
        super::sync_tree(content)?;
        let directory = self.of(&added.owner);
        if added.has_successor
            && directory.is_dir()
            && super::seed::merge_if_compatible(content, &directory, name).unwrap_or(false)
        {
            return fs::File::open(directory)?.sync_all();
        }
        let saved = self.unmerged_of(id, added);
        DirBuilder::new().recursive(true).mode(0o700).create(&saved)?;
        // An interrupted attempt has saved a complete copy.
        if !saved.join(name).exists() {
            fs::rename(content, saved.join(name))?;
        }
        for directory in saved.ancestors().take_while(|it| it.starts_with(&self.folder)) {
            fs::File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    /// Saves a file at the path of the volume `name`. That volume is a directory, so the file is never merged.
    pub fn keep_added_file(
        &self,
        id: &InstanceId,
        added: &AddedVolumes,
        name: &str,
        file: &Path,
    ) -> io::Result<()> {
        let content = self.scratch(&id.app, &format!("{}.file", id.ordinal));
        remove_tree(&content)?;
        DirBuilder::new().mode(0o700).create(&content)?;
        let mut copy = fs::File::create(content.join(file.file_name().unwrap_or_default()))?;
        io::copy(&mut open(file, OFlag::O_NONBLOCK)?, &mut copy)?;
        let unmerged = AddedVolumes {
            has_successor: false,
            ..added.clone()
        };
        self.keep_added(id, &unmerged, name, &content)?;
        remove_tree(&content)
    }

    /// Moves a file and its journals into a volume for that file.
    fn keep_added_database(
        &self,
        id: &InstanceId,
        added: &AddedVolumes,
        name: &str,
        (directory, file): (&Path, &str),
        is_new: &dyn Fn(&fs::Metadata) -> bool,
    ) -> io::Result<()> {
        let names = JOURNALS
            .iter()
            .chain(&[""])
            .map(|suffix| format!("{file}{suffix}"));
        let parts = Vec::from_iter(names.filter_map(|name| {
            let about = fs::symlink_metadata(directory.join(&name)).ok()?;
            about.is_file().then_some((name, about))
        }));
        let Some((_, owner)) = parts.iter().find(|(_, about)| about.len() > 0 && is_new(about)) else {
            return Ok(());
        };
        let scratch = self.scratch_for_added(id)?;
        let content = scratch.join("content");
        fs::create_dir(&content)?;
        for (part, _) in &parts {
            copy_file(&directory.join(part), &content.join(part))?;
        }
        User::of_ids(&id.app.0, owner.uid(), owner.gid()).give(&content)?;
        self.keep_added(id, added, name, &content)?;
        // The file goes first. After a crash, a journal that is left equals the one in the volume.
        for (part, _) in parts.iter().rev() {
            fs::remove_file(directory.join(part))?;
        }
        remove_tree(&scratch)
    }

    /// Moves the added volumes out of the directory `home` of a process that has ended.
    pub fn keep_added_of_process(&self, id: &InstanceId, home: &Path) -> io::Result<()> {
        let Some(added) = AddedVolumes::read(home) else {
            return Ok(());
        };
        let since = fs::metadata(home)
            .and_then(|it| it.created())
            .unwrap_or(SystemTime::UNIX_EPOCH);
        let changed_at = |it: &fs::Metadata| (it.ctime(), it.ctime_nsec());
        let started = fs::metadata(home.join(STARTED)).ok();
        // Unpacked and synchronized files keep their old modification times.
        let is_new = |file: &fs::Metadata| {
            file.modified().is_ok_and(|at| at >= since)
                || started
                    .as_ref()
                    .is_some_and(|it| changed_at(file) > changed_at(it))
        };
        for (name, path) in added.paths.iter().filter(|(_, path)| !path.starts_with('/')) {
            let place = VolumePath::parse(path);
            // The files stay where they are kept, so a failure must not keep the replica from stopping.
            if let Err(error) = recover(home, &added, name, place, &is_new) {
                tracing::warn!(%error, instance = %id, volume = name, "cannot recover the files of earlier replicas");
            }
            let (parents, last) = place.path.rsplit_once('/').unwrap_or(("", place.path));
            let keep_if_file = |file: &Path| match fs::symlink_metadata(file) {
                Ok(it) if it.is_file() && is_new(&it) => self.keep_added_file(id, &added, name, file),
                _ => Ok(()),
            };
            let mut parent = open(&base_of(home, place), OFlag::O_DIRECTORY);
            for part in parents.split_terminator('/') {
                parent = parent.and_then(|it| {
                    keep_if_file(&pinned(&it).join(part))?;
                    open(&pinned(&it).join(part), OFlag::O_DIRECTORY)
                });
            }
            let Some(parent) = if_directory(parent)? else {
                continue;
            };
            if place.is_file {
                self.keep_added_database(id, &added, name, (&pinned(&parent), last), &is_new)?;
                continue;
            }
            let source = pinned(&parent).join(last);
            keep_if_file(&source)?;
            if !has_newer_file(&source, &is_new, 0)? {
                continue;
            }
            let scratch = self.scratch_for_added(id)?;
            let (content, about) = (scratch.join("content"), fs::symlink_metadata(&source)?);
            copy_tree(&source, &content)?;
            remove_empty_databases(&content)?;
            User::of_ids(&id.app.0, about.uid(), about.gid()).give(&content)?;
            self.keep_added(id, &added, name, &content)?;
            remove_tree(&source)?;
            remove_tree(&scratch)?;
        }
        Ok(())
    }
}

/// Copies what earlier replicas have left for a volume to its path in the directory `home` of a process.
fn recover(
    home: &Path,
    added: &AddedVolumes,
    name: &str,
    place: VolumePath<'_>,
    is_written: &dyn Fn(&fs::Metadata) -> bool,
) -> io::Result<()> {
    let (base, sources) = (base_of(home, place), added.sources(place, None));
    if sources.is_empty() || !base.exists() || AddedVolumes::has_recovered(home, name) {
        return Ok(());
    }
    let (mut directory, last) = parent_below(&base, place.path)?;
    let path = pinned(&directory).join(last);
    // An earlier release mounts a later volume too.
    if path.is_symlink() {
        return Ok(());
    }
    let owner = fs::symlink_metadata(&base)?;
    if !place.is_file {
        if fs::create_dir(&path).is_ok() {
            lchown(&path, Some(owner.uid()), Some(owner.gid()))?;
        }
        directory = open(&path, OFlag::O_DIRECTORY)?;
    }
    let destination = Destination {
        directory: &pinned(&directory),
        only: place.is_file.then_some(last),
        owner: &owner,
        is_written,
    };
    if destination.recover(&sources)? {
        AddedVolumes::note_recovered(home, name)?;
    }
    Ok(())
}

/// SQLite creates an empty file at the first query, which must not conflict with what a release command has migrated.
fn remove_empty_databases(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)?.flatten() {
        let is_empty = entry.metadata().is_ok_and(|it| it.is_file() && it.len() == 0);
        if is_empty && is_named_like_a_database(entry.file_name().as_ref()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// A directory that cannot be opened may still have data.
fn if_directory(opened: io::Result<fs::File>) -> io::Result<Option<fs::File>> {
    match opened {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

fn has_newer_file(
    directory: &Path,
    is_new: &dyn Fn(&fs::Metadata) -> bool,
    depth: usize,
) -> io::Result<bool> {
    check_depth(depth)?;
    let Some(directory) = if_directory(open(directory, OFlag::O_DIRECTORY))? else {
        return Ok(false);
    };
    for entry in fs::read_dir(pinned(&directory))? {
        let entry = entry?;
        let about = entry.metadata()?;
        if (about.is_file() && is_new(&about))
            || (about.is_dir() && has_newer_file(&entry.path(), is_new, depth + 1)?)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

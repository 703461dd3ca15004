//! The data directories of apps on this machine.
//!
//! They share one parent directory, whose ID stays with the machine if it joins the cluster again as another node.

mod added_volumes;
mod directories;
mod file_volumes;
mod marker;
mod recovery;
mod seed;
mod suggestions;
mod temporary;
mod unsaved;
mod volumes;

pub use added_volumes::AddedVolumes;
pub use directories::{LocalDirectory, measure};
pub use file_volumes::{copy_replaced_files, move_replaced_files};
pub use marker::{Content, Marker};
pub use recovery::{Destination, KeptFiles};
pub use seed::{Seed, sync_tree};
pub use suggestions::suggest_volumes;
pub use temporary::{database_in_tmp, is_named_like_a_database};
pub use unsaved::{UnsavedFiles, UnsavedSummary, Writer};
pub use volumes::base_of;

use crate::files::{remove_tree, write_durably};
use crate::permissions::close_to_others;
use crate::user::User;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The file with the id of the folder; not a valid app name.
const ID: &str = ".id";
/// The name prefix of scratch folders for an app; not a valid app name either.
const SCRATCH: &str = ".new-";
/// The file in the folder of an app which says that its containers do not have the folder at the usual path. It is no data.
const APART: &str = ".onward-apart";

/// The note beside the folder of a preview.
const PREVIEW: &str = "preview";

/// Whether a file in a data directory is the marker, which belongs to that directory and not in a backup.
pub(crate) fn is_marker(name: &OsStr) -> bool {
    name == marker::MARKER || name == marker::NEW_MARKER
}

fn is_own_file(name: &OsStr) -> bool {
    is_marker(name) || name == APART
}

fn has_data(directory: &Path) -> io::Result<bool> {
    match fs::read_dir(directory) {
        Ok(mut entries) => Ok(entries
            .find(|it| !it.as_ref().is_ok_and(|it| is_own_file(&it.file_name())))
            .transpose()?
            .is_some()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// This node's report about an app's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DataReport {
    /// The data are on this machine.
    Found,
    /// The log places the data on this machine, but they are gone.
    Gone,
}

/// The folders of apps on this machine.
#[derive(Debug, Clone)]
pub struct Store {
    folder: PathBuf,
}

impl Store {
    pub fn new(folder: PathBuf) -> Self {
        Store { folder }
    }

    /// Whether any app has run on this machine.
    pub fn exists(&self) -> bool {
        self.folder.is_dir()
    }

    pub fn directory(&self) -> &Path {
        &self.folder
    }

    /// The data folder of an app.
    pub fn of(&self, app: &Name) -> PathBuf {
        self.folder.join(&app.0)
    }

    /// Creates the folder of an app, readable only by the user that it runs as. A container mounts it, so nobody needs
    /// to traverse the parent folder, through which others could run a program of the container's root.
    pub fn make(&self, app: &Name, user: &User) -> io::Result<PathBuf> {
        let folder = self.of(app);
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        user.give(&folder)?;
        Ok(folder)
    }

    /// As [`Store::make`], for an app that reaches the folder by its path.
    pub fn make_reachable(&self, app: &Name, user: &User) -> io::Result<PathBuf> {
        let folder = self.make(app, user)?;
        close_to_others(&folder)?;
        user.let_pass(&self.folder)?;
        Ok(folder)
    }

    /// The scratch path for what will become `name` in the folder of an app. It lies beside that folder, where the app
    /// cannot put links in the way.
    pub fn scratch(&self, app: &Name, name: &str) -> PathBuf {
        self.folder.join(format!("{SCRATCH}{app}-{name}"))
    }

    /// A file beside the folder of an app that says something of it.
    fn note(&self, app: &Name, what: &str) -> PathBuf {
        self.folder.join(format!(".{what}-{app}"))
    }

    /// Whether the restore that was asked for at this revision has put its folder in place.
    pub fn is_restored(&self, app: &Name, since: Revision) -> bool {
        fs::read_to_string(self.note(app, "restored")).is_ok_and(|text| text == since.to_string())
    }

    /// Replaces an app's directory in one step, as restores do below feature level 12. The old one stays beside it.
    pub fn replace(&self, app: &Name, new: &Path, since: Revision, is_dump: bool) -> io::Result<()> {
        let (folder, aside) = (self.of(app), self.folder.join(format!("{app}.before-{since}")));
        if self.holds(app)? {
            match aside.exists() {
                // What is there now is of a try that a crash cut off.
                true => fs::remove_dir_all(&folder)?,
                false => fs::rename(&folder, aside)?,
            }
        } else if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        match is_dump {
            true => write_durably(&self.note(app, "dump"), b"")?,
            false => self.remove_dump_note(app)?,
        }
        fs::rename(new, folder)?;
        write_durably(&self.note(app, "restored"), since.to_string().as_bytes())
    }

    /// Whether the folder of an app has a backup that the app is still to read.
    pub fn has_dump(&self, app: &Name) -> bool {
        self.content(app) != Content::Data
    }

    fn remove_dump_note(&self, app: &Name) -> io::Result<()> {
        match fs::remove_file(self.note(app, "dump")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(&self.folder)?.sync_all()),
        }
    }

    /// Notes whether the folder of an app goes with it, as that of a preview does. One that had data before stays.
    pub fn note_preview(&self, app: &Name, is_preview: bool) -> io::Result<()> {
        let note = self.note(app, PREVIEW);
        match (is_preview, note.exists()) {
            (true, false) if !self.holds(app)? && self.paths()?.get(app).is_none_or(|all| all.len() == 1) => {
                DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(&self.folder)?;
                write_durably(&note, b"")
            }
            (false, true) => fs::remove_file(note),
            _ => Ok(()),
        }
    }

    /// The apps whose folders go with them.
    pub fn previews(&self) -> Vec<Name> {
        let names = fs::read_dir(&self.folder)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.file_name());
        names
            .filter_map(|name| {
                Some(Name(
                    name.to_str()?.strip_prefix(&format!(".{PREVIEW}-"))?.to_owned(),
                ))
            })
            .collect()
    }

    /// Removes the directories of a preview that is gone.
    pub fn remove_preview(&self, app: &Name) -> io::Result<()> {
        self.remove(app)?;
        self.note_preview(app, false)
    }

    /// Removes all directories of an app.
    pub fn remove(&self, app: &Name) -> io::Result<()> {
        for (path, _) in self.paths()?.remove(app).unwrap_or_default() {
            match remove_tree(&path) {
                // A file was created meanwhile.
                Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => remove_tree(&path)?,
                removed => removed?,
            }
        }
        self.remove_dump_note(app)
    }

    /// The id stored beside the data; created on first use.
    pub fn id(&self) -> io::Result<Uuid> {
        let file = self.folder.join(ID);
        let read = || -> io::Result<Uuid> {
            let text = fs::read_to_string(&file)?;
            text.trim().parse().map_err(io::Error::other)
        };
        match read() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => return other,
        }
        let new = self.folder.join(format!("{ID}.{}", Uuid::new_v4()));
        let mut text = File::create(&new)?;
        writeln!(text, "{}", Uuid::new_v4())?;
        text.sync_all()?;
        // Another node of this machine may do the same at this moment: the first id stays.
        let linked = fs::hard_link(&new, &file);
        fs::remove_file(&new)?;
        match linked {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => read(),
        }
    }

    /// Whether the folder of an app may be at another path than the usual one: it has no data that were written there.
    pub fn keep_apart(&self, app: &Name) -> io::Result<bool> {
        let mark = self.of(app).join(APART);
        if mark.symlink_metadata().is_err() && (!self.holds(app)? || self.has_dump(app)) {
            File::create_new(&mark)
                .map(drop)
                .or_else(|error| mark.symlink_metadata().map(drop).map_err(|_| error))?;
        }
        Ok(mark.symlink_metadata().is_ok())
    }

    /// Whether an app has written something.
    pub fn holds(&self, app: &Name) -> io::Result<bool> {
        has_data(&self.of(app))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_folders_that_previews_made_go_with_them() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::new(dir.path().join("data"));
        let [own, earlier, taken] = ["own", "earlier", "taken"].map(|name| Name(name.to_owned()));
        let write = |app| fs::write(store.make(app, &User::own()).unwrap().join("file"), "x").unwrap();
        write(&earlier);
        for app in [&own, &earlier, &taken] {
            store.note_preview(app, true).unwrap();
            write(app);
        }
        store.note_preview(&taken, false).unwrap();
        assert_eq!(store.previews(), std::slice::from_ref(&own));
        store.remove_preview(&own).unwrap();
        assert!(store.previews().is_empty() && !store.of(&own).exists());
    }
}

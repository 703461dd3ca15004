//! Keeps the files that a replica or a release command has written outside of its volumes, within a budget.
//!
//! They are in `APP.temporary-0/WRITER/`, and expire with the app's saved databases.

use super::added_volumes::STARTED;
use super::temporary::{JOURNALS, SKIPPED, SUFFIX, is_database, is_named_like_a_database};
use super::{Store, measure};
use crate::files::{open, pinned, write_durably};
use crate::instance::InstanceId;
use crate::limits::{DEPTH_MAX, DiskGuard};
use nix::fcntl::OFlag;
use onward_statemachine::Revision;
use onward_statemachine::deployments::apps::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

const STORE: &str = "-0";
/// The file in a replica's directory that names the destination.
const REQUEST: &str = "unsaved-files";
const SUMMARY: &str = ".onward-summary";
const FILES_MAX: usize = 10_000;
/// For all writers of an app.
const APP_BYTES_MAX: u64 = 256 << 20;
const PLACES_MAX: usize = 6;
const PLACE_CHARS_MAX: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(60);
/// The names of directories whose files an app can lose.
const DISPOSABLE: &str =
    "__pycache__ .bundle .gem .next .nuxt .onward .venv .yarn cache caches log logs pids sessions temp tmp";
const DISPOSABLE_EXTENSIONS: [&str; 6] = ["lock", "log", "pid", "pyc", "sock", "tmp"];
/// The directories of a container that have no data of the app.
const SYSTEM: &str = "/bin /dev /etc /lib /proc /run /sbin /sys /usr/bin /usr/lib /usr/libexec /usr/local/bin /usr/local/etc \
    /usr/local/lib /usr/sbin /usr/share /var/lib/apt /var/lib/dpkg /var/lib/nginx /var/run";

/// What a writer has left.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct UnsavedSummary {
    /// The first few directories, which end with a slash, and files.
    pub places: BTreeSet<String>,
    /// Whether files were left out.
    pub is_incomplete: bool,
    /// The paths of the volumes that would keep the files and databases of a process. Empty for a container.
    #[serde(default)]
    pub volumes: BTreeSet<String>,
    /// `None` for a command.
    #[serde(default)]
    pub writer: Option<Writer>,
}

/// The replica that has left the files.
#[derive(Debug, Serialize, Deserialize)]
pub struct Writer {
    pub app: Name,
    /// The app's name may pass to another team.
    pub team: String,
    pub created: Revision,
}

impl UnsavedSummary {
    pub fn read(destination: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(destination.join(SUMMARY)).ok()?).ok()
    }

    /// Lets a volume that is declared later get the files in `destination`, if there are any.
    pub fn record_writer(destination: &Path, writer: Writer) -> io::Result<()> {
        let Some(mut summary) = Self::read(destination) else {
            return Ok(());
        };
        summary.writer = Some(writer);
        write_durably(&destination.join(SUMMARY), &serde_json::to_vec(&summary)?)
    }
}

impl Store {
    pub(super) fn unsaved_of(&self, owner: &Name) -> PathBuf {
        self.folder.join(format!("{owner}.{SUFFIX}{STORE}"))
    }

    pub(super) fn databases_of(&self, owner: &Name) -> PathBuf {
        self.folder.join(format!("{owner}.{SUFFIX}"))
    }

    pub fn unsaved_of_replica(&self, id: &InstanceId, owner: &Name) -> PathBuf {
        self.saved_of(id, owner, STORE)
    }

    pub fn unsaved_of_command(&self, owner: &Name, label: &str) -> PathBuf {
        self.unsaved_of(owner).join(label)
    }
}

pub(super) fn is_store(directory: &Path) -> bool {
    directory
        .extension()
        .is_some_and(|it| it == &*format!("{SUFFIX}{STORE}"))
}

pub(super) fn exceeds_budget(directory: &Path) -> bool {
    is_store(directory)
        && measure(directory, Instant::now() + TIMEOUT).is_none_or(|it| it.bytes > APP_BYTES_MAX)
}

/// Copies the files of one writer. Their paths are relative to its working directory, begin with `~`, or are absolute.
pub struct UnsavedFiles {
    destination: PathBuf,
    /// The databases of a replica are saved separately, and raise an alarm.
    has_databases: bool,
    summary: UnsavedSummary,
    bytes_left: u64,
    files_left: usize,
}

impl UnsavedFiles {
    /// For one writer.
    pub const BYTES_MAX: u64 = 128 << 20;

    pub fn of_command(destination: PathBuf) -> Self {
        UnsavedFiles {
            destination,
            has_databases: true,
            summary: UnsavedSummary::default(),
            bytes_left: Self::BYTES_MAX,
            files_left: FILES_MAX,
        }
    }

    /// Asks the driver that stops the replica in `home` for its files.
    pub fn request(home: &Path, destination: &Path) {
        // A full disk must not keep a replica from stopping.
        let _ = fs::write(home.join(REQUEST), destination.as_os_str().as_bytes());
    }

    pub fn requested(home: &Path) -> Option<Self> {
        let destination = fs::read(home.join(REQUEST)).ok().filter(|it| !it.is_empty())?;
        fs::remove_file(home.join(REQUEST)).ok()?;
        Some(UnsavedFiles {
            has_databases: false,
            ..UnsavedFiles::of_command(std::ffi::OsStr::from_bytes(&destination).into())
        })
    }

    /// Whether a file, or the files in a directory, may be the app's data.
    pub fn is_wanted(&self, path: &Path) -> bool {
        may_be_data(path) && (self.has_databases || !is_named_like_a_database(path))
    }

    pub fn note_incomplete(&mut self) {
        self.summary.is_incomplete = true;
    }

    pub fn add(&mut self, path: &Path, bytes: u64, content: impl Read) {
        // An app must not write the summary, which decides who gets the files.
        if bytes == 0 || !self.is_wanted(path) || path.ends_with(SUMMARY) {
            return;
        }
        if self.summary.places.len() < PLACES_MAX {
            self.summary.places.insert(place(path));
        }
        if bytes > self.bytes_left || self.files_left == 0 || self.copy(path, content.take(bytes)).is_err() {
            return self.note_incomplete();
        }
        self.bytes_left -= bytes;
        self.files_left -= 1;
    }

    fn copy(&self, path: &Path, content: impl Read) -> io::Result<()> {
        let relative = PathBuf::from_iter(path.components().filter(|it| matches!(it, Component::Normal(_))));
        let to = self.destination.join(relative);
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(to.parent().unwrap_or(&to))?;
        let copied = io::copy(
            &mut DiskGuard::new(content, &self.destination, TIMEOUT),
            &mut File::create(&to)?,
        );
        if copied.is_err() {
            fs::remove_file(&to)?;
        }
        copied.map(drop)
    }

    /// Adds what the processes with the directory `home` have created or changed.
    pub fn add_of_processes(&mut self, home: &Path) {
        self.summary.volumes = super::suggest_volumes(home);
        if let Ok(started) = fs::metadata(home.join(STARTED)).and_then(|it| it.modified()) {
            self.visit(&home.join("app"), Path::new(""), started);
            self.visit(&home.join("home"), Path::new("~"), started);
        }
    }

    fn visit(&mut self, directory: &Path, relative: &Path, started: SystemTime) {
        let Ok(opened) = open(directory, OFlag::O_DIRECTORY) else {
            return;
        };
        for entry in fs::read_dir(pinned(&opened)).into_iter().flatten().flatten() {
            let (path, name) = (entry.path(), relative.join(entry.file_name()));
            let Some(about) = entry.metadata().ok().filter(|_| self.is_wanted(&name)) else {
                continue;
            };
            // An unpacked file keeps its old modification time.
            let is_new = [about.modified(), about.created()]
                .into_iter()
                .flatten()
                .any(|at| at > started);
            if about.is_dir() && name.components().count() < DEPTH_MAX {
                self.visit(&path, &name, started);
            } else if about.is_file()
                && is_new
                && (self.has_databases || !belongs_to_database(&path))
                && let Ok(file) = open(&path, OFlag::O_NONBLOCK)
            {
                self.add(&name, about.len(), file);
            }
        }
    }

    /// Writes the summary, unless there were no files.
    pub fn finish(self) {
        if self.summary.places.is_empty() && self.summary.volumes.is_empty() {
            return;
        }
        let written = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.destination)
            .and_then(|()| fs::write(self.destination.join(SUMMARY), serde_json::to_vec(&self.summary)?));
        if let Err(error) = written {
            tracing::warn!(%error, directory = %self.destination.display(), "cannot keep the files that an app wrote outside of its volumes");
        }
    }
}

pub(super) fn may_be_data(path: &Path) -> bool {
    let is_disposable = |name: &std::ffi::OsStr| {
        SKIPPED
            .into_iter()
            .chain(DISPOSABLE.split(' '))
            .any(|it| name == it)
            || name.as_bytes().ends_with(b"_history")
    };
    !(path.iter().any(is_disposable)
        || path
            .extension()
            .is_some_and(|it| DISPOSABLE_EXTENSIONS.iter().any(|known| it == *known))
        || SYSTEM.split_whitespace().any(|it| path.starts_with(it)))
}

fn belongs_to_database(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let mut suffixes = JOURNALS.iter().chain(&["-shm"]);
    is_database(
        suffixes
            .find_map(|it| text.strip_suffix(it))
            .unwrap_or(&text)
            .as_ref(),
    )
}

/// The directory that a volume for a file would cover, or the file itself if that would be the whole app.
fn place(file: &Path) -> String {
    let depth = if file.has_root() { 4 } else { 2 };
    let directory = PathBuf::from_iter(file.parent().into_iter().flatten().take(depth));
    let text = match directory.to_str() {
        Some("" | "/" | "~") => file.display().to_string(),
        _ => format!("{}/", directory.display()),
    };
    String::from_iter(text.chars().take(PLACE_CHARS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_possible_data_is_kept_and_only_within_the_budget() {
        let root = tempfile::tempdir().unwrap();
        let (home, destination) = (root.path().join("home"), root.path().join("kept"));
        let written = [
            "app/storage/a/b/doc",
            "app/settings.json",
            "app/tmp/x",
            "app/out.log",
            "app/notes.db",
            "app/notes.db-shm",
            "home/.app/key",
            "app/video/large",
        ];
        for name in written {
            fs::create_dir_all(home.join(name).parent().unwrap()).unwrap();
            fs::write(home.join(name), "x").unwrap();
        }
        let large = File::options()
            .write(true)
            .open(home.join("app/video/large"))
            .unwrap();
        large.set_len(UnsavedFiles::BYTES_MAX + 1).unwrap();
        std::os::unix::fs::symlink(home.join("home"), home.join("app/volume")).unwrap();
        let keep = |started| {
            File::create(home.join(STARTED))
                .unwrap()
                .set_modified(started)
                .unwrap();
            UnsavedFiles::request(&home, &destination);
            let mut files = UnsavedFiles::requested(&home).unwrap();
            files.add_of_processes(&home);
            files.finish();
            UnsavedSummary::read(&destination)
        };
        assert!(keep(SystemTime::now() + TIMEOUT).is_none() && !destination.exists());

        let summary = keep(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(
            Vec::from_iter(summary.places),
            ["settings.json", "storage/a/", "video/", "~/.app/"]
        );
        assert!(summary.is_incomplete && !destination.join("video/large").exists());
        assert_eq!(
            fs::read_to_string(destination.join("storage/a/b/doc")).unwrap(),
            "x"
        );
    }
}

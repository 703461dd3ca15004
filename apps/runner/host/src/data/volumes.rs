//! What volumes need besides a mount: links for apps outside containers, and the list of a group's services.

use super::suggestions::is_code;
use super::{Store, file_volumes};
use crate::files::{copy_file, copy_tree, open, parent_below, pinned, remove_tree, write_durably};
use crate::user::User;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::{Name, VolumePath};
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The names of a group's services, one per line. It counts as data, so a group is never without any.
const SERVICES: &str = ".onward-services";

/// Replicas and commands start concurrently.
pub(super) static WRITING: Mutex<()> = Mutex::new(());

impl Store {
    pub fn mark_group(&self, group: &Name) -> io::Result<()> {
        self.service_index(group, "-").map(drop)
    }

    /// A number that a service keeps for as long as its group has this data.
    pub fn service_index(&self, group: &Name, service: &str) -> io::Result<usize> {
        let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let path = self.make(group, &User::own())?.join(SERVICES);
        let names = open(&path, OFlag::O_NONBLOCK)
            .and_then(io::read_to_string)
            .unwrap_or_default();
        if let Some(index) = names.lines().position(|name| name == service) {
            return Ok(index);
        }
        // An uploaded backup may have put a link at any path in the directory.
        let new = self.scratch(group, "services.list");
        write_durably(&new, format!("{names}{service}\n").as_bytes())?;
        fs::rename(new, path)?;
        Ok(names.lines().count())
    }

    /// Replaces `path` in the directory `home` of a replica or a command with a link to a volume. A new volume gets what the build
    /// has there. An existing one follows `build` if that is given; a command must not replace files that a replica has open.
    pub fn link_volume(
        &self,
        app: &Name,
        user: &User,
        name: &str,
        (home, path): (&Path, &str),
        build: Option<&str>,
    ) -> io::Result<()> {
        let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let volume = std::path::absolute(self.make_reachable(app, user)?.join(name))?;
        let place = VolumePath::parse(path);
        let (parent, last) = parent_below(&base_of(home, place), place.path)?;
        let link = pinned(&parent).join(last);
        let built = fs::symlink_metadata(&link).ok();
        let has_file = built.as_ref().is_some_and(fs::Metadata::is_file);
        let has_directory = built.is_some_and(|it| it.is_dir());
        if (has_file && !place.is_file) || (has_directory && place.is_file) {
            let found = if has_file { "a file" } else { "a directory" };
            return Err(io::Error::other(format!(
                "volume `{name}` has the path `{path}`, but the build has {found} there"
            )));
        }
        let is_new = fs::symlink_metadata(&volume).is_err();
        let seed = self.seed_of_build(app, name, build.unwrap_or_default());
        if is_new || (build.is_some() && !seed.is_current()) {
            let scratch = self.scratch(app, name);
            let content = scratch.join("content");
            remove_tree(&scratch)?;
            fs::DirBuilder::new().mode(0o700).create(&scratch)?;
            if has_directory {
                copy_tree(&link, &content)?;
            } else {
                fs::create_dir(&content)?;
            }
            if has_file {
                copy_file(&link, &content.join(last))?;
            }
            super::sync_tree(&content)?;
            user.give(&content)?;
            if is_new {
                seed.fill(&content)?;
            } else {
                seed.apply_build(&content)?;
            }
            remove_tree(&scratch)?;
        }
        if has_file {
            fs::remove_file(&link)?;
        }
        remove_tree(&link)?;
        if !place.is_file {
            return symlink(volume, link);
        }
        file_volumes::record(home, &volume, path)?;
        if is_code(last) {
            // An interpreter resolves the link, and would look for the rest of the app in the volume.
            let directory = open(&volume, OFlag::O_DIRECTORY)?;
            return match copy_file(&pinned(&directory).join(last), &link) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                copied => copied,
            };
        }
        // SQLite resolves the link too, so its journals are in the volume.
        symlink(volume.join(last), link)
    }
}

/// The directory that a volume's path is relative to, for the replica or command with the directory `home`.
pub fn base_of(home: &Path, volume: VolumePath<'_>) -> PathBuf {
    home.join(if volume.is_in_home { "home" } else { "app" })
}

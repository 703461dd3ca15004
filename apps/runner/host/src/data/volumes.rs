//! What volumes need besides a mount: links for apps outside containers, and the list of a group's services.

use super::Store;
use crate::files::{copy_tree, open, parent_below, pinned, remove_tree, write_durably};
use crate::user::User;
use nix::fcntl::OFlag;
use onward_statemachine::deployments::apps::Name;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// The names of a group's services, one per line. It counts as data, so a group is never without any.
const SERVICES: &str = ".onward-services";

/// Replicas and commands start concurrently.
static WRITING: Mutex<()> = Mutex::new(());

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

    /// Replaces `path` in a replica's copy of the build with a link to a volume. A new volume gets what the build has there.
    /// An existing one follows `build` if that is given; a command must not replace files that a replica has open.
    pub fn link_volume(
        &self,
        app: &Name,
        user: &User,
        name: &str,
        (tree, path): (&Path, &str),
        build: Option<&str>,
    ) -> io::Result<()> {
        let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        let volume = std::path::absolute(self.make_reachable(app, user)?.join(name))?;
        let (parent, last) = parent_below(tree, path)?;
        let link = pinned(&parent).join(last);
        let built = fs::symlink_metadata(&link).ok();
        if built.as_ref().is_some_and(fs::Metadata::is_file) {
            return Err(io::Error::other(format!(
                "volume `{name}` must be a directory, but `{path}` is a file"
            )));
        }
        let is_new = fs::symlink_metadata(&volume).is_err();
        let has_files = built.is_some_and(|it| it.is_dir());
        let seed = self.seed_of_build(app, name, build.unwrap_or_default());
        if is_new || (build.is_some() && !seed.is_current()) {
            let scratch = self.scratch(app, name);
            let content = scratch.join("content");
            remove_tree(&scratch)?;
            fs::DirBuilder::new().mode(0o700).create(&scratch)?;
            if has_files {
                copy_tree(&link, &content)?;
            } else {
                fs::create_dir(&content)?;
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
        remove_tree(&link)?;
        std::os::unix::fs::symlink(volume, link)
    }
}

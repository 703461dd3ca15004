//! Each team's own `/tmp`, `/var/tmp` and `/dev/shm`, which its processes see in place of the machine's.

use crate::files::remove_tree;
use crate::user::{Mount, TMPFS};
use nix::unistd::Uid;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// The directory of all teams, in the `apps` directory of the node.
pub const DIRECTORY: &str = "team-tmp";
const SHARED_MEMORY: &str = "/dev/shm";
/// The directories in which every user can write, each with the name of the team's own.
const SHARED: [(&str, &str); 3] = [("/tmp", "tmp"), ("/var/tmp", "var-tmp"), (SHARED_MEMORY, "shm")];

/// Only the team's group can enter this directory, which contains the world-writable ones.
pub fn directory(apps: &Path, team_number: u32) -> PathBuf {
    apps.join(DIRECTORY).join(team_number.to_string())
}

/// Creates a team's directories. Of the machine's, the paths in `kept` stay visible.
pub(crate) fn prepare(apps: &Path, team_number: u32, gid: u32, kept: &[&Path]) -> io::Result<Vec<Mount>> {
    let outer = directory(apps, team_number);
    let mut mounts = Vec::new();
    for (shared, name) in SHARED.map(|(shared, name)| (Path::new(shared), name)) {
        // A link leads to one of the others.
        if !fs::symlink_metadata(shared).is_ok_and(|it| it.is_dir()) {
            continue;
        }
        if shared == Path::new(SHARED_MEMORY) && !kept.iter().any(|path| path.starts_with(shared)) {
            // As in a container, it is in memory, and ends with the processes that share it.
            mounts.push((TMPFS.into(), shared.to_owned()));
        } else {
            mounts.extend(replace(shared, outer.join(name), kept)?);
        }
    }
    fs::create_dir_all(&outer)?;
    chown(&outer, None, Some(gid))?;
    fs::set_permissions(&outer, Permissions::from_mode(0o710))?;
    Ok(mounts)
}

/// The mounts that put `own` in the place of `shared`.
fn replace(shared: &Path, own: PathBuf, kept: &[&Path]) -> io::Result<Vec<Mount>> {
    fs::create_dir_all(&own)?;
    fs::set_permissions(&own, Permissions::from_mode(0o1777))?;
    let mut mounts = Vec::new();
    for name in kept
        .iter()
        .filter_map(|path| path.strip_prefix(shared).ok()?.iter().next())
    {
        let mount = (shared.join(name), own.join(name));
        if mounts.contains(&mount) || !mount.0.exists() {
            continue;
        }
        fs::create_dir_all(&mount.1)?;
        // The sticky bit keeps the team from replacing the node's directory with a link, but the team may have come first.
        let found = fs::symlink_metadata(&mount.1)?;
        if !found.is_dir() || found.uid() != Uid::effective().as_raw() {
            return Err(io::Error::other(format!(
                "the team has created {}; delete it",
                mount.1.display()
            )));
        }
        mounts.push(mount);
    }
    mounts.push((own, shared.to_owned()));
    Ok(mounts)
}

/// Deletes the directories of the teams that `is_present` rejects by their number.
pub fn remove_others(apps: &Path, is_present: impl Fn(u32) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(apps.join(DIRECTORY)).into_iter().flatten().flatten() {
        let number = entry.file_name().to_str().and_then(|name| name.parse().ok());
        if number.is_some_and(|number| !is_present(number)) {
            remove_tree(&entry.path())?;
        }
    }
    Ok(())
}

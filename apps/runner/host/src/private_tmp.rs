//! Each team's own `/tmp`, which its processes see in place of the machine's.

use crate::files::remove_tree;
use crate::user::Mount;
use nix::unistd::Uid;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

/// The directory of all teams, in the `apps` directory of the node.
pub const DIRECTORY: &str = "team-tmp";
const TMP: &str = "/tmp";

/// Only the team's group can enter this directory, which contains the world-writable one.
pub fn directory(apps: &Path, team_number: u32) -> PathBuf {
    apps.join(DIRECTORY).join(team_number.to_string())
}

/// Creates a team's directory. Of the machine's `/tmp`, the paths in `kept` stay visible.
pub(crate) fn prepare(apps: &Path, team_number: u32, gid: u32, kept: &[&Path]) -> io::Result<Vec<Mount>> {
    let outer = directory(apps, team_number);
    let tmp = outer.join("tmp");
    fs::create_dir_all(&tmp)?;
    fs::set_permissions(&tmp, Permissions::from_mode(0o1777))?;
    let mut mounts = Vec::new();
    for name in kept
        .iter()
        .filter_map(|path| path.strip_prefix(TMP).ok()?.iter().next())
    {
        let mount = (Path::new(TMP).join(name), tmp.join(name));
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
    chown(&outer, None, Some(gid))?;
    fs::set_permissions(&outer, Permissions::from_mode(0o710))?;
    mounts.push((tmp, TMP.into()));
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

//! Access through the folders of a server: only the user of apps may traverse them, to builds, instances and the apps'
//! data.
//!
//! An access control list (acl(5)) names that user, and no group does (docs/design/security.md). On a file system
//! without such lists everybody passes, to folders that show nothing, and the log says so.

use crate::instance::instances_in;
use nix::unistd::Uid;
use onward_node::permissions::{OF_OTHERS, change_mode, each, shut};
use rustix::fs::{XattrFlags, getxattr, removexattr, setxattr};
use rustix::io::Errno;
use std::collections::BTreeSet;
use std::fs::{self};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, Once, PoisonError};

/// The subfolders of the deployments folder that the user of apps can reach.
const OPEN: [&str; 6] = [
    "builds",
    "instances",
    CACHES,
    READERS_HOME,
    RUNTIMES,
    crate::private_tmp::DIRECTORY,
];
/// The language runtimes of apps that run outside of containers.
pub const RUNTIMES: &str = "runtimes";
/// What the builds of each app keep for the next.
pub const CACHES: &str = "caches";
/// The home of programs that read for the server as the user of apps.
pub const READERS_HOME: &str = "reader";

/// The attributes for a file's own ACL, and for the default ACL of new files in a folder.
const LIST: &str = "system.posix_acl_access";
const INHERITED: &str = "system.posix_acl_default";
/// The version of lists, and the tags of their entries (linux/posix_acl_xattr.h, linux/posix_acl.h).
const VERSION: u32 = 2;
const OWNER: u16 = 0x01;
const USER: u16 = 0x02;
const GROUP: u16 = 0x04;
const MASK: u16 = 0x10;
const OTHERS: u16 = 0x20;
/// The longest list that Linux stores (XATTR_SIZE_MAX), in bytes.
const LIST_BYTES_MAX: usize = 64 << 10;

/// Closes a node's directory, its deployments directory `folder` and the apps' `data` directory to everyone except the users that
/// instances still run as. Called before the node starts.
pub fn close(node: &Path, folder: &Path, data: &Path) -> io::Result<()> {
    let users = users_in(&folder.join("instances"));
    only(node, &users)?;
    if folder.exists() {
        only(folder, &users)?;
        // With no users, `folder` stops everyone. The files below it keep the modes that the next apps need.
        shut_but(folder, &OPEN)?;
        close_trees(folder);
    }
    match fs::metadata(data) {
        Ok(found) if found.uid() == Uid::effective().as_raw() => only(data, &users),
        Ok(_) => {
            tracing::warn!(folder = %data.display(), "the app data directory is owned by another user, so Onward cannot restrict access to it");
            Ok(())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Closes a directory to users outside its owner's group. The users of all teams can reach the directories of builds and instances.
pub(crate) fn close_to_others(folder: &Path) -> io::Result<()> {
    change_mode(folder, |mode| mode & !0o007)
}

/// Closes the builds, and their copies, that a release without teams has left open.
fn close_trees(folder: &Path) {
    let instances = folder.join("instances");
    let copies = instances_in(&instances)
        .into_iter()
        .map(|id| id.home(&instances).join("app"));
    let builds = fs::read_dir(folder.join("builds"))
        .into_iter()
        .flatten()
        .flatten();
    for tree in builds.map(|entry| entry.path()).chain(copies) {
        // Static sites and containers have no copy.
        let _ = close_to_others(&tree);
    }
}

/// Makes the way to builds and instances, below the server's directory, for the user of apps. Nobody else passes, and that user
/// gets nowhere else.
pub(crate) fn open(folder: &Path, user: Uid) -> io::Result<()> {
    for name in OPEN {
        fs::create_dir_all(folder.join(name))?;
    }
    shut_but(folder, &OPEN)?;
    let_pass(folder, user)?;
    folder
        .parent()
        .map_or(Ok(()), |data_dir| let_pass(data_dir, user))
}

/// Lets a user traverse a folder, in addition to those who already may.
pub(crate) fn let_pass(folder: &Path, user: Uid) -> io::Result<()> {
    static UPDATING: Mutex<()> = Mutex::new(());
    let _alone = UPDATING.lock().unwrap_or_else(PoisonError::into_inner);
    let mut users = listed(folder)?;
    users.insert(user.as_raw());
    only(folder, &users)
}

/// Closes every entry of a folder but those in `open`, which anyone who reaches them may traverse.
fn shut_but(folder: &Path, open: &[&str]) -> io::Result<()> {
    each(folder, |entry| {
        match open.iter().any(|name| entry.file_name() == *name) {
            true => change_mode(&entry.path(), |mode| mode & !OF_OTHERS | 0o011),
            false => shut(&entry.path()),
        }
    })
}

/// The users that the kept instances were started as.
fn users_in(instances: &Path) -> BTreeSet<u32> {
    let homes = instances_in(instances)
        .into_iter()
        .map(|id| id.home(instances).join("home"));
    let mut users: BTreeSet<u32> = homes
        .filter_map(|home| Some(fs::metadata(home).ok()?.uid()))
        .collect();
    users.remove(&Uid::effective().as_raw());
    users
}

/// Lets only these users traverse a folder, and only its owner list it.
fn only(folder: &Path, users: &BTreeSet<u32>) -> io::Result<()> {
    match removexattr(folder, INHERITED) {
        Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => {}
        Err(error) => return Err(error.into()),
    }
    if users.is_empty() {
        match removexattr(folder, LIST) {
            Ok(()) | Err(Errno::NODATA | Errno::OPNOTSUPP) => {}
            Err(error) => return Err(error.into()),
        }
        return change_mode(folder, |mode| mode & !OF_OTHERS | 0o700);
    }
    let list = list(users);
    if list_of(folder)?.as_ref() == Some(&list) {
        return Ok(());
    }
    match setxattr(folder, LIST, &list, XattrFlags::empty()) {
        Err(Errno::OPNOTSUPP) => {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                tracing::warn!(
                    folder = %folder.display(),
                    "app directories are reachable by all local users because the file system does not \
                     support ACLs (on ZFS, enable them with `zfs set acltype=posix`)"
                );
            });
            change_mode(folder, |mode| mode & !OF_OTHERS | 0o711)
        }
        done => Ok(done?),
    }
}

/// The ACL that gives the owner all rights, and lets these users traverse.
fn list(users: &BTreeSet<u32>) -> Vec<u8> {
    const NO_ID: u32 = u32::MAX;
    let mut entries = vec![(OWNER, 7, NO_ID)];
    entries.extend(users.iter().map(|user| (USER, 1, *user)));
    entries.extend([(GROUP, 0, NO_ID), (MASK, 1, NO_ID), (OTHERS, 0, NO_ID)]);
    let mut list = VERSION.to_le_bytes().to_vec();
    for (tag, rights, id) in entries {
        let rights: u16 = rights;
        list.extend(tag.to_le_bytes());
        list.extend(rights.to_le_bytes());
        list.extend(id.to_le_bytes());
    }
    list
}

fn list_of(folder: &Path) -> io::Result<Option<Vec<u8>>> {
    let mut list = vec![0; LIST_BYTES_MAX];
    match getxattr(folder, LIST, &mut list) {
        Ok(length) => {
            list.truncate(length);
            Ok(Some(list))
        }
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The users that the list of a folder names.
fn listed(folder: &Path) -> io::Result<BTreeSet<u32>> {
    let list = list_of(folder)?.unwrap_or_default();
    let (entries, _) = list.get(4..).unwrap_or_default().as_chunks::<8>();
    let users = entries.iter().filter(|entry| entry[..2] == USER.to_le_bytes());
    Ok(users
        .map(|entry| u32::from_le_bytes([entry[4], entry[5], entry[6], entry[7]]))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// Whether programs of a user get through a folder.
    fn passes(user: u32, folder: &Path) -> bool {
        let ids = [format!("--reuid={user}"), format!("--regid={user}")];
        let mut command = Command::new("setpriv");
        command
            .args(ids)
            .args(["--clear-groups", "test", "-x"])
            .arg(folder);
        command.status().unwrap().success()
    }

    #[test]
    fn who_ran_apps_passes_and_nobody_else() {
        if !Uid::effective().is_root() {
            return onward_testing::skip("switching users requires root");
        }
        let scratch = tempfile::tempdir().unwrap();
        change_mode(scratch.path(), |_| 0o711).unwrap();
        let path = |name: &str| scratch.path().join(name);
        // An earlier release left everything open, and an instance running as user 4001.
        let home = path("node/apps/instances/web/1-1@5/home");
        for folder in [&home, &path("node/apps/git"), &path("node-apps/web")] {
            fs::create_dir_all(folder).unwrap();
        }
        std::os::unix::fs::chown(&home, Some(4001), Some(4001)).unwrap();
        let everybody = Command::new("chmod")
            .args(["-R", "a+rx"])
            .arg(scratch.path())
            .status();
        assert!(everybody.unwrap().success());
        close(&path("node"), &path("node/apps"), &path("node-apps")).unwrap();
        for folder in ["node", "node/apps", "node/apps/instances", "node-apps"] {
            assert!(passes(4001, &path(folder)), "{folder}");
            assert!(!passes(4002, &path(folder)), "{folder}");
        }
        assert!(!passes(4001, &path("node/apps/git")));

        // Another user runs apps from now on, beside what runs already.
        open(&path("node/apps"), Uid::from_raw(4002)).unwrap();
        for user in [4001, 4002] {
            assert!(passes(user, &path("node/apps/builds")) && passes(user, &home));
            assert!(!passes(user, &path("node/apps/git")));
        }
        assert!(!passes(4003, &path("node")));

        let runtime = path("node/apps/runtimes/python-3.12");
        fs::create_dir(&runtime).unwrap();
        change_mode(&runtime, |_| 0o755).unwrap();
        fs::remove_dir_all(path("node/apps/instances/web")).unwrap();
        close(&path("node"), &path("node/apps"), &path("node-apps")).unwrap();
        for folder in ["node", "node/apps", "node-apps"] {
            assert_eq!(
                fs::metadata(path(folder)).unwrap().mode() & 0o777,
                0o700,
                "{folder}"
            );
            assert_eq!(listed(&path(folder)).unwrap(), BTreeSet::new());
        }
        assert!(!passes(4001, &runtime));

        // A restart without instances leaves the files usable for the next app.
        open(&path("node/apps"), Uid::from_raw(4001)).unwrap();
        assert!(passes(4001, &runtime));
    }
}

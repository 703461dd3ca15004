//! Writes files atomically, and copies built trees so that each instance has its own.
//!
//! Files are copied, since apps write into files that are there. File systems that share blocks between copies (XFS,
//! btrfs) do that here, too. What package managers install is linked instead: it is most of the files of a tree, nobody
//! edits it in place, and the package managers themselves link it from their caches. On ext4 a tree of 24,000 files takes
//! five seconds to copy and one to link.

use crate::limits::check_depth;
use crate::user::User;
use nix::fcntl::OFlag;
use std::fs::{self, File, FileTimes, OpenOptions};
use std::io::{self, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Folders that belong to package managers.
const INSTALLED: [&str; 2] = ["node_modules", "site-packages"];

/// Writes a file so that after a crash it is there whole or not at all.
pub fn write_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = File::create(&new)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&new, path)?;
    match path.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

/// Writes a file that only the node and `reader` can read. The inode stays the same, because processes may have it mounted.
pub fn write_in_place(path: &Path, text: &str, reader: &User) -> io::Result<()> {
    let mut file = File::options()
        .create(true)
        .read(true)
        .write(true)
        .truncate(false)
        .open(path)?;
    reader.let_read(&file)?;
    if io::read_to_string(&file).is_ok_and(|written| written == text) {
        return Ok(());
    }
    file.rewind()?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)
}

/// Makes `to` a copy of the tree `from`, whole or not at all.
pub fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if to.is_dir() {
        return Ok(());
    }
    let half = to.with_extension("new");
    remove_tree(&half)?;
    copy_folder(from, &half, false, 0)?;
    fs::rename(&half, to)
}

/// Removes a folder, if it is there.
pub fn remove_tree(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Opens a path without following links: a tree may belong to another user, who changes it meanwhile.
pub(crate) fn open(path: &Path, flags: OFlag) -> io::Result<File> {
    let flags = flags | OFlag::O_NOFOLLOW;
    OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits())
        .open(path)
}

/// The directory that has a relative path of a tree, created if necessary, and the path's last component. No link is followed.
pub(crate) fn parent_below<'a>(tree: &Path, path: &'a str) -> io::Result<(File, &'a str)> {
    let (parents, last) = path.rsplit_once('/').unwrap_or(("", path));
    let mut parent = open(tree, OFlag::O_DIRECTORY)?;
    for part in parents.split_terminator('/') {
        let next = pinned(&parent).join(part);
        // It usually exists.
        let _ = std::fs::create_dir(&next);
        parent = open(&next, OFlag::O_DIRECTORY)?;
    }
    Ok((parent, last))
}

/// Creates or replaces a file at a relative path of a tree, for its owner alone.
pub fn write_below(tree: &Path, path: &str, content: &[u8]) -> io::Result<()> {
    let write = || {
        let (parent, name) = parent_below(tree, path)?;
        let mut file = tempfile::NamedTempFile::new_in(pinned(&parent))?;
        io::Write::write_all(&mut file, content)?;
        if content.starts_with(b"#!") {
            file.as_file()
                .set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
        }
        file.persist(pinned(&parent).join(name))?;
        Ok(())
    };
    write().map_err(|error: io::Error| io::Error::new(error.kind(), format!("cannot write {path}: {error}")))
}

/// A path that leads to an open directory, whatever happens to its name.
pub(crate) fn pinned(directory: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()))
}

fn copy_folder(from: &Path, to: &Path, installed: bool, depth: usize) -> io::Result<()> {
    check_depth(depth)?;
    fs::create_dir(to)?;
    let folder = open(from, OFlag::O_DIRECTORY)?;
    let from = pinned(&folder);
    for entry in fs::read_dir(&from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type()?;
        if kind.is_dir() {
            let installed = installed || INSTALLED.iter().any(|name| entry.file_name() == *name);
            copy_folder(&source, &target, installed, depth + 1)?;
        } else if kind.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&source)?, &target)?;
        } else if kind.is_file() && !(installed && fs::hard_link(&source, &target).is_ok()) {
            copy_file(&source, &target)?;
        }
        // Sockets and pipes of the build lead nowhere.
    }
    // Last, since a folder may be closed to writing.
    fs::set_permissions(to, folder.metadata()?.permissions())
}

/// Copies a file with its time, by which web servers and interpreters know whether it changed.
pub(crate) fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let (mut from, mut to) = (open(from, OFlag::O_NONBLOCK)?, File::create_new(to)?);
    let metadata = from.metadata()?;
    io::copy(&mut from, &mut to)?;
    to.set_permissions(metadata.permissions())?;
    to.set_times(FileTimes::new().set_modified(metadata.modified()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    #[test]
    fn copies_what_apps_write_and_links_what_is_installed() {
        let scratch = tempfile::tempdir().unwrap();
        let (from, to) = (scratch.path().join("tree"), scratch.path().join("app"));
        let installed = "web/node_modules/left-pad";
        fs::create_dir_all(from.join(installed)).unwrap();
        fs::write(from.join("state.json"), "{}").unwrap();
        fs::write(from.join("run"), "#!/bin/sh\n").unwrap();
        fs::set_permissions(from.join("run"), PermissionsExt::from_mode(0o555)).unwrap();
        fs::write(from.join(installed).join("index.js"), "pad").unwrap();
        std::os::unix::fs::symlink("../run", from.join("web/run")).unwrap();

        // A copy that a crash left unfinished is begun anew.
        fs::create_dir_all(scratch.path().join("app.new/rest")).unwrap();
        copy_tree(&from, &to).unwrap();
        assert!(!to.join("rest").exists() && !scratch.path().join("app.new").exists());
        let of = |root: &Path, file: &str| fs::metadata(root.join(file)).unwrap();
        assert_ne!(of(&from, "state.json").ino(), of(&to, "state.json").ino());
        assert_eq!(of(&to, "run").mode() & 0o777, 0o555);
        assert_eq!(
            of(&from, "run").modified().unwrap(),
            of(&to, "run").modified().unwrap()
        );
        let module = format!("{installed}/index.js");
        assert_eq!(of(&from, &module).ino(), of(&to, &module).ino());
        assert_eq!(fs::read_link(to.join("web/run")).unwrap(), Path::new("../run"));

        // The second time changes nothing.
        fs::write(to.join("state.json"), "mine").unwrap();
        copy_tree(&from, &to).unwrap();
        assert_eq!(fs::read_to_string(to.join("state.json")).unwrap(), "mine");
        assert_eq!(fs::read_to_string(from.join("state.json")).unwrap(), "{}");
        remove_tree(&to).unwrap();
        remove_tree(&to).unwrap();
    }
}

//! Opens a site's files, and nothing else: a tree may have links that lead out of it, to files that only this node may
//! read.

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, OFlag, openat};
use nix::sys::stat::Mode;
use rustix::fs::{OFlags, ResolveFlags, openat2};
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Component, Path};

pub(super) fn open_folder(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    Ok(openat(AT_FDCWD, path, flags, Mode::empty())?)
}

/// Opens a file or folder below `root`. Links are followed as long as they stay there.
pub(super) fn open(root: &OwnedFd, path: &Path) -> io::Result<File> {
    // Opening a special file could block.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let within = ResolveFlags::BENEATH | ResolveFlags::NO_MAGICLINKS;
    match openat2(root, path, flags, rustix::fs::Mode::empty(), within) {
        // Linux before 5.6, or a filter that knows no such call: no link is followed then.
        Err(rustix::io::Errno::NOSYS | rustix::io::Errno::PERM) => step_by_step(root, path),
        opened => Ok(File::from(opened?)),
    }
}

/// As [`open`], but follows no link.
pub(super) fn step_by_step(root: &OwnedFd, path: &Path) -> io::Result<File> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
    let mut at = root.try_clone()?;
    for part in path.components() {
        let Component::Normal(part) = part else {
            return Err(Errno::ENOENT.into());
        };
        at = openat(&at, part, flags, Mode::empty())?;
    }
    Ok(File::from(at))
}

/// Whether a path is missing, leads outside, or is closed to this node, as opposed to a disk error or too many open files.
pub(super) fn is_missing(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error().map(Errno::from_raw),
        Some(
            Errno::ENOENT
                | Errno::ENOTDIR
                | Errno::ELOOP
                | Errno::EXDEV
                | Errno::EACCES
                | Errno::ENAMETOOLONG
                | Errno::ENXIO
        )
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::os::unix::fs::symlink;

    #[test]
    fn nothing_outside_is_opened() {
        let scratch = tempfile::tempdir().unwrap();
        let site = scratch.path().join("site");
        std::fs::create_dir_all(site.join("v2")).unwrap();
        std::fs::write(site.join("v2/page"), "inside").unwrap();
        std::fs::write(scratch.path().join("key"), "outside").unwrap();
        symlink("v2", site.join("latest")).unwrap();
        symlink("../key", site.join("leak")).unwrap();
        symlink(scratch.path(), site.join("up")).unwrap();
        let root = open_folder(&site).unwrap();
        let read = |open: fn(&OwnedFd, &Path) -> io::Result<File>, path: &str| {
            let mut text = String::new();
            open(&root, Path::new(path))
                .ok()?
                .read_to_string(&mut text)
                .ok()?;
            Some(text)
        };
        for opens in [open, step_by_step] {
            assert_eq!(read(opens, "v2/page").as_deref(), Some("inside"));
            for path in ["leak", "up/key", "../key", "v2/../../key", "/etc/passwd"] {
                assert_eq!(read(opens, path), None, "{path}");
            }
        }
        assert_eq!(read(open, "latest/page").as_deref(), Some("inside"));
        assert_eq!(read(step_by_step, "latest/page"), None);
    }
}

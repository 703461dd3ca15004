//! Closes the files of a node to the other accounts of its machine.

use std::fs::{self, DirEntry, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// The rights of all but the owner.
pub const OF_OTHERS: u32 = 0o077;

/// Closes a file to others, or a folder with all that is in it. A folder that is closed already is done: it is closed last. Links are
/// left alone.
pub fn shut(path: &Path) -> io::Result<()> {
    let found = match fs::symlink_metadata(path) {
        // Files come and go while a node works.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    if found.is_symlink() || found.mode() & OF_OTHERS == 0 {
        return Ok(());
    }
    if found.is_dir() {
        each(path, |entry| shut(&entry.path()))?;
    }
    match change_mode(path, |mode| mode & !OF_OTHERS) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        changed => changed,
    }
}

/// Runs `work` on each entry of a folder, then returns the first error.
pub fn each(folder: &Path, work: impl Fn(DirEntry) -> io::Result<()>) -> io::Result<()> {
    let results = fs::read_dir(folder)?.map(|entry| work(entry?));
    results.fold(Ok(()), Result::and)
}

/// Applies `change` to the mode of a file or folder.
pub fn change_mode(path: &Path, change: impl Fn(u32) -> u32) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode() & 0o7777;
    match change(mode) {
        same if same == mode => Ok(()),
        other => fs::set_permissions(path, Permissions::from_mode(other)),
    }
}

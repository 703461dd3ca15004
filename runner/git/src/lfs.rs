//! Files in Git LFS: git has a pointer in their place, and their content is kept beside the repository.
//!
//! Format of a pointer: the LFS specification, version 1, docs/spec.md of git-lfs.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The maximum size of a pointer, in bytes.
const POINTER_MAX: u64 = 1024;

/// A file whose content is elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pointer {
    /// Where it is in its tree.
    pub(super) file: PathBuf,
    /// The SHA-256 of its content.
    id: String,
    /// Its length, in bytes.
    pub(super) size: u64,
}

impl Pointer {
    fn parse(file: &Path, text: &str) -> Option<Pointer> {
        let field = |name: &str| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
        };
        field("version")?
            .starts_with("https://git-lfs.github.com/spec/")
            .then_some(())?;
        let id = field("oid")?.strip_prefix("sha256:")?;
        let digits = id.len() == 64
            && id
                .bytes()
                .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
        digits.then_some(())?;
        Some(Pointer {
            file: file.to_owned(),
            id: id.to_owned(),
            size: field("size")?.parse().ok()?,
        })
    }

    /// The path that its content has in a store.
    pub(super) fn place(&self, store: &Path) -> PathBuf {
        store.join(&self.id[..2]).join(&self.id[2..4]).join(&self.id)
    }

    /// The path of its content in a store, if it exists.
    pub(super) fn content(&self, store: &Path) -> Option<PathBuf> {
        let path = self.place(store);
        let found = std::fs::metadata(&path).ok()?;
        (found.is_file() && found.len() == self.size).then_some(path)
    }
}

/// The pointers among these files of a tree, as `git ls-files -z` lists them.
pub(super) fn pointers(tree: &Path, listing: &[u8]) -> io::Result<Vec<Pointer>> {
    let mut found = Vec::new();
    for name in listing.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let name = Path::new(OsStr::from_bytes(name));
        let path = tree.join(name);
        let metadata = std::fs::symlink_metadata(&path)?;
        if !metadata.is_file() || metadata.len() > POINTER_MAX {
            continue;
        }
        let mut text = String::new();
        // A file that is not text is not a pointer.
        if File::open(&path)?.read_to_string(&mut text).is_ok() {
            found.extend(Pointer::parse(name, &text));
        }
    }
    Ok(found)
}

/// Puts the contents in place of the pointers, from whichever store has them, and returns those that none has.
pub(super) fn fill(tree: &Path, pointers: Vec<Pointer>, stores: &[PathBuf]) -> io::Result<Vec<Pointer>> {
    let mut missing = Vec::new();
    for pointer in pointers {
        match stores.iter().find_map(|store| pointer.content(store)) {
            // The file stays, and so does its mode.
            Some(content) => {
                let mut file = File::create(tree.join(&pointer.file))?;
                io::copy(&mut File::open(content)?, &mut file)?;
            }
            None => missing.push(pointer),
        }
    }
    Ok(missing)
}

/// Removes all from a store but the contents of these pointers.
pub(super) fn keep_only(store: &Path, pointers: &[Pointer]) {
    let kept: BTreeSet<&OsStr> = pointers.iter().map(|pointer| OsStr::new(&pointer.id)).collect();
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries(store.to_owned())
        .flat_map(|entry| entries(entry.path()))
        .flat_map(|entry| entries(entry.path()));
    for file in files.filter(|file| !kept.contains(file.file_name().as_os_str())) {
        let _ = std::fs::remove_file(file.path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_is_told_from_a_text() {
        let file = Path::new("a");
        let id = "7".repeat(64);
        let pointer =
            |id: &str| format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize 12\n");
        let found = Pointer::parse(file, &pointer(&id)).unwrap();
        assert_eq!((found.id, found.size), (id.clone(), 12));
        assert_eq!(Pointer::parse(file, &pointer("../../../../etc/passwd")), None);
        assert_eq!(Pointer::parse(file, "version 2\noid x\nsize 1\n"), None);
        assert_eq!(Pointer::parse(file, ""), None);
    }
}

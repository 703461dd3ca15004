//! Read-only access to a source tree.

use crate::source::join;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

const FILE_BYTES_MAX: u64 = 4 << 20;

/// A source tree. Paths are relative to its root, which is `.` or the empty string.
pub trait Tree {
    /// Whether there is a file or a directory at this path.
    fn exists(&self, path: &str) -> bool;
    /// The text of a regular file.
    fn read(&self, path: &str) -> Option<String>;
    /// The sorted names in a directory; empty for anything else.
    fn list(&self, directory: &str) -> Vec<String>;
}

/// A tree on disk, whose files are not trusted.
///
/// Links that point outside the root count as missing. Links are resolved before a file is opened, so the caller
/// must not let a build write to the directory at the same time.
#[derive(Debug, Clone)]
pub struct Directory {
    root: PathBuf,
}

impl Directory {
    pub fn new(root: &Path) -> Self {
        Directory {
            root: root.canonicalize().unwrap_or_else(|_| root.to_owned()),
        }
    }

    fn resolve(&self, path: &str) -> Option<PathBuf> {
        let resolved = self.root.join(path).canonicalize().ok()?;
        resolved.starts_with(&self.root).then_some(resolved)
    }
}

impl Tree for Directory {
    fn exists(&self, path: &str) -> bool {
        self.resolve(path).is_some()
    }

    fn read(&self, path: &str) -> Option<String> {
        let path = self.resolve(path)?;
        // Check the type before opening, because opening a FIFO blocks.
        if !fs::symlink_metadata(&path).ok()?.is_file() {
            return None;
        }
        let mut bytes = Vec::new();
        let file = File::open(path).ok()?;
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
        Some(decode(&bytes).replace("\r\n", "\n").replace('\r', "\n"))
    }

    fn list(&self, directory: &str) -> Vec<String> {
        let Some(Ok(entries)) = self.resolve(directory).map(fs::read_dir) else {
            return Vec::new();
        };
        let mut names: Vec<String> = entries
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect();
        names.sort();
        names
    }
}

/// A directory of another tree.
pub(crate) struct Subtree<'a> {
    pub(crate) tree: &'a dyn Tree,
    pub(crate) directory: String,
}

impl Tree for Subtree<'_> {
    fn exists(&self, path: &str) -> bool {
        join(&self.directory, path).is_some_and(|path| self.tree.exists(&path))
    }

    fn read(&self, path: &str) -> Option<String> {
        self.tree.read(&join(&self.directory, path)?)
    }

    fn list(&self, directory: &str) -> Vec<String> {
        join(&self.directory, directory)
            .map(|path| self.tree.list(&path))
            .unwrap_or_default()
    }
}

/// PowerShell writes UTF-16 for `pip freeze > requirements.txt`, and Notepad adds a byte order mark.
fn decode(bytes: &[u8]) -> String {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16_lossy(&units)
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8_lossy(rest).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn text_is_decoded() {
        let root = tempfile::tempdir().unwrap();
        for (bytes, text) in [
            (&b"\xef\xbb\xbfa\r\nb"[..], "a\nb"),
            (b"\xff\xfea\0\r\0\n\0b\0", "a\nb"),
            (b"a\rb", "a\nb"),
            (b"\xfe\xff\0a\0b", "ab"),
            (b"a\xe9", "a\u{fffd}"),
        ] {
            fs::write(root.path().join("file"), bytes).unwrap();
            assert_eq!(Directory::new(root.path()).read("file").unwrap(), text);
        }
    }

    #[test]
    fn nothing_outside_the_root_is_visible() {
        let outer = tempfile::tempdir().unwrap();
        let root = outer.path().join("root");
        fs::create_dir(&root).unwrap();
        let secret = outer.path().join("secret");
        fs::write(&secret, "secret").unwrap();
        fs::write(root.join("file"), "text").unwrap();
        symlink("file", root.join("inside")).unwrap();
        symlink(&secret, root.join("outside")).unwrap();
        symlink("..", root.join("up")).unwrap();
        symlink("loop", root.join("loop")).unwrap();
        let tree = Directory::new(&root);
        assert_eq!(tree.read("inside").unwrap(), "text");
        for path in [
            "outside",
            "up/secret",
            "../secret",
            secret.to_str().unwrap(),
            "loop",
        ] {
            assert!(!tree.exists(path) && tree.read(path).is_none(), "{path}");
        }
        assert!(tree.list("up").is_empty());
        assert_eq!(tree.read("."), None);
    }

    #[test]
    fn large_files_are_truncated() {
        let root = tempfile::tempdir().unwrap();
        let file = File::create(root.path().join("large")).unwrap();
        file.set_len(FILE_BYTES_MAX * 100).unwrap();
        let text = Directory::new(root.path()).read("large").unwrap();
        assert_eq!(text.len() as u64, FILE_BYTES_MAX);
    }
}

//! Measures file systems and directory trees.

use nix::sys::statvfs::statvfs;
use std::fs;
use std::iter::Sum;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// An amount of both resources of a file system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Space {
    pub bytes: u64,
    pub inodes: u64,
}

impl Space {
    pub fn plus(self, other: Space) -> Space {
        Space {
            bytes: self.bytes.saturating_add(other.bytes),
            inodes: self.inodes.saturating_add(other.inodes),
        }
    }

    pub fn minus(self, other: Space) -> Space {
        Space {
            bytes: self.bytes.saturating_sub(other.bytes),
            inodes: self.inodes.saturating_sub(other.inodes),
        }
    }

    pub fn scaled(self, numerator: u64, denominator: u64) -> Space {
        Space {
            bytes: self.bytes.saturating_mul(numerator) / denominator,
            inodes: self.inodes.saturating_mul(numerator) / denominator,
        }
    }

    /// Whether it has more of either resource.
    pub fn exceeds(self, other: Space) -> bool {
        self.bytes > other.bytes || self.inodes > other.inodes
    }
}

impl Sum for Space {
    fn sum<I: Iterator<Item = Space>>(all: I) -> Space {
        all.fold(Space::default(), Space::plus)
    }
}

#[derive(Debug, Clone, Copy)]
pub struct FileSystem {
    pub device: u64,
    /// What an unprivileged user can still use.
    pub free: Space,
    /// File systems that allocate inodes on demand, such as Btrfs, report none.
    pub total: Space,
}

impl FileSystem {
    /// The file system of a directory, or of the nearest parent that exists.
    pub fn of(directory: &Path) -> Option<FileSystem> {
        let (directory, about) = directory
            .ancestors()
            .find_map(|it| Some((it, fs::metadata(it).ok()?)))?;
        let stats = statvfs(directory).ok()?;
        Some(FileSystem {
            device: about.dev(),
            free: Space {
                bytes: stats.blocks_available().saturating_mul(stats.fragment_size()),
                inodes: stats.files_available(),
            },
            total: Space {
                bytes: stats.blocks().saturating_mul(stats.fragment_size()),
                inodes: stats.files(),
            },
        })
    }
}

/// What a tree occupies on its own file system. Links are not followed, and a file with several names counts in equal parts.
pub fn occupied(root: &Path) -> Space {
    let Ok(top) = fs::symlink_metadata(root) else {
        return Space::default();
    };
    let own = |about: &fs::Metadata| Space {
        bytes: about.blocks() * BLOCK_BYTES / if about.is_dir() { 1 } else { about.nlink().max(1) },
        inodes: 1,
    };
    let mut sum = own(&top);
    let mut pending = Vec::from_iter(top.is_dir().then(|| root.to_owned()));
    while let Some(directory) = pending.pop() {
        // The app may delete files meanwhile.
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(about) = entry.metadata() else { continue };
            sum = sum.plus(own(&about));
            if about.is_dir() && about.dev() == top.dev() {
                pending.push(entry.path());
            }
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_and_links_occupy_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir(path("a")).unwrap();
        fs::write(path("a/data"), vec![1; 1 << 20]).unwrap();
        fs::hard_link(path("a/data"), path("same")).unwrap();
        fs::File::create(path("sparse"))
            .unwrap()
            .set_len(1 << 30)
            .unwrap();
        std::os::unix::fs::symlink("/usr", path("link")).unwrap();
        let found = occupied(directory.path());
        assert_eq!((found.bytes >> 20, found.inodes), (1, 6));
    }
}

//! Source from an archive among the files of the cluster: tar, plain or compressed by gzip.
//!
//! A small archive can describe a huge tree, so unpacking has [`Limits`], `HEADER_BYTES_MAX` and [`DEPTH_MAX`].

use crate::environment;
use crate::limits::{DEPTH_MAX, DiskGuard};
use flate2::read::MultiGzDecoder;
use onward_node::permissions::change_mode;
use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

/// The magic bytes of gzip (RFC 1952, section 2.3.1).
pub const GZIP: [u8; 2] = [0x1f, 0x8b];

/// The maximum size of the headers of one entry, with its long names and attributes. The `tar` crate holds them in memory.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// The deadline for unpacking one archive.
const UNPACK_TIME: Duration = Duration::from_secs(30 * 60);

/// Why an archive could not be unpacked.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("{what}: {error}")]
    Io { what: String, error: io::Error },
    #[error("the archive is too large: {0}")]
    TooLarge(String),
    #[error("the source is not a valid tar archive (uncompressed or gzip): {0}")]
    Invalid(String),
}

impl ArchiveError {
    /// Whether a retry would fail in the same way.
    pub fn is_permanent(&self) -> bool {
        !matches!(self, ArchiveError::Io { .. })
    }

    fn io(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| ArchiveError::Io {
            what: what.to_owned(),
            error,
        }
    }
}

/// How much an archive may unpack to.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    bytes: u64,
    /// Files, directories and links.
    entries: u64,
}

impl Limits {
    /// For an archive that a developer uploaded.
    pub const SOURCE: Limits = Limits {
        bytes: 4 << 30,
        entries: 500_000,
    };
    /// For the result of a build, which a node packed from its own disk without compression.
    pub const BUILT: Limits = Limits {
        bytes: u64::MAX,
        entries: u64::MAX,
    };
}

/// Writes out an archive into an empty folder. Nothing is written outside of it.
pub async fn unpack(archive: &Path, folder: &Path, limits: Limits) -> Result<(), ArchiveError> {
    let (from, to) = (archive.to_owned(), folder.to_owned());
    let unpacked = tokio::task::spawn_blocking(move || unpack_now(&from, &to, limits)).await;
    unpacked.expect("unpacking does not panic")
}

/// As [`unpack`], but blocks.
pub fn unpack_now(archive: &Path, folder: &Path, limits: Limits) -> Result<(), ArchiveError> {
    let reading = || ArchiveError::io("cannot read the archive");
    let mut file = File::open(archive).map_err(reading())?;
    let mut start = Vec::new();
    (&mut file).take(2).read_to_end(&mut start).map_err(reading())?;
    file.rewind().map_err(reading())?;
    let file = BufReader::with_capacity(256 << 10, file);
    let reader: Box<dyn Read> = match start == GZIP {
        true => Box::new(MultiGzDecoder::new(file)),
        false => Box::new(file),
    };
    let reader = DiskGuard::new(reader, folder, UNPACK_TIME);
    write_out(reader, folder, limits).map_err(|error| match cause(&error) {
        Some(system) => ArchiveError::io("cannot extract the archive")(system),
        None => match error.kind() {
            io::ErrorKind::FileTooLarge => ArchiveError::TooLarge(error.to_string()),
            io::ErrorKind::StorageFull | io::ErrorKind::TimedOut => {
                ArchiveError::io("cannot extract the archive")(error.kind().into())
            }
            _ => ArchiveError::Invalid(error.to_string()),
        },
    })?;
    let is_empty = folder.read_dir().map_err(reading())?.next().is_none();
    match is_empty {
        true => Err(ArchiveError::Invalid("the archive is empty".to_owned())),
        false => Ok(()),
    }
}

fn too_large(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, why)
}

/// A reader that fails once it has used up a budget, which its owner refills.
struct Budgeted<'a, R> {
    reader: R,
    bytes_left: &'a Cell<u64>,
}

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        let left = self.bytes_left.get().checked_sub(count as u64);
        let left =
            left.ok_or_else(|| too_large("the header of an entry exceeds the maximum of 1 MiB".to_owned()))?;
        self.bytes_left.set(left);
        Ok(count)
    }
}

/// As [`tar::Archive::unpack`], within limits. Directories that have no entry get the usual mode.
fn write_out(reader: impl Read, folder: &Path, limits: Limits) -> io::Result<()> {
    let bytes_left = Cell::new(HEADER_BYTES_MAX);
    let mut archive = tar::Archive::new(Budgeted {
        reader,
        bytes_left: &bytes_left,
    });
    // As with git: files get the current time.
    archive.set_preserve_mtime(false);
    let mut bytes = 0_u64;
    let mut entries = 0;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        bytes = bytes.saturating_add(entry.size());
        if bytes > limits.bytes {
            return Err(too_large(format!(
                "it unpacks to at least {} MiB (maximum {} MiB); keep large data in $DATA_DIR or download it during the build",
                bytes.div_ceil(1 << 20),
                limits.bytes >> 20
            )));
        }
        if path.components().count() > DEPTH_MAX {
            return Err(too_large(format!(
                "its directories are nested too deeply (maximum {DEPTH_MAX} levels)"
            )));
        }
        entries += 1 + make_parents(folder, &path)?;
        if entries > limits.entries {
            return Err(too_large(format!(
                "it has too many files and directories (maximum {}); install dependencies during the build",
                limits.entries
            )));
        }
        bytes_left.set(u64::MAX);
        if entry.unpack_in(folder)? && entry.header().entry_type().is_dir() {
            // Later entries and the build write into the directory, whatever mode the archive gives it.
            let relative: PathBuf = path
                .components()
                .filter(|part| matches!(part, Component::Normal(_)))
                .collect();
            change_mode(&folder.join(relative), |mode| mode | 0o700)?;
        }
        // The content of a skipped entry must not count as the header of the next one.
        io::copy(&mut entry, &mut io::sink())?;
        bytes_left.set(HEADER_BYTES_MAX);
    }
    Ok(())
}

/// Creates the missing folders above `path`, and returns how many. Non-folders, including links, are left to the archive's own
/// rules.
fn make_parents(folder: &Path, path: &Path) -> io::Result<u64> {
    let mut parent = folder.to_owned();
    let mut created = 0;
    for part in path.parent().into_iter().flat_map(Path::components) {
        match part {
            Component::Normal(part) => parent.push(part),
            Component::ParentDir => break,
            _ => continue,
        }
        match std::fs::symlink_metadata(&parent) {
            Ok(found) if found.is_dir() => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                environment::make_folder(&parent)?;
                created += 1;
            }
            _ => break,
        }
    }
    Ok(created)
}

/// The system's error, if the archive is not to blame.
fn cause(error: &io::Error) -> Option<io::Error> {
    let mut error: &(dyn std::error::Error + 'static) = error;
    loop {
        if let Some(code) = error
            .downcast_ref::<io::Error>()
            .and_then(io::Error::raw_os_error)
        {
            return Some(io::Error::from_raw_os_error(code));
        }
        error = error.source()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;

    fn tar(entries: &[(&str, &str)]) -> Vec<u8> {
        let mut builder = tar::Builder::new(Vec::new());
        for (path, text) in entries {
            let mut header = tar::Header::new_gnu();
            header.as_gnu_mut().unwrap().name[..path.len()].copy_from_slice(path.as_bytes());
            header.set_size(text.len() as u64);
            header.set_mode(0o755);
            header.set_cksum();
            builder.append(&header, text.as_bytes()).unwrap();
        }
        builder.into_inner().unwrap()
    }

    fn unpacked(bytes: &[u8]) -> Result<String, String> {
        unpacked_within(bytes, Limits::SOURCE)
    }

    fn unpacked_within(bytes: &[u8], limits: Limits) -> Result<String, String> {
        let scratch = tempfile::tempdir().unwrap();
        let (archive, folder) = (scratch.path().join("archive"), scratch.path().join("tree"));
        std::fs::write(&archive, bytes).unwrap();
        std::fs::create_dir(&folder).unwrap();
        unpack_now(&archive, &folder, limits).map_err(|error| error.to_string())?;
        assert!(!scratch.path().join("outside").exists());
        Ok(std::fs::read_to_string(folder.join("run")).unwrap_or_default())
    }

    #[test]
    fn folders_without_an_entry_are_open_as_others() {
        let scratch = tempfile::tempdir().unwrap();
        let archive = scratch.path().join("archive");
        std::fs::write(&archive, tar(&[("static/css/site.css", "")])).unwrap();
        let tree = scratch.path().join("tree");
        std::fs::create_dir(&tree).unwrap();
        // The umask affects only this test: with nextest, each has its own process.
        let own = nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o077));
        let unpacked = unpack_now(&archive, &tree, Limits::SOURCE);
        nix::sys::stat::umask(own);
        unpacked.unwrap();
        for folder in ["static", "static/css"] {
            let mode = std::fs::metadata(tree.join(folder)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o755, "{folder}");
        }
    }

    #[test]
    fn archives_over_a_limit_are_refused() {
        let small = Limits { bytes: 5, entries: 3 };
        let with_name = |name: String| {
            let mut builder = tar::Builder::new(Vec::new());
            let mut header = tar::Header::new_gnu();
            header.set_size(0);
            builder.append_data(&mut header, name, io::empty()).unwrap();
            builder.into_inner().unwrap()
        };
        assert_eq!(
            unpacked_within(&tar(&[("a/b", ""), ("run", "hello")]), small),
            Ok("hello".to_owned())
        );
        for (archive, limit) in [
            (tar(&[("a", "abc"), ("b", "abc")]), "unpacks to at least"),
            (tar(&[("a/b/c/d", "")]), "maximum 3"),
            (with_name("x".repeat(2 << 20)), "maximum of 1 MiB"),
            (with_name("a/".repeat(DEPTH_MAX) + "b"), "nested too deeply"),
        ] {
            let error = unpacked_within(&archive, small).unwrap_err();
            assert!(
                error.starts_with("the archive is too large") && error.contains(limit),
                "{error}"
            );
        }
    }

    #[test]
    fn archives_are_written_out_and_others_are_named() {
        let plain = tar(&[("../outside", "x"), ("run", "hello")]);
        assert_eq!(unpacked(&plain), Ok("hello".to_owned()));
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&plain).unwrap();
        let gzip = gzip.finish().unwrap();
        assert_eq!(unpacked(&gzip), Ok("hello".to_owned()));
        let bad: [&[u8]; 4] = [b"", &gzip[..gzip.len() / 2], b"PK\x03\x04 a zip", &[7; 2000]];
        for bytes in bad {
            let error = unpacked(bytes).unwrap_err();
            assert!(error.contains("the source is not a valid tar archive"), "{error}");
        }
    }
}

//! Archives a data directory as it was at one instant.
//!
//! The app is paused only while the files that it has changed lately are [captured](capture). The others are read afterwards,
//! and must still be the same then. If one is not, the backup starts again, and captures that file too.
//!
//! The directory is the app's, which may put links in the way at any time: none is followed.

mod capture;
mod sparse;
#[cfg(test)]
mod tests;

use crate::data::is_marker;
use crate::limits::{DiskGuard, RESERVE_BYTES, check_depth};
use capture::Capture;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nix::fcntl::OFlag;
use nix::sys::statvfs::fstatvfs;
use sparse::Extents;
use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tar::{Builder, Header};

/// A file that has not changed for this long is read while the app runs.
const LATELY: Duration = Duration::from_secs(600);
/// The last try captures all files.
const TRIES: usize = 3;
/// The maximum number of files that are read while the app runs, whose metadata waits in memory. Others are read before.
const LATER_MAX: usize = 200_000;
/// The deadline for packing or unpacking a backup.
const TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// Checks the size of a growing archive; the error says which limit it exceeds.
type SizeCheck<'a> = &'a dyn Fn(u64) -> Result<(), String>;

/// Receives the entries of a tar archive.
pub trait Sink {
    /// Starts an archive, and discards any earlier entries.
    fn begin(&mut self) -> io::Result<()>;

    /// Adds an entry from an earlier archive, if it has not changed since.
    fn reuse(&mut self, _path: &Path, _about: &Metadata) -> io::Result<bool> {
        Ok(false)
    }

    /// `content` includes the padding.
    fn append(
        &mut self,
        path: &Path,
        about: &Metadata,
        headers: Vec<u8>,
        content: &mut dyn Read,
    ) -> io::Result<()>;
}

/// Pauses whatever writes to a directory.
pub struct Pause<'a, F> {
    /// The writers are paused until its result is dropped.
    pub freeze: F,
    /// Where changed files are captured, on the same file system if possible. Without it, they are archived during the pause.
    pub scratch: Option<&'a Path>,
}

/// An archive in one file.
struct Whole<'a> {
    path: &'a Path,
    check_size: SizeCheck<'a>,
    file: Option<GzEncoder<BufWriter<Sparing<'a>>>>,
}

impl Sink for Whole<'_> {
    fn begin(&mut self) -> io::Result<()> {
        // An encoder writes when it is dropped.
        self.file = None;
        let file = Sparing {
            file: File::create(self.path)?,
            check_size: self.check_size,
        };
        self.file = Some(GzEncoder::new(
            BufWriter::with_capacity(1 << 20, file),
            Compression::fast(),
        ));
        Ok(())
    }

    fn append(&mut self, _: &Path, _: &Metadata, headers: Vec<u8>, content: &mut dyn Read) -> io::Result<()> {
        let file = self.file.as_mut().expect("the archive has begun");
        io::copy(&mut headers.chain(content), file).map(drop)
    }
}

/// As [`copy`], into one gzip-compressed file.
pub fn pack<T>(
    folder: &Path,
    only: Option<&str>,
    to: &Path,
    check_size: SizeCheck<'_>,
    pause: &Pause<'_, impl Fn() -> io::Result<T>>,
) -> io::Result<()> {
    let mut whole = Whole {
        path: to,
        check_size,
        file: None,
    };
    copy(folder, only, &mut whole, pause)?;
    Builder::new(whole.file.expect("the archive has begun"))
        .into_inner()?
        .finish()?
        .flush()
}

/// Archives a directory, or `only` one entry of it.
pub fn copy<T>(
    folder: &Path,
    only: Option<&str>,
    sink: &mut dyn Sink,
    pause: &Pause<'_, impl Fn() -> io::Result<T>>,
) -> io::Result<()> {
    let mut changing = BTreeSet::new();
    let deadline = Instant::now() + TIMEOUT;
    for tries in 1..=TRIES {
        sink.begin()?;
        let mut later = Vec::new();
        let mut capture = Capture::new(pause.scratch);
        let frozen = (pause.freeze)()?;
        walk(
            &open(folder)?,
            Path::new(""),
            only.map(OsStr::new),
            &mut |path, place, about| {
                if sink.reuse(path, about)? {
                    return Ok(());
                }
                if !about.is_file() {
                    return append_special(sink, path, place, about);
                }
                let has_memory = later.len() + capture.len() < LATER_MAX;
                let is_old = about.modified()?.elapsed().is_ok_and(|age| age > LATELY);
                if has_memory && is_old && tries < TRIES && !changing.contains(path) {
                    later.push((path.to_owned(), about.clone()));
                    return Ok(());
                }
                let is_unchanged = read_unchanged(&open(place)?, about, |file, extents| {
                    if has_memory && capture.add(path, about, file, extents) {
                        return Ok(());
                    }
                    append(sink, path, about, extents, (file, &extents.0), deadline)
                })?;
                if !is_unchanged {
                    return Err(io::Error::other(
                        "the file changed during the backup, even though the app was paused",
                    ));
                }
                Ok(())
            },
        )?;
        drop(frozen);
        // These go first, because they may change at any time.
        let before = changing.len();
        for (path, about) in later {
            let is_unchanged = match open(&folder.join(&path)) {
                Ok(file) => read_unchanged(&file, &about, |file, extents| {
                    append(sink, &path, &about, extents, (file, &extents.0), deadline)
                })?,
                Err(_) => false,
            };
            if !is_unchanged {
                changing.insert(path);
            }
        }
        if changing.len() == before {
            return capture.for_each(|it, file| {
                let content = (file, std::slice::from_ref(&it.place));
                append(sink, &it.path, &it.about, &it.extents, content, deadline)
            });
        }
    }
    unreachable!("the last attempt never defers files")
}

/// Unpacks an archive into a new folder, with the owners of its files where this process may give them away.
///
/// An archive that a user uploaded can specify any owner, so it loses its set-user-ID and set-group-ID bits.
pub fn unpack<R: Read>(open: impl Fn() -> io::Result<R>, folder: &Path, is_uploaded: bool) -> io::Result<()> {
    let unpack = |with_owners: bool| {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
        let reader = DiskGuard::new(GzDecoder::new(open()?), folder, TIMEOUT);
        let mut archive = tar::Archive::new(reader);
        archive.set_preserve_permissions(true);
        if is_uploaded {
            archive.set_mask(0o6000);
        }
        archive.set_preserve_ownerships(with_owners);
        archive.unpack(folder).map_err(|error| with_cause(&error))?;
        // The checksum is at the very end, after the padding of the tar format.
        io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
    };
    match unpack(true) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => unpack(false)?,
        unpacked => unpacked?,
    }
    Ok(nix::unistd::syncfs(File::open(folder)?)?)
}

/// The errors of `tar` name only the file.
fn with_cause(error: &io::Error) -> io::Error {
    let cause = std::iter::successors(error.source(), |&cause| cause.source()).last();
    io::Error::new(
        error.kind(),
        cause.map_or(error.to_string(), |cause| format!("{error}: {cause}")),
    )
}

/// Copies one file of an archive.
pub fn extract(archive: &Path, name: &Path, to: &mut File) -> io::Result<()> {
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(archive)?));
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.path()? == name {
            return io::copy(&mut entry, to).map(drop);
        }
    }
    Err(io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the archive has no {}", name.display()),
    ))
}

pub(crate) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits())
        .open(path)
}

/// Visits all below an open folder, in the order of names: with its path in the archive, and one that leads to it meanwhile.
fn walk(
    folder: &File,
    above: &Path,
    only: Option<&OsStr>,
    visit: &mut dyn FnMut(&Path, &Path, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    check_depth(above.components().count())?;
    let here = PathBuf::from(format!("/proc/self/fd/{}", folder.as_raw_fd()));
    let names = fs::read_dir(&here)?.map(|entry| Ok(entry?.file_name()));
    for name in names.collect::<io::Result<BTreeSet<_>>>()? {
        if only.is_some_and(|only| only != name) || (above == Path::new("") && is_marker(&name)) {
            continue;
        }
        let (path, place) = (above.join(&name), here.join(&name));
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        let about = fs::symlink_metadata(&place).map_err(named)?;
        // Sockets and pipes lead nowhere.
        if about.is_file() || about.is_dir() || about.is_symlink() {
            visit(&path, &place, &about).map_err(named)?;
        }
        if about.is_dir() {
            walk(&open(&place).map_err(named)?, &path, None, visit)?;
        }
    }
    Ok(())
}

/// Calls `read` with a file, and returns whether it was as `about` describes it all the while.
fn read_unchanged(
    file: &File,
    about: &Metadata,
    read: impl FnOnce(&File, &Extents) -> io::Result<()>,
) -> io::Result<bool> {
    let mark = |it: &Metadata| (it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec());
    if mark(&file.metadata()?) != mark(about) {
        return Ok(false);
    }
    read(file, &Extents::of(file, about))?;
    Ok(mark(&file.metadata()?) == mark(about))
}

fn header(about: &Metadata) -> Header {
    let mut header = Header::new_gnu();
    header.set_metadata(about);
    header
}

/// Adds a directory or a link.
fn append_special(sink: &mut dyn Sink, path: &Path, place: &Path, about: &Metadata) -> io::Result<()> {
    let mut builder = Builder::new(Vec::new());
    if about.is_symlink() {
        builder.append_link(&mut header(about), path, fs::read_link(place)?)?;
    } else {
        builder.append_data(&mut header(about), path, io::empty())?;
    }
    sink.append(path, about, std::mem::take(builder.get_mut()), &mut io::empty())
}

/// Adds a regular file. The data of its extents is in these ranges of `source`.
fn append(
    sink: &mut dyn Sink,
    path: &Path,
    about: &Metadata,
    extents: &Extents,
    (source, ranges): (&File, &[Range<u64>]),
    deadline: Instant,
) -> io::Result<()> {
    let mut header = header(about);
    let extensions = extents.describe(&mut header, about.len());
    let mut builder = Builder::new(Vec::new());
    builder.append_data(&mut header, path, io::empty())?;
    let headers = [std::mem::take(builder.get_mut()), extensions].concat();
    let padding = io::repeat(0).take(extents.bytes().next_multiple_of(512) - extents.bytes());
    let content = Ranges {
        source,
        current: 0..0,
        rest: ranges,
        deadline,
    };
    sink.append(path, about, headers, &mut content.chain(padding))
}

/// Reads parts of a file, until a deadline.
struct Ranges<'a> {
    source: &'a File,
    current: Range<u64>,
    rest: &'a [Range<u64>],
    deadline: Instant,
}

impl Read for Ranges<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if Instant::now() > self.deadline {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "creating the archive timed out after 12 hours",
            ));
        }
        while self.current.is_empty() {
            let Some(next) = self.rest.split_off_first() else {
                return Ok(0);
            };
            self.current = next.clone();
        }
        let wanted = (self.current.end - self.current.start).min(to.len() as u64) as usize;
        let count = self.source.read_at(&mut to[..wanted], self.current.start)?;
        self.current.start += count as u64;
        Ok(count)
    }
}

/// A file that stops growing at a quota, and before the disk of the node is too full for a copy of it.
struct Sparing<'a> {
    file: File,
    check_size: SizeCheck<'a>,
}

impl Write for Sparing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (disk, size) = (fstatvfs(&self.file)?, self.file.metadata()?.len());
        (self.check_size)(size + bytes.len() as u64)
            .map_err(|why| io::Error::new(io::ErrorKind::StorageFull, why))?;
        if size > 0 && disk.blocks_available() * disk.fragment_size() < size + RESERVE_BYTES {
            let why =
                "not enough disk space on the node: a backup requires twice the archive size plus 1 GiB";
            return Err(io::Error::new(io::ErrorKind::StorageFull, why));
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

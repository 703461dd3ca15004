//! The data folder of an app as an archive, as it was at one moment.
//!
//! The app is stopped only while the files are read that it has changed lately. The others are read afterwards, and have to be
//! the same then; if one is not, all begins anew, and the app stands still for that file too.
//!
//! The folder is the app's, which may put links in the way at any time: none is followed.

use crate::data::is_marker;
use crate::limits::{DiskGuard, RESERVE_BYTES, check_depth};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nix::fcntl::OFlag;
use nix::sys::statvfs::fstatvfs;
use std::collections::BTreeSet;
use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tar::{Builder, Header};

/// A file that has not changed for this long is read while the app runs.
const LATELY: Duration = Duration::from_secs(600);
/// The last try reads all files while the app stands still.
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
    freeze: impl Fn() -> io::Result<T>,
) -> io::Result<()> {
    let mut whole = Whole {
        path: to,
        check_size,
        file: None,
    };
    copy(folder, only, &mut whole, freeze)?;
    Builder::new(whole.file.expect("the archive has begun"))
        .into_inner()?
        .finish()?
        .flush()
}

/// Archives a directory, or `only` one entry of it. The app is paused until the result of `freeze` is dropped.
pub fn copy<T>(
    folder: &Path,
    only: Option<&str>,
    sink: &mut dyn Sink,
    freeze: impl Fn() -> io::Result<T>,
) -> io::Result<()> {
    let mut changing = BTreeSet::new();
    let deadline = Instant::now() + TIMEOUT;
    for tries in 1..=TRIES {
        sink.begin()?;
        let mut later = Vec::new();
        let frozen = freeze()?;
        walk(
            &open(folder)?,
            Path::new(""),
            only.map(OsStr::new),
            &mut |path, place, about| {
                if sink.reuse(path, about)? {
                    return Ok(());
                }
                let is_old = about.modified()?.elapsed().is_ok_and(|age| age > LATELY);
                let may_wait = tries < TRIES && later.len() < LATER_MAX;
                match about.is_file() && is_old && may_wait && !changing.contains(path) {
                    true => later.push((path.to_owned(), about.clone())),
                    false if append(sink, path, place, about, deadline)? => {}
                    false => {
                        return Err(io::Error::other(
                            "the file changed during the backup, even though the app was paused",
                        ));
                    }
                }
                Ok(())
            },
        )?;
        drop(frozen);
        let before = changing.len();
        for (path, about) in later {
            let place = folder.join(&path);
            if open(&place).is_err() || !append(sink, &path, &place, &about, deadline)? {
                changing.insert(path);
            }
        }
        if changing.len() == before {
            return Ok(());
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
    Err(io::Error::other(format!("the archive has no {}", name.display())))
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

/// Adds an entry, and returns whether it was as `about` describes it all the while.
fn append(
    sink: &mut dyn Sink,
    path: &Path,
    place: &Path,
    about: &Metadata,
    deadline: Instant,
) -> io::Result<bool> {
    let mut header = Header::new_gnu();
    header.set_metadata(about);
    let mut builder = Builder::new(Vec::new());
    if about.is_symlink() {
        builder.append_link(&mut header, path, fs::read_link(place)?)?;
    } else {
        builder.append_data(&mut header, path, io::empty())?;
    }
    let headers = std::mem::take(builder.get_mut());
    if !about.is_file() {
        return sink.append(path, about, headers, &mut io::empty()).map(|()| true);
    }
    let file = open(place)?;
    let mark = |it: &Metadata| (it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec());
    if mark(&file.metadata()?) != mark(about) {
        return Ok(false);
    }
    let padding = io::repeat(0).take(about.len().next_multiple_of(512) - about.len());
    sink.append(
        path,
        about,
        headers,
        &mut Timed(&file, deadline).take(about.len()).chain(padding),
    )?;
    Ok(mark(&file.metadata()?) == mark(about))
}

/// A file that can be read until a deadline.
struct Timed<'a>(&'a File, Instant);

impl Read for Timed<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if Instant::now() > self.1 {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "creating the archive timed out after 12 hours",
            ));
        }
        self.0.read(to)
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::time::SystemTime;

    /// Runs when the app goes on.
    struct Thaw<F: FnMut()>(F);

    impl<F: FnMut()> Drop for Thaw<F> {
        fn drop(&mut self) {
            self.0();
        }
    }

    #[test]
    fn an_archive_is_of_one_moment_and_follows_no_link() {
        let top = tempfile::tempdir().unwrap();
        let [data, archive, back] = ["data", "archive", "back"].map(|name| top.path().join(name));
        fs::create_dir_all(data.join("empty")).unwrap();
        std::os::unix::fs::symlink("/etc", data.join("link")).unwrap();
        let round = Cell::new(0);
        // The app writes the same number to two files whenever it runs; one of them looks as if it never changed.
        let work = || {
            round.set(round.get() + 1);
            for name in ["index", "old"] {
                fs::write(data.join(name), "x".repeat(round.get())).unwrap();
            }
            File::open(data.join("old"))
                .unwrap()
                .set_modified(SystemTime::now() - 2 * LATELY)
                .unwrap();
        };
        work();
        pack(&data, None, &archive, &|_| Ok(()), || Ok(Thaw(work))).unwrap();
        unpack(|| File::open(&archive), &back, false).unwrap();
        assert_eq!(
            ["index", "old"].map(|name| fs::read(back.join(name)).unwrap()),
            [b"xx"; 2]
        );
        assert!(back.join("empty").is_dir() && back.join("link").is_symlink());

        pack(&data, Some("empty"), &archive, &|_| Ok(()), || Ok(())).unwrap();
        unpack(|| File::open(&archive), &back, false).unwrap();
        assert_eq!(fs::read_dir(&back).unwrap().count(), 1);

        let error = pack(
            &data,
            None,
            &archive,
            &|_| Err("over quota".to_owned()),
            || Ok(()),
        )
        .unwrap_err();
        assert!(error.to_string().contains("over quota"), "{error}");
        fs::create_dir_all(data.join("a/".repeat(crate::limits::DEPTH_MAX + 1))).unwrap();
        let error = pack(&data, None, &archive, &|_| Ok(()), || Ok(())).unwrap_err();
        assert!(error.to_string().contains("nested too deeply"), "{error}");
    }
}

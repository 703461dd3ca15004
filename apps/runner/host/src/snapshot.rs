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

type Archive<'a> = Builder<GzEncoder<BufWriter<Sparing<'a>>>>;
/// Checks the size of a growing archive; the error says which limit it exceeds.
type SizeCheck<'a> = &'a dyn Fn(u64) -> Result<(), String>;

/// Packs a folder, or `only` one entry of it. The app stands still until what `freeze` returns is dropped.
pub fn pack<T>(
    folder: &Path,
    only: Option<&str>,
    to: &Path,
    check_size: SizeCheck<'_>,
    freeze: impl Fn() -> io::Result<T>,
) -> io::Result<()> {
    let mut changing = BTreeSet::new();
    let deadline = Instant::now() + TIMEOUT;
    for tries in 1..=TRIES {
        let file = Sparing {
            file: File::create(to)?,
            check_size,
            deadline,
        };
        let file = BufWriter::with_capacity(1 << 20, file);
        let mut archive = Builder::new(GzEncoder::new(file, Compression::fast()));
        let mut later = Vec::new();
        let frozen = freeze()?;
        walk(
            &open(folder)?,
            Path::new(""),
            only.map(OsStr::new),
            &mut |path, place, about| {
                let is_old = about.modified()?.elapsed().is_ok_and(|age| age > LATELY);
                let may_wait = tries < TRIES && later.len() < LATER_MAX;
                match about.is_file() && is_old && may_wait && !changing.contains(path) {
                    true => later.push((path.to_owned(), about.clone())),
                    false if append(&mut archive, path, place, about)? => {}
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
            match append(&mut archive, &path, &folder.join(&path), &about) {
                Ok(true) => {}
                // Another try would hit the same limit, with the app stopped.
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::TimedOut) =>
                {
                    return Err(error);
                }
                Ok(false) | Err(_) => {
                    changing.insert(path);
                }
            }
        }
        if changing.len() == before {
            return archive.into_inner()?.finish()?.flush();
        }
    }
    unreachable!("the last attempt never defers files")
}

/// Unpacks an archive into a new folder, with the owners of its files where this process may give them away.
///
/// An archive that a user uploaded can specify any owner, so it loses its set-user-ID and set-group-ID bits.
pub fn unpack(archive: &Path, folder: &Path, is_uploaded: bool) -> io::Result<()> {
    let unpack = |with_owners: bool| {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;
        let reader = DiskGuard::new(GzDecoder::new(File::open(archive)?), folder, TIMEOUT);
        let mut archive = tar::Archive::new(reader);
        archive.set_preserve_permissions(true);
        if is_uploaded {
            archive.set_mask(0o6000);
        }
        archive.set_preserve_ownerships(with_owners);
        archive.unpack(folder)?;
        // The checksum is at the very end, after the padding of the tar format.
        io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
    };
    match unpack(true) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => unpack(false)?,
        unpacked => unpacked?,
    }
    Ok(nix::unistd::syncfs(File::open(folder)?)?)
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

fn open(path: &Path) -> io::Result<File> {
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
fn append(archive: &mut Archive<'_>, path: &Path, place: &Path, about: &Metadata) -> io::Result<bool> {
    let mut header = Header::new_gnu();
    header.set_metadata(about);
    if about.is_symlink() {
        return archive
            .append_link(&mut header, path, fs::read_link(place)?)
            .map(|()| true);
    }
    if about.is_dir() {
        return archive.append_data(&mut header, path, io::empty()).map(|()| true);
    }
    let file = open(place)?;
    let mark = |it: &Metadata| (it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec());
    if mark(&file.metadata()?) != mark(about) {
        return Ok(false);
    }
    archive.append_data(&mut header, path, (&file).take(about.len()))?;
    Ok(mark(&file.metadata()?) == mark(about))
}

/// A file that stops growing at a quota, at a deadline, and before the disk of the node is too full for a copy of it.
struct Sparing<'a> {
    file: File,
    check_size: SizeCheck<'a>,
    deadline: Instant,
}

impl Write for Sparing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (disk, size) = (fstatvfs(&self.file)?, self.file.metadata()?.len());
        (self.check_size)(size + bytes.len() as u64)
            .map_err(|why| io::Error::new(io::ErrorKind::StorageFull, why))?;
        if Instant::now() > self.deadline {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "creating the archive timed out after 12 hours",
            ));
        }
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
        unpack(&archive, &back, false).unwrap();
        assert_eq!(
            ["index", "old"].map(|name| fs::read(back.join(name)).unwrap()),
            [b"xx"; 2]
        );
        assert!(back.join("empty").is_dir() && back.join("link").is_symlink());

        pack(&data, Some("empty"), &archive, &|_| Ok(()), || Ok(())).unwrap();
        unpack(&archive, &back, false).unwrap();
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

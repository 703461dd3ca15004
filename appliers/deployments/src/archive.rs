//! Source from an archive among the files of the cluster: tar, plain or compressed by gzip.

use crate::build::BuildError;
use crate::environment;
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::path::{Component, Path};

/// The magic bytes of gzip (RFC 1952, section 2.3.1).
pub(crate) const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Writes out an archive into an empty folder. Nothing is written outside of it.
pub(crate) async fn unpack(archive: &Path, folder: &Path) -> Result<(), BuildError> {
    let (from, to) = (archive.to_owned(), folder.to_owned());
    let unpacked = tokio::task::spawn_blocking(move || unpack_now(&from, &to)).await;
    unpacked.expect("unpacking does not panic")
}

fn unpack_now(archive: &Path, folder: &Path) -> Result<(), BuildError> {
    let reading = || BuildError::io("reading the archive");
    let mut file = File::open(archive).map_err(reading())?;
    let mut start = Vec::new();
    (&mut file).take(2).read_to_end(&mut start).map_err(reading())?;
    file.rewind().map_err(reading())?;
    let file = BufReader::with_capacity(256 << 10, file);
    let reader: Box<dyn Read> = match start == GZIP {
        true => Box::new(MultiGzDecoder::new(file)),
        false => Box::new(file),
    };
    let mut archive = tar::Archive::new(reader);
    // As with git: files get the current time.
    archive.set_preserve_mtime(false);
    write_out(&mut archive, folder).map_err(|error| match cause(&error) {
        Some(system) => BuildError::io("writing out the archive")(system),
        None => BuildError::Archive(error.to_string()),
    })?;
    let is_empty = folder.read_dir().map_err(reading())?.next().is_none();
    match is_empty {
        true => Err(BuildError::Archive("nothing is in it".to_owned())),
        false => Ok(()),
    }
}

/// As [`tar::Archive::unpack`], and folders that the archive has no entry for get the usual mode.
fn write_out(archive: &mut tar::Archive<impl Read>, folder: &Path) -> io::Result<()> {
    // A folder's mode may forbid writing its content: so folders come last, inner ones first.
    let mut folders = Vec::new();
    for entry in archive.entries()? {
        let mut entry = entry?;
        make_parents(folder, &entry.path()?)?;
        if entry.header().entry_type().is_dir() {
            folders.push(entry);
        } else {
            entry.unpack_in(folder)?;
        }
    }
    folders.sort_by(|a, b| b.path_bytes().cmp(&a.path_bytes()));
    folders
        .iter_mut()
        .try_for_each(|entry| entry.unpack_in(folder).map(|_| ()))
}

/// Creates the missing folders above `path`. Non-folders, including links, are left to the archive's own rules.
fn make_parents(folder: &Path, path: &Path) -> io::Result<()> {
    let mut parent = folder.to_owned();
    for part in path.parent().into_iter().flat_map(Path::components) {
        match part {
            Component::Normal(part) => parent.push(part),
            Component::ParentDir => return Ok(()),
            _ => continue,
        }
        match std::fs::symlink_metadata(&parent) {
            Ok(found) if found.is_dir() => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => environment::make_folder(&parent)?,
            _ => return Ok(()),
        }
    }
    Ok(())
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
        let scratch = tempfile::tempdir().unwrap();
        let (archive, folder) = (scratch.path().join("archive"), scratch.path().join("tree"));
        std::fs::write(&archive, bytes).unwrap();
        std::fs::create_dir(&folder).unwrap();
        unpack_now(&archive, &folder).map_err(|error| error.to_string())?;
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
        let unpacked = unpack_now(&archive, &tree);
        nix::sys::stat::umask(own);
        unpacked.unwrap();
        for folder in ["static", "static/css"] {
            let mode = std::fs::metadata(tree.join(folder)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o755, "{folder}");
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
            assert!(error.contains("the source is no whole tar archive"), "{error}");
        }
    }
}

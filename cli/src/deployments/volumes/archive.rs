//! Rewrites a backup of an app's data, in which each volume is a top-level directory.

use crate::deployments::source_manifest::decompressed;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, Write};
use std::path::{Component, Path, PathBuf};
use tar::{Archive, Builder, Entry, EntryType, Header};

/// Nodes record in these files, followed by a volume's name, what they have copied into it.
const RECORDS: [&str; 2] = [".onward-initial-", ".onward-seed-"];
/// The file that each group's data has.
const SERVICES: &str = ".onward-services";

type Output<'a> = Builder<GzEncoder<BufWriter<&'a File>>>;

/// The new files of a volume.
pub(super) struct Content {
    archive: File,
    keeps_owners: bool,
}

impl Content {
    /// Reads a directory or a tar archive.
    pub(super) fn read(path: &Path) -> io::Result<Content> {
        if !path.metadata()?.is_dir() {
            return Content::of_archive(File::open(path)?);
        }
        let mut builder = Builder::new(BufWriter::new(tempfile::tempfile()?));
        builder.follow_symlinks(false);
        builder.append_dir_all(".", path)?;
        let archive = builder.into_inner()?.into_inner()?;
        Ok(Content {
            keeps_owners: false,
            ..Content::of_archive(archive)?
        })
    }

    /// Checks an archive, so that the app is not stopped for an unusable one.
    pub(super) fn of_archive(archive: File) -> io::Result<Content> {
        let mut count = 0;
        each_entry(archive.try_clone()?, |path, _| {
            count += usize::from(path != Path::new(""));
            Ok(())
        })
        .map_err(|error| io::Error::other(format!("not a complete tar archive ({error})")))?;
        if count == 0 {
            return Err(io::Error::other(
                "it has no files; to empty a volume, use `onward app volume empty`",
            ));
        }
        Ok(Content {
            archive,
            keeps_owners: true,
        })
    }
}

/// A path of an archive without `./`.
fn normalized(path: &Path) -> io::Result<PathBuf> {
    let parts = path
        .components()
        .filter(|it| !matches!(it, Component::CurDir | Component::RootDir));
    let path = PathBuf::from_iter(parts);
    if path.components().any(|it| it == Component::ParentDir) {
        return Err(io::Error::other(format!("{} leaves the archive", path.display())));
    }
    Ok(path)
}

fn each_entry(
    mut file: File,
    mut visit: impl FnMut(PathBuf, &mut Entry<'_, Box<dyn Read>>) -> io::Result<()>,
) -> io::Result<()> {
    file.rewind()?;
    let mut archive = Archive::new(decompressed(file)?);
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.header().entry_type() != EntryType::XGlobalHeader {
            visit(normalized(&entry.path()?)?, &mut entry)?;
        }
        io::copy(&mut entry, &mut io::sink())?;
    }
    // The gzip checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
}

/// Copies an entry below `root`. Sparse files become regular ones, and special files are skipped.
fn copy(
    entry: &mut Entry<'_, impl Read>,
    (root, path): (&Path, &Path),
    owner: Option<(u64, u64)>,
    output: &mut Output<'_>,
) -> io::Result<()> {
    let (from, mut header) = (entry.header(), Header::new_gnu());
    let (uid, gid) = owner.unwrap_or((from.uid().unwrap_or(0), from.gid().unwrap_or(0)));
    header.set_uid(uid);
    header.set_gid(gid);
    header.set_mode(from.mode()?);
    header.set_mtime(from.mtime()?);
    header.set_size(0);
    header.set_entry_type(from.entry_type());
    let path = root.join(path);
    let target = entry.link_name()?.unwrap_or_default().into_owned();
    match header.entry_type() {
        EntryType::Directory => output.append_data(&mut header, path, io::empty()),
        EntryType::Symlink => output.append_link(&mut header, path, target),
        EntryType::Link => output.append_link(&mut header, path, root.join(normalized(&target)?)),
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            header.set_entry_type(EntryType::Regular);
            header.set_size(entry.size());
            output.append_data(&mut header, path, entry)
        }
        _ => Ok(()),
    }
}

fn append_empty(
    output: &mut Output<'_>,
    path: &str,
    kind: EntryType,
    (uid, gid): (u64, u64),
) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(if kind.is_dir() { 0o755 } else { 0o600 });
    header.set_uid(uid);
    header.set_gid(gid);
    header.set_size(0);
    output.append_data(&mut header, path, io::empty())
}

fn write(to: &File, entries: impl FnOnce(&mut Output<'_>) -> io::Result<()>) -> io::Result<()> {
    let mut output = Builder::new(GzEncoder::new(BufWriter::new(to), Compression::fast()));
    entries(&mut output)?;
    output.into_inner()?.finish()?.flush()
}

/// Writes `backup` with other content in a volume. Without any, the volume is left out, so that the next start creates it again.
pub(super) fn replace_volume(
    backup: File,
    volume: &str,
    content: Option<Content>,
    to: &File,
) -> io::Result<()> {
    let records = RECORDS.map(|prefix| format!("{prefix}{volume}"));
    write(to, |output| {
        let mut owner = (0, 0);
        each_entry(backup, |path, entry| {
            if path == Path::new(volume) {
                if content.is_some() && !entry.header().entry_type().is_dir() {
                    return Err(io::Error::other(format!("volume `{volume}` is a single file")));
                }
                owner = (entry.header().uid()?, entry.header().gid()?);
            }
            if path.starts_with(volume) || records.iter().any(|it| path == Path::new(it)) {
                return Ok(());
            }
            copy(entry, (Path::new("."), &path), None, output)
        })?;
        // Without a record, all files count as the app's. The entry also keeps the archive from being empty.
        append_empty(output, &records[0], EntryType::Regular, (0, 0))?;
        let Some(Content {
            archive,
            keeps_owners,
        }) = content
        else {
            return Ok(());
        };
        let mut has_root = false;
        each_entry(archive, |path, entry| {
            has_root |= path == Path::new("");
            copy(
                entry,
                (Path::new(volume), &path),
                (!keeps_owners).then_some(owner),
                output,
            )
        })?;
        if has_root {
            return Ok(());
        }
        append_empty(output, volume, EntryType::Directory, owner)
    })
}

/// Writes the data of a group without any volumes.
pub(super) fn of_empty_group(to: &File) -> io::Result<()> {
    write(to, |output| {
        append_empty(output, SERVICES, EntryType::Regular, (0, 0))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Each path with its owner. A path that ends with `/` is a directory.
    fn archive(entries: &[(&str, u64)]) -> File {
        let file = tempfile::tempfile().unwrap();
        write(&file, |output| {
            entries.iter().try_for_each(|&(path, uid)| {
                let kind = if path.ends_with('/') {
                    EntryType::Directory
                } else {
                    EntryType::Regular
                };
                append_empty(output, path, kind, (uid, uid))
            })
        })
        .unwrap();
        file
    }

    fn replaced(content: Option<Content>) -> BTreeMap<String, u64> {
        let backup = archive(&[
            ("db/", 70),
            ("db/old", 70),
            (".onward-seed-db", 0),
            ("db2/", 5),
            ("db2/kept", 5),
        ]);
        let result = tempfile::tempfile().unwrap();
        replace_volume(backup, "db", content, &result).unwrap();
        let mut found = BTreeMap::new();
        each_entry(result, |path, entry| {
            found.insert(path.display().to_string(), entry.header().uid()?);
            Ok(())
        })
        .unwrap();
        assert_eq!(
            (found.remove("db2"), found.remove("db2/kept")),
            (Some(5), Some(5))
        );
        assert_eq!(found.remove(".onward-initial-db"), Some(0));
        found
    }

    #[test]
    fn only_the_named_volume_changes() {
        assert_eq!(replaced(None), BTreeMap::new());

        let content = Content::of_archive(archive(&[("./", 999), ("./new", 999)])).unwrap();
        assert_eq!(
            replaced(Some(content)),
            [("db".into(), 999), ("db/new".into(), 999)].into()
        );

        let directory = tempfile::tempdir().unwrap();
        let long = "ü".repeat(80);
        std::fs::write(directory.path().join(&long), "x").unwrap();
        let content = Content::read(directory.path()).unwrap();
        assert_eq!(
            replaced(Some(content)),
            [("db".into(), 70), (format!("db/{long}"), 70)].into()
        );
    }

    #[test]
    fn empty_truncated_and_other_content_is_refused() {
        assert!(Content::read(tempfile::tempdir().unwrap().path()).is_err());
        let truncated = archive(&[("a", 0)]);
        truncated
            .set_len(truncated.metadata().unwrap().len() - 4)
            .unwrap();
        assert!(Content::of_archive(truncated).is_err());
        let mut text = tempfile::tempfile().unwrap();
        text.write_all(b"SELECT 1;").unwrap();
        assert!(Content::of_archive(text).is_err());
    }
}

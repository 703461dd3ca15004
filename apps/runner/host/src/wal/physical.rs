//! Saves the directory of a PostgreSQL server that does not run, in the format of the hook's physical backups.

use super::Directory;
use crate::snapshot::{self, Pause};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs::{File, Metadata};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tar::{EntryType, Header};

const BLOCK_BYTES: u64 = 512;

/// Archives the server's files as `pg_basebackup` would. A restore recovers them as after a crash.
pub fn pack_server<T>(
    data: &Path,
    to: &Path,
    check_size: &dyn Fn(u64) -> Result<(), String>,
    freeze: impl Fn() -> io::Result<T>,
) -> io::Result<()> {
    let state = Directory::find(data, "postgres")?;
    let (Some(state), Some(_)) = (state, Directory::find(data, super::WAL_DIRECTORY)?) else {
        return Err(io::Error::other("the copy has no database"));
    };
    let pause = Pause {
        freeze,
        scratch: None,
    };
    snapshot::pack(&state.path().join("data"), None, to, check_size, &pause)
}

fn header(path: &str, kind: EntryType, size: u64, owner: &Metadata) -> io::Result<Header> {
    let mut header = Header::new_gnu();
    header.set_path(path)?;
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(if kind.is_dir() { 0o700 } else { 0o600 });
    header.set_uid(owner.uid().into());
    header.set_gid(owner.gid().into());
    header.set_mtime(owner.mtime().try_into().unwrap_or(0));
    header.set_cksum();
    Ok(header)
}

/// Writes a backup of the directory `data`, whose dump has the result of [`pack_server`].
pub fn wrap_server(data: &Path, database: &str, server: &Path, to: &Path) -> io::Result<()> {
    let owner = std::fs::symlink_metadata(data)?;
    let server = File::open(server)?;
    let size = server.metadata()?.len();
    let name = format!("{database}\n");
    // The dump is a tar archive too. It is streamed, so that the disk need not hold a third copy.
    let marker = header(
        "onward-physical-postgres",
        EntryType::Regular,
        name.len() as u64,
        &owner,
    )?;
    let mut start = [marker.as_bytes(), name.as_bytes()].concat();
    start.resize(start.len().next_multiple_of(BLOCK_BYTES as usize), 0);
    start.extend(header("files/base.tar.gz", EntryType::Regular, size, &owner)?.as_bytes());
    let dump_bytes = start.len() as u64 + size.next_multiple_of(BLOCK_BYTES) + 2 * BLOCK_BYTES;
    let dump = start
        .as_slice()
        .chain(server)
        .chain(io::repeat(0))
        .take(dump_bytes);

    let file = BufWriter::new(File::create(to)?);
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::none()));
    archive.append(&header("backup", EntryType::Directory, 0, &owner)?, io::empty())?;
    archive.append(
        &header("backup/dump", EntryType::Regular, dump_bytes, &owner)?,
        dump,
    )?;
    archive.into_inner()?.finish()?.flush()
}

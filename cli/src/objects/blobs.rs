//! Blobs beside a `Data.fs`, in the directory where ZODB keeps them.
//!
//! A blob file is named after its tid, in a directory for its oid: one level for each byte of the oid (`bushy`), or a
//! single level (`lawn`).

use crate::shell::{Failure, Result, Session, count};
use futures::stream::{self, StreamExt, TryStreamExt};
use onward_api_client::client::{Client, Error, Progress};
use onward_api_client::wire::storages::Blob;
use std::collections::HashMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The number of concurrent blob transfers.
const AT_ONCE: usize = 8;
const SUFFIX: &str = ".blob";

fn failed(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("{}: {error}", path.display()))
}

/// Parses a number in ZODB's file names: two hexadecimal digits per byte, without leading zero bytes.
fn digits(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

fn named(number: u64) -> String {
    let bytes = number.to_be_bytes();
    let first = bytes.iter().position(|byte| *byte > 0).unwrap_or(7);
    let digits: String = bytes[first..].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("0x{digits}")
}

/// The object and the transaction of a file, by its path below the directory.
fn revision(path: &Path) -> Option<(u64, u64)> {
    let parts: Option<Vec<&str>> = path.iter().map(|part| part.to_str()).collect();
    let parts = parts?;
    let (file, directories) = parts.split_last()?;
    let tid = digits(file.strip_suffix(SUFFIX)?)?;
    let oid = match directories {
        [oid] => digits(oid)?,
        bytes if bytes.len() == 8 => {
            let mut oid = 0;
            for byte in bytes {
                oid = oid << 8 | digits(byte).filter(|byte| *byte < 256)?;
            }
            oid
        }
        _ => return None,
    };
    Some((oid, tid))
}

fn bushy_path(directory: &Path, (oid, tid): (u64, u64)) -> PathBuf {
    let parts = oid.to_be_bytes().map(|byte| format!("0x{byte:02x}"));
    directory
        .join(PathBuf::from_iter(parts))
        .join(format!("{}{SUFFIX}", named(tid)))
}

/// The file of a revision, in either layout.
pub(super) fn find(directory: &Path, (oid, tid): (u64, u64)) -> Option<PathBuf> {
    let lawn = directory.join(named(oid)).join(format!("{}{SUFFIX}", named(tid)));
    [bushy_path(directory, (oid, tid)), lawn]
        .into_iter()
        .find(|path| path.is_file())
}

fn files(directory: &Path) -> std::io::Result<Vec<BlobFile>> {
    let mut found = Vec::new();
    let mut left = vec![directory.to_owned()];
    while let Some(next) = left.pop() {
        for entry in std::fs::read_dir(&next)? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                left.push(path);
            } else if let Some(revision) = path.strip_prefix(directory).ok().and_then(revision) {
                found.push((path, revision));
            }
        }
    }
    Ok(found)
}

/// The blobs that the cluster has, by object and transaction.
async fn known(session: &mut Session<'_>, storage: &str) -> Result<HashMap<(u64, u64), Blob>> {
    let blobs = session
        .list(None, async |client, page| {
            client.storage_blobs(storage, page).await
        })
        .await?;
    let number = |text: &str| u64::from_str_radix(text, 16).unwrap_or_default();
    let by_revision = |blob: Blob| ((number(&blob.oid), number(&blob.tid)), blob);
    Ok(blobs.items.into_iter().map(by_revision).collect())
}

/// How many of these revisions have no blob in the cluster.
pub(super) async fn missing(
    session: &mut Session<'_>,
    storage: &str,
    revisions: &[(u64, u64)],
) -> Result<u64> {
    let known = known(session, storage).await?;
    Ok(revisions
        .iter()
        .filter(|revision| !known.contains_key(revision))
        .count() as u64)
}

/// Sends the blobs that a storage lacks; says how many were sent, and how many belong to no revision of it.
pub(super) async fn import(session: &mut Session<'_>, storage: &str, directory: &Path) -> Result<(u64, u64)> {
    let files = files(directory).map_err(|error| failed(directory, error))?;
    let known = known(session, storage).await?;
    let missing = files.into_iter().filter(|(path, revision)| {
        let size = std::fs::metadata(path).map(|about| about.len()).ok();
        known.get(revision).map(|blob| blob.size) != size
    });
    upload(session, storage, missing.collect()).await
}

/// A blob's file, with its object and transaction.
pub(super) type BlobFile = (PathBuf, (u64, u64));

/// Returns how many blobs were sent, and how many belong to no revision of the storage.
pub(super) async fn upload(
    session: &mut Session<'_>,
    storage: &str,
    missing: Vec<BlobFile>,
) -> Result<(u64, u64)> {
    let (client, all) = (session.client.clone(), missing.len());
    let send = |(path, (oid, tid)): (PathBuf, (u64, u64))| {
        send(client.clone(), storage.to_owned(), path, (oid, tid))
    };
    let mut sending = stream::iter(missing).map(send).buffer_unordered(AT_ONCE);
    let (mut sent, mut foreign) = (0, 0);
    while let Some(is_ours) = sending.try_next().await? {
        sent += u64::from(is_ours);
        foreign += u64::from(!is_ours);
        if session.output.animated() {
            session
                .output
                .redraw(&format!("  {} of {}", sent + foreign, count(all as u64, "blob")));
        }
    }
    if session.output.animated() {
        session.output.redraw("");
    }
    Ok((sent, foreign))
}

async fn send(client: Client, storage: String, path: PathBuf, (oid, tid): (u64, u64)) -> Result<bool> {
    let progress = Arc::new(Progress::default());
    let sent = client
        .storage_blob_put(&storage, (oid, tid), &path, &progress)
        .await;
    match sent {
        Ok(_) => Ok(true),
        // The blob belongs to an object removed by a pack, or to an unfinished transaction.
        Err(Error::Refused(problem)) if problem.code == "objects_failed" => Ok(false),
        // A pack of the original has removed it since it was found.
        Err(_) if !path.exists() => Ok(false),
        Err(error) => Err(failed(&path, error)),
    }
}

/// Writes the blobs of the transactions up to `last` into a directory, in ZODB's default layout, and returns their number.
pub(super) async fn export(
    session: &mut Session<'_>,
    storage: &str,
    last: u64,
    directory: &Path,
) -> Result<u64> {
    let mut known = known(session, storage).await?;
    known.retain(|(_, tid), _| *tid <= last);
    std::fs::create_dir_all(directory).map_err(|error| failed(directory, error))?;
    std::fs::write(directory.join(".layout"), "bushy").map_err(|error| failed(directory, error))?;
    let (client, count) = (session.client.clone(), known.len() as u64);
    let take = |(revision, _)| take(client.clone(), storage.to_owned(), directory.to_owned(), revision);
    let mut taking = stream::iter(known).map(take).buffer_unordered(AT_ONCE);
    while taking.try_next().await?.is_some() {}
    Ok(count)
}

async fn take(client: Client, storage: String, directory: PathBuf, (oid, tid): (u64, u64)) -> Result {
    let path = bushy_path(&directory, (oid, tid));
    let directory = path.parent().unwrap_or(&directory);
    let wrong = |error: std::io::Error| failed(&path, error);
    std::fs::create_dir_all(directory).map_err(wrong)?;
    let mut part = tempfile::NamedTempFile::new_in(directory).map_err(wrong)?;
    let mut download = client.storage_blob_get(&storage, (oid, tid)).await?;
    while let Some(piece) = download.next().await? {
        part.write_all(&piece).map_err(wrong)?;
    }
    part.persist(&path).map_err(|error| wrong(error.error))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_named_as_zodb_names_them() {
        let bushy = Path::new("0x00/0x00/0x00/0x00/0x00/0x00/0x00/0x2a/0x03da956c.blob");
        assert_eq!(revision(bushy), Some((42, 0x03da_956c)));
        assert_eq!(revision(Path::new("0x2a/0x0100.blob")), Some((42, 0x100)));
        for other in [".layout", "tmp/x.blob", "0x2a/0x01.lock", "0x01/0x02/0x03.blob"] {
            assert_eq!(revision(Path::new(other)), None, "{other}");
        }
        assert_eq!([named(0), named(0x3da), named(0x2a)], ["0x00", "0x03da", "0x2a"]);
    }
}

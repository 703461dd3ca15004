//! Uploads the files of a directory or of a tar archive to a bucket. A second run uploads only what is missing.

use crate::deployments::addons::Target;
use crate::shell::{Failure, Result, Session, printable};
use futures::{StreamExt, stream};
use onward_api_client::wire::buckets::ExportedObject;
use serde::Serialize;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

const CONCURRENCY: usize = 8;
/// A tar archive ends with two empty blocks.
const END_BYTES: usize = 1024;

#[derive(Default, Serialize)]
pub(in crate::deployments::addons) struct Imported {
    pub(in crate::deployments::addons) uploaded: u64,
    pub(in crate::deployments::addons) unchanged: u64,
    /// Links, and what is not a file.
    skipped: Vec<String>,
}

struct Item {
    object: ExportedObject,
    path: PathBuf,
    /// The copy of an archive's entry.
    _spool: Option<tempfile::TempPath>,
}

fn plain(prefix: &str, name: &Path) -> io::Result<ExportedObject> {
    let not_text = || io::Error::other(format!("the name of {} is not valid UTF-8", name.display()));
    let parts = name
        .iter()
        .filter(|it| *it != "." && *it != "/")
        .map(|it| it.to_str().ok_or_else(not_text));
    Ok(ExportedObject {
        key: format!("{prefix}{}", parts.collect::<io::Result<Vec<_>>>()?.join("/")),
        headers: Default::default(),
    })
}

/// Links are skipped, because they may point out of the directory.
fn walk(
    root: &Path,
    name: &Path,
    prefix: &str,
    items: &mut Vec<Item>,
    skipped: &mut Vec<String>,
) -> io::Result<()> {
    let directory = root.join(name);
    let located = |error: io::Error| io::Error::other(format!("{}: {error}", directory.display()));
    for entry in fs::read_dir(&directory).map_err(located)? {
        let entry = entry.map_err(located)?;
        let (kind, name) = (entry.file_type()?, name.join(entry.file_name()));
        if kind.is_dir() {
            walk(root, &name, prefix, items, skipped)?;
        } else if kind.is_file() {
            items.push(Item {
                object: plain(prefix, &name)?,
                path: entry.path(),
                _spool: None,
            });
        } else {
            skipped.push(name.display().to_string());
        }
    }
    Ok(())
}

/// An archive that was cut off between two entries would otherwise pass for a complete one.
fn open_archive(path: &Path) -> io::Result<tar::Archive<File>> {
    let mut file = File::open(path)?;
    let mut end = [1; END_BYTES];
    let read = file
        .seek(SeekFrom::End(-(END_BYTES as i64)))
        .and_then(|_| file.read_exact(&mut end));
    if read.is_err() || end != [0; END_BYTES] {
        return Err(io::Error::other(
            "it is neither a directory nor a complete, uncompressed tar archive",
        ));
    }
    file.rewind()?;
    Ok(tar::Archive::new(file))
}

fn unpack(
    mut entry: tar::Entry<'_, File>,
    prefix: &str,
    skipped: &mut Vec<String>,
) -> io::Result<Option<Item>> {
    let kind = entry.header().entry_type();
    if !kind.is_file() {
        if !kind.is_dir() && !kind.is_pax_global_extensions() {
            skipped.push(entry.path()?.display().to_string());
        }
        return Ok(None);
    }
    let records = entry.pax_extensions()?.into_iter().flatten().flatten();
    let mut comments = records.filter(|it| it.key_bytes() == b"comment");
    let object = match comments.find_map(|it| serde_json::from_slice(it.value_bytes()).ok()) {
        Some(ExportedObject { key, headers }) => ExportedObject {
            key: format!("{prefix}{key}"),
            headers,
        },
        None => plain(prefix, &entry.path()?)?,
    };
    let mut spool = tempfile::NamedTempFile::new()?;
    if io::copy(&mut entry, &mut spool)? != entry.size() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(Some(Item {
        object,
        path: spool.path().to_owned(),
        _spool: Some(spool.into_temp_path()),
    }))
}

/// Deletes nothing. Without `replaces`, the objects that the bucket already has stay as they are.
pub(in crate::deployments::addons) async fn import(
    session: &mut Session<'_>,
    target: &Target,
    source: &Path,
    prefix: &str,
    replaces: bool,
) -> Result<Imported> {
    let unreadable =
        |error: io::Error| Failure::Refused(format!("cannot import {}: {error}", source.display()));
    let (mut imported, mut skipped) = (Imported::default(), Vec::new());
    if source.is_dir() {
        let mut items = Vec::new();
        walk(source, Path::new(""), prefix, &mut items, &mut skipped).map_err(unreadable)?;
        upload(
            session,
            target,
            items.into_iter().map(Ok),
            replaces,
            &mut imported,
        )
        .await?;
    } else {
        let mut archive = open_archive(source).map_err(unreadable)?;
        let entries = archive.entries().map_err(unreadable)?;
        let items =
            entries.filter_map(|entry| entry.and_then(|it| unpack(it, prefix, &mut skipped)).transpose());
        upload(
            session,
            target,
            items.map(|it| it.map_err(unreadable)),
            replaces,
            &mut imported,
        )
        .await?;
    }
    for name in &skipped {
        session.output.message(&format!(
            "warning: skipped {}, which is not a regular file",
            printable(name)
        ));
    }
    Ok(Imported { skipped, ..imported })
}

async fn upload(
    session: &mut Session<'_>,
    target: &Target,
    items: impl Iterator<Item = Result<Item>>,
    replaces: bool,
    imported: &mut Imported,
) -> Result {
    let client = &session.client.clone();
    let uploads = stream::iter(items).map(|item| async move {
        let item = item?;
        let ExportedObject { key, headers } = &item.object;
        let uploaded = client
            .bucket_put(&target.app, (key, headers), &item.path, replaces)
            .await;
        uploaded.map_err(|error| {
            Failure::Refused(format!(
                "cannot upload {}: {error}\nthe import is incomplete; run it again to upload the rest",
                printable(key)
            ))
        })
    });
    let mut uploads = uploads.buffer_unordered(CONCURRENCY);
    while let Some(uploaded) = uploads.next().await {
        if uploaded? {
            imported.uploaded += 1;
        } else {
            imported.unchanged += 1;
        }
        if session.output.animated() {
            session.output.step(&format!(
                "{} files imported",
                imported.uploaded + imported.unchanged
            ));
        }
    }
    session.output.clear_step();
    Ok(())
}

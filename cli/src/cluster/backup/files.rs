//! File contents beside a backup, named by digest: unchanged content is stored once for all backups of a cluster.

use super::{Backup, unwritable};
use crate::shell::platform;
use crate::shell::{Failure, Result, Session, size};
use onward_api_client::backup::{Header, files_folder};
use onward_api_client::client::Error;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Stores the content that is not there yet. Returns the digests that `--allow-missing-files` skipped.
pub(super) async fn store(
    session: &mut Session<'_>,
    arguments: &Backup,
    header: &Header,
    files: &[(String, u64)],
) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    if files.is_empty() {
        return Ok(missing);
    }
    let directory = arguments.file.with_file_name(files_folder(header.cluster_id));
    let made = platform::create_private_directory(&directory);
    // Earlier releases let others read it.
    made.and_then(|()| platform::set_mode(&directory, 0o700))
        .map_err(|error| unwritable(&directory, &error))?;
    let list = list_path(arguments, header, "part.list");
    write_list(&list, &directory, files).map_err(|error| unwritable(&list, &error))?;
    for (place, (digest, bytes)) in files.iter().enumerate() {
        let path = directory.join(digest);
        if std::fs::metadata(&path).is_ok_and(|found| found.len() == *bytes) {
            continue;
        }
        if session.output.animated() {
            let line = format!("  file {} of {}, {}", place + 1, files.len(), size(*bytes));
            session.output.redraw(&line);
        }
        let mut download = match session.client.backup_file(digest, header.revision).await {
            Ok(download) => download,
            Err(error) if is_unavailable(&error) && arguments.allow_missing_files => {
                session.output.message(&format!(
                    "warning: skipped the file with digest {digest}: {error}"
                ));
                missing.push(digest.clone());
                continue;
            }
            Err(error) if is_unavailable(&error) => {
                let advice = "; no backup was written. If the file is permanently lost, add `--allow-missing-files` \
                     to skip it";
                return Err(Failure::from(error).and(advice));
            }
            Err(error) => return Err(error.into()),
        };
        let part = path.with_added_extension("part");
        let mut file = create(&part, &directory).map_err(|error| unwritable(&part, &error))?;
        while let Some(piece) = download.next().await? {
            file.write_all(&piece)
                .map_err(|error| unwritable(&part, &error))?;
        }
        let named = file.sync_all().and_then(|()| std::fs::rename(&part, &path));
        named.map_err(|error| unwritable(&path, &error))?;
    }
    if session.output.animated() {
        session.output.redraw("");
    }
    let synced = platform::sync_directory(&directory);
    synced.map_err(|error| unwritable(&directory, &error))?;
    Ok(missing)
}

/// Scheduled backups share the directory, so the servers must be able to read what root writes to it.
fn create(path: &Path, directory: &Path) -> io::Result<File> {
    let file = platform::private_options()
        .create(true)
        .truncate(true)
        .write(true)
        .open(path)?;
    platform::give_to_owner_of(&file, directory);
    Ok(file)
}

fn list_path(arguments: &Backup, header: &Header, extension: &str) -> PathBuf {
    let directory = arguments.file.with_file_name(files_folder(header.cluster_id));
    let name = arguments.file.file_name().unwrap_or_default();
    directory.join(name).with_added_extension(extension)
}

/// Replaces the list of the backup that had this name before.
pub(super) fn finish(arguments: &Backup, header: &Header) -> Result {
    let [part, list] = ["part.list", "list"].map(|extension| list_path(arguments, header, extension));
    match std::fs::rename(part, &list) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unwritable(&list, &error)),
        _ => Ok(()),
    }
}

/// The retention of scheduled backups in the same directory deletes all content that no list names.
fn write_list(path: &Path, directory: &Path, files: &[(String, u64)]) -> io::Result<()> {
    let lines = String::from_iter(files.iter().map(|(digest, size)| format!("{digest} {size}\n")));
    let mut file = create(path, directory)?;
    file.write_all(lines.as_bytes())?;
    file.sync_all()
}

fn is_unavailable(error: &Error) -> bool {
    match error {
        Error::Refused(problem) => problem.code == "bucket_unavailable",
        error => matches!(error, Error::Unreachable(_)),
    }
}

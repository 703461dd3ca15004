//! Backups of app data as local files: `onward app download`, and the upload for `onward app restore --file`.

use super::single_file;
use crate::files::{get, put};
use crate::shell::{Failure, Result, Session, may_write, printable, private_temporary_for};
use clap::Args;
use flate2::read::GzDecoder;
use onward_api_client::client::DataRequest;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::app_data::{Backup, Import};
use onward_api_client::wire::operations::Receipt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

/// Arguments of `app download`.
#[derive(Debug, Args)]
pub struct Download {
    /// The name of the app
    app: String,
    /// The backup number [default: the one that `app restore` would choose]
    backup: Option<u64>,
    /// The local file to write [default: APP-backup-NUMBER.tar.gz]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Save only this file of the data directory, by default under its own name
    #[arg(long, value_parser = single_file::relative_path)]
    path: Option<String>,
    /// Overwrite an existing file
    #[arg(long)]
    force: bool,
}

pub(super) async fn download(session: &mut Session<'_>, arguments: Download) -> Result {
    let Download {
        app,
        backup,
        file,
        path,
        force,
    } = arguments;
    if file.as_deref() == Some(Path::new("-")) {
        return Err(Failure::usage(
            "cannot write a backup to standard output; specify a file name",
        ));
    }
    let number = find(session, &app, backup).await?.backup;
    if let Some(path) = path {
        return single_file::download(session, &app, number, &path, file.as_deref(), force).await;
    }
    let path = file.unwrap_or_else(|| format!("{}-backup-{number}.tar.gz", app.replace('/', "-")).into());
    may_write(&path, force)?;
    let mut download = session.client.app_backup_stream(&app, number, None).await?;
    get::save(session, &mut download, &path, private_temporary_for).await
}

/// The app's backup with this number, or the one that a restore chooses by default.
pub(crate) async fn find(session: &Session<'_>, app: &str, number: Option<u64>) -> Result<Backup> {
    let listed = session.client.app_backups(app).await?.value;
    let chosen = number.or(listed.default_backup);
    let found = listed
        .backups
        .into_iter()
        .find(|backup| chosen.is_none_or(|number| backup.backup == number));
    found.ok_or_else(|| {
        Failure::Refused(match number {
            Some(number) => format!(
                "app `{app}` has no backup {number}; list its backups with `onward app backups {app}`"
            ),
            None => format!(
                "app `{app}` has no backups; create one with `onward app backup {app}`, or save an add-on's \
                 data with `onward addon export`"
            ),
        })
    })
}

/// Checks that a file is a complete backup. Returns whether it contains only the output of a backup command.
pub(super) fn is_by_command(path: &Path) -> Result<bool> {
    let invalid = |reason: &str| Failure::usage(format!("{}: {reason}", path.display()));
    let file = File::open(path).map_err(|error| invalid(&error.to_string()))?;
    match top_level_names(file) {
        Ok(names) if names.is_empty() => Err(invalid("the archive contains no files")),
        Ok(names) => Ok(names == [Path::new("backup")]),
        Err(error) => Err(invalid(&format!(
            "not a complete gzip-compressed tar archive ({}); use a file that `onward app download` saved",
            printable(&error.to_string())
        ))),
    }
}

/// The first path component of the entries of a tar.gz, without consecutive duplicates.
fn top_level_names(file: impl Read) -> io::Result<Vec<PathBuf>> {
    let mut archive = tar::Archive::new(GzDecoder::new(file));
    let mut names = Vec::new();
    for entry in archive.entries()? {
        let path = entry?.path()?.into_owned();
        if let Some(first) = path
            .components()
            .find(|component| *component != Component::CurDir)
        {
            let name = PathBuf::from(first.as_os_str());
            if names.last() != Some(&name) {
                names.push(name);
            }
        }
    }
    // The gzip checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(names)
}

/// The dump in a downloaded backup of an add-on; `None` if the file is not such a backup.
pub(super) fn addon_dump(file: &File) -> io::Result<Option<File>> {
    let mut archive = tar::Archive::new(GzDecoder::new(file));
    let is_dump = |path: &Path| path.strip_prefix(".").unwrap_or(path) == Path::new("backup/dump");
    let mut entries = archive.entries()?.map_while(io::Result::ok);
    let Some(mut entry) = entries.find(|entry| entry.path().is_ok_and(|path| is_dump(&path))) else {
        return Ok(None);
    };
    let mut dump = tempfile::tempfile()?;
    io::copy(&mut entry, &mut dump)?;
    // The gzip checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(Some(dump))
}

/// Imports a local file through a temporary file in the cluster's file store.
pub(super) async fn import(
    session: &mut Session<'_>,
    app: &str,
    file: &Path,
    mut import: Import,
) -> Result<Stamped<Receipt>> {
    let name = format!(
        "app-imports/{app}-{}-{}.tar.gz",
        session.now.0.timestamp_micros(),
        std::process::id()
    );
    import.file = Some(name.clone());
    let imported = match put::put(session, &name, file, Some(0)).await {
        Ok(_) => session
            .client
            .operation_begin(app, DataRequest::Import(&import))
            .await
            .map_err(Failure::from),
        // The upload may have succeeded.
        Err(failure @ Failure::Unknown(_)) => Err(failure),
        Err(failure) => return Err(failure),
    };
    if let Err(error) = session.client.file_remove(&name, None).await
        && !error.is_not_found()
    {
        session.output.message(&format!(
            "warning: cannot remove the uploaded file: {error}; run `onward file remove {name}`"
        ));
    }
    imported
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;

    fn archive(paths: &[&str]) -> Vec<u8> {
        let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for path in paths {
            let mut header = tar::Header::new_gnu();
            header.set_size(1);
            builder.append_data(&mut header, path, &b"x"[..]).unwrap();
        }
        builder.into_inner().unwrap().finish().unwrap()
    }

    fn check(bytes: &[u8]) -> Option<bool> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        is_by_command(file.path()).ok()
    }

    #[test]
    fn a_backup_command_writes_only_below_backup() {
        assert_eq!(check(&archive(&["backup/a", "backup/b/c"])), Some(true));
        assert_eq!(check(&archive(&["backup/a", "db"])), Some(false));
        assert_eq!(check(&archive(&["backups/a"])), Some(false));
    }

    #[test]
    fn empty_truncated_and_other_files_are_rejected() {
        let whole = archive(&["db"]);
        for bytes in [&archive(&[]), &whole[..whole.len() - 4], b"SELECT 1;", b""] {
            assert_eq!(check(bytes), None);
        }
    }
}

//! `onward app download --path` and `app restore --path`: one file of a backup.

use super::{backup_files, replica};
use crate::shell::{Failure, Result, Session, exact, may_write, printable, private_temporary_for, size};
use flate2::read::GzDecoder;
use serde_json::json;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::Path;

/// Replaces `$1` with standard input, which has `$2` bytes and the mode `$3`. Prints where the present file is kept.
const REPLACE: &str = r#"set -eu
file=$DATA_DIR/$1
part=${file%/*}/.restoring-$$
trap 'rm -f "$part"' EXIT
mkdir -p "${file%/*}"
(umask 077 && cat >"$part")
[ "$(wc -c <"$part")" -eq "$2" ] || { echo 'the upload was interrupted' >&2; exit 1; }
[ ! -d "$file" ] || { echo 'that path is now a directory' >&2; exit 1; }
for journal in "$file-wal" "$file-journal"; do
    [ ! -e "$journal" ] || { echo 'it is an SQLite database that is in use; restore the whole backup' >&2; exit 1; }
done
chmod "$3" "$part"
like=$file
[ -e "$like" ] || like=${file%/*}
[ "$(id -u)" != 0 ] || chown "$(stat -c %u:%g "$like")" "$part"
sync "$part"
if [ -e "$file" ] && ! cmp -s "$file" "$part"; then
    kept=${file%/*}/.before-restore-$(date +%s)/${file##*/}
    mkdir -p "${kept%/*}"
    ln "$file" "$kept"
    printf %s "${kept#"$DATA_DIR"/}"
fi
mv "$part" "$file""#;

/// Parses a path within the data directory.
pub(super) fn relative_path(text: &str) -> std::result::Result<String, String> {
    let parts = Vec::from_iter(text.split('/').filter(|part| !["", "."].contains(part)));
    if text.starts_with('/') || parts.is_empty() || parts.contains(&"..") {
        return Err("expected a path relative to the data directory, such as uploads/logo.png".to_owned());
    }
    Ok(parts.join("/"))
}

fn local(error: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("cannot extract the file: {error}"))
}

/// Returns the file's size and mode.
fn extract(archive: &mut File, path: &str, to: &mut File) -> io::Result<Option<(u64, u32)>> {
    archive.rewind()?;
    let mut archive = tar::Archive::new(GzDecoder::new(archive));
    let mut found = None;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        if (kind.is_file() || kind.is_gnu_sparse())
            && Path::new(".").join(entry.path()?) == Path::new(".").join(path)
        {
            found = Some((io::copy(&mut entry, to)?, entry.header().mode()?));
            break;
        }
    }
    // The gzip checksum follows the last entry.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    to.rewind().map(|()| found)
}

async fn fetch(
    session: &Session<'_>,
    app: &str,
    number: u64,
    path: &str,
    to: &mut File,
) -> Result<(u64, u32)> {
    let mut download = session.client.app_backup_stream(app, number, Some(path)).await?;
    let mut archive = tempfile::tempfile().map_err(local)?;
    while let Some(piece) = download.next().await? {
        archive.write_all(&piece).map_err(local)?;
    }
    extract(&mut archive, path, to).map_err(local)?.ok_or_else(|| {
        Failure::Refused(format!(
            "backup {number} of app `{app}` has no regular file `{path}`; for a directory or a list of the files, use \
             `onward app download {app} {number}`"
        ))
    })
}

pub(super) async fn download(
    session: &mut Session<'_>,
    app: &str,
    number: u64,
    path: &str,
    to: Option<&Path>,
    force: bool,
) -> Result {
    let to = to.unwrap_or(Path::new(path.rsplit('/').next().unwrap_or(path)));
    may_write(to, force)?;
    let mut part = private_temporary_for(to).map_err(local)?;
    let (bytes, _) = fetch(session, app, number, path, part.as_file_mut()).await?;
    part.persist(to).map_err(local)?;
    let file = to.display().to_string();
    session.output.done(&json!({"file": file, "size": bytes}), |_| {
        format!("saved {file} ({})", size(bytes))
    })
}

pub(super) async fn restore(
    session: &mut Session<'_>,
    app: &str,
    number: Option<u64>,
    path: &str,
    yes: bool,
) -> Result {
    let backup = backup_files::find(session, app, number).await?;
    let number = backup.backup;
    let mut file = tempfile::tempfile().map_err(local)?;
    let (bytes, mode) = fetch(session, app, number, path, &mut file).await?;
    let what = format!(
        "replace {path} of app {app} with the file in backup {number} from {}",
        exact(backup.made_at)
    );
    session.output.confirm(&what, yes)?;
    let words = [
        "/bin/sh",
        "-c",
        REPLACE,
        "sh",
        path,
        &bytes.to_string(),
        &format!("{:o}", mode & 0o777),
    ];
    let kept = match replica::run(session, app, &words, Some(file)).await {
        Err(Failure::Refused(why)) => return Err(Failure::Refused(format!("cannot restore {path}: {why}"))),
        ran => Some(ran?.0).filter(|kept| !kept.is_empty()),
    };
    session.output.done(
        &json!({"path": path, "backup": number, "size": bytes, "previous": kept}),
        |_| {
            let previous = kept
                .as_ref()
                .map(|kept| format!("; the previous file is kept as {}", printable(kept)));
            format!(
                "{app}: restored {path} from backup {number}{}",
                previous.unwrap_or_default()
            )
        },
    )
}

//! `onward file get`. The local file gets its final name once it is complete and checked.

use crate::shell::{Failure, Result, Session, may_write, size, temporary_for};
use clap::Args;
use onward_api_client::client::FileDownload;
use serde::Serialize;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// How often the progress is drawn.
const DRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of `file get`.
#[derive(Debug, Args)]
pub struct Get {
    /// The name of the file
    name: String,
    /// The local file to write [default: standard output]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Overwrite an existing file
    #[arg(long)]
    force: bool,
}

/// The summary of a finished download.
#[derive(Debug, Serialize)]
struct Done {
    file: String,
    size: u64,
    digest: String,
}

pub(super) async fn run(session: &mut Session<'_>, Get { name, file, force }: Get) -> Result {
    let Some(path) = file.filter(|file| file.as_os_str() != "-") else {
        let mut download = session.client.file_get(&name).await?;
        while let Some(piece) = download.next().await? {
            if session.output.terminal() && piece.contains(&0) {
                return Err(Failure::usage(format!(
                    "refusing to print binary file `{name}` to the terminal; save it with `onward file get \
                     {name} FILE`"
                )));
            }
            session.output.bytes(&piece)?;
        }
        return Ok(());
    };
    may_write(&path, force)?;
    let mut download = session.client.file_get(&name).await?;
    save(session, &mut download, &path, temporary_for).await
}

/// Saves a download as `path` and reports the result. `temporary` creates the file, and so determines its mode.
pub(crate) async fn save(
    session: &mut Session<'_>,
    download: &mut FileDownload,
    path: &Path,
    temporary: fn(&Path) -> io::Result<NamedTempFile>,
) -> Result {
    write(session, download, path, temporary).await?;
    let done = Done {
        file: path.display().to_string(),
        size: download.size(),
        digest: download.digest(),
    };
    session
        .output
        .done(&done, |done| format!("saved {} ({})", done.file, size(done.size)))
}

/// As [`save`], without a result on standard output.
pub(crate) async fn write(
    session: &mut Session<'_>,
    download: &mut FileDownload,
    path: &Path,
    temporary: fn(&Path) -> io::Result<NamedTempFile>,
) -> Result {
    let failed = |error: &io::Error| Failure::Refused(format!("{}: {error}", path.display()));
    let mut part = temporary(path).map_err(|error| failed(&error))?;
    let mut drawn: Option<Instant> = None;
    while let Some(piece) = download.next().await? {
        part.write_all(&piece).map_err(|error| failed(&error))?;
        if session.output.animated() && drawn.is_none_or(|drawn| drawn.elapsed() >= DRAW_INTERVAL) {
            drawn = Some(Instant::now());
            let (received, whole) = (size(download.received()), size(download.size()));
            session.output.redraw(&format!("  {received} of {whole}"));
        }
    }
    if drawn.is_some() {
        session.output.redraw("");
    }
    part.as_file().sync_all().map_err(|error| failed(&error))?;
    part.persist(path).map_err(|error| failed(&error.error))?;
    Ok(())
}

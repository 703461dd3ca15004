//! `onward file put`.

use crate::shell::{Failure, Result, Session, progress, size};
use clap::Args;
use onward_api_client::client::Progress;
use onward_api_client::wire::Stamped;
use onward_api_client::wire::files::Content;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::NamedTempFile;

/// Arguments of `file put`.
#[derive(Debug, Args)]
pub struct Put {
    /// The name to store the file under, such as `boot/vmlinuz`
    name: String,
    /// The local file to upload; `-` reads all of standard input before uploading
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Fail unless the file was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
}

pub(super) async fn run(session: &mut Session<'_>, Put { name, file, expect }: Put) -> Result {
    let expect = session.expected(expect);
    let put = match file.as_os_str() == "-" {
        true => put(session, &name, input()?.path(), expect).await?,
        false => put(session, &name, &file, expect).await?,
    };
    session.output.done(&put, |put| {
        format!(
            "file `{name}` ({}) stored at revision {}",
            size(put.value.size),
            put.revision
        )
    })
}

/// Copies standard input to a file, since an interrupted upload must read it again.
pub(crate) fn input() -> Result<NamedTempFile> {
    let kept = || {
        let mut file = NamedTempFile::new()?;
        io::copy(&mut io::stdin().lock(), &mut file)?;
        Ok(file)
    };
    kept().map_err(|error: io::Error| {
        Failure::usage(format!(
            "cannot buffer standard input in a temporary file: {error}"
        ))
    })
}

/// Uploads a file and shows the progress.
pub(crate) async fn put(
    session: &mut Session<'_>,
    name: &str,
    file: &Path,
    expect: Option<u64>,
) -> Result<Stamped<Content>> {
    let progress = Arc::new(Progress::default());
    let client = session.client.clone();
    let putting = client.file_put(name, file, expect, &progress);
    Ok(progress::shown(session.output, &progress, putting).await?)
}

//! Writes the log of a build.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The most of a build's output that is kept, in bytes.
pub const LOG_BYTES_MAX: u64 = 16 << 20;

/// How long to wait for the last output of a build command that has ended.
pub(crate) const LAST_OUTPUT: Duration = Duration::from_secs(5);

/// Adds to the log of a build, up to [`LOG_BYTES_MAX`]. The build goes on if the log cannot be written.
pub(crate) fn note(log: &Path, text: &str) {
    let written = File::options().append(true).open(log).and_then(|mut file| {
        if file.metadata()?.len() >= LOG_BYTES_MAX {
            return Ok(());
        }
        file.write_all(text.as_bytes())
    });
    if let Err(error) = written {
        tracing::debug!(%error, log = %log.display(), "cannot append to the build log");
    }
}

/// Appends a build's output to its log, up to [`LOG_BYTES_MAX`].
pub(crate) async fn keep_output(reader: std::io::PipeReader, log: PathBuf) -> std::io::Result<()> {
    let mut reader = tokio::net::unix::pipe::Receiver::from_owned_fd(reader.into())?;
    let mut file = tokio::fs::File::options().append(true).open(&log).await?;
    let mut buffer = vec![0; 64 * 1024];
    let mut room = LOG_BYTES_MAX;
    loop {
        let count = reader.read(&mut buffer).await?;
        if count == 0 {
            break;
        }
        let kept = room.min(count as u64);
        file.write_all(&buffer[..kept as usize]).await?;
        room -= kept;
        if kept > 0 && room == 0 {
            file.write_all(b"\n(output truncated)\n").await?;
        }
    }
    file.flush().await
}

//! The output of a container, copied to a file as the process driver has it, so that it is read and rotated alike.
//!
//! The engine gives the time of each line. That of the last one of each stream is kept beside the file: a node that starts again
//! goes on behind it. Long lines come in pieces, between which the other stream may have its own.

use super::ContainerDriver;
use crate::InstanceId;
use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt;
use onward_runner_host::logs::between_rotations;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::time::Duration;

/// The file with the time of the last line that was copied.
const COPIED: &str = "log.copied";
/// The length of a time of the engine.
const TIME_BYTES: usize = 30;
/// A line that is longer is written in parts.
const LINE_BYTES_MAX: usize = 1 << 20;
/// How long the last lines of a container that has ended may take.
const LAST: Duration = Duration::from_secs(10);

impl ContainerDriver {
    /// Copies the output of a container until it ends, unless that is being done.
    pub(super) fn follow(&self, id: &InstanceId) {
        match self.seen().get_mut(id) {
            Some(seen) if !seen.followed => seen.followed = true,
            _ => return,
        }
        let (driver, id) = (self.clone(), id.clone());
        tokio::spawn(async move {
            if let Err(error) = driver.copy(&id).await {
                tracing::warn!(%error, instance = %id, "cannot copy container output to the instance log");
            }
            if let Some(seen) = driver.seen().get_mut(&id) {
                seen.followed = false;
            }
        });
    }

    /// Copies the last output of a container that has ended, as it may have while this node was down.
    pub(super) async fn copy_rest(&self, id: &InstanceId) {
        if !matches!(self.current_status(id), crate::Status::Running(_)) {
            return;
        }
        self.follow(id);
        let done = async {
            while self.seen().get(id).is_some_and(|seen| seen.followed) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = tokio::time::timeout(LAST, done).await;
    }

    async fn copy(&self, id: &InstanceId) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let (name, home) = (self.name(id), self.home(id));
        let mut log = File::options().create(true).append(true).open(home.join("log"))?;
        let copied = home.join(COPIED);
        let kept = std::fs::read_to_string(&copied).unwrap_or_default();
        // Earlier releases kept one time for both streams.
        let before = kept
            .split_at_checked(TIME_BYTES)
            .filter(|(_, errors)| !errors.is_empty());
        let before: [&str; 2] = before.map_or([&kept, &kept], Into::into);
        let mut last = before.map(str::to_owned);
        let place = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(&copied)?;
        let options = LogsOptionsBuilder::default()
            .follow(true)
            .stdout(true)
            .stderr(true)
            .timestamps(true)
            .since(seconds(before[0].min(before[1])))
            .build();
        let what = format!("cannot read the output of container {name}");
        let lines = self
            .shared
            .engine
            .ask(what, async |docker| Ok(docker.logs(&name, Some(options))));
        let mut lines = std::pin::pin!(lines.await?);
        let mut begun = [Vec::new(), Vec::new()];
        while let Some(piece) = lines.next().await {
            let piece = piece?;
            let stream = usize::from(matches!(piece, LogOutput::StdErr { .. }));
            let piece = piece.into_bytes();
            let Some(space) = piece.iter().position(|byte| *byte == b' ') else {
                continue;
            };
            let time = String::from_utf8_lossy(&piece[..space]);
            // The engine is asked for whole seconds. Times are of one length.
            if *time <= *before[stream].trim_end() {
                continue;
            }
            let line = &mut begun[stream];
            line.extend(&piece[space + 1..]);
            if line.ends_with(b"\n") || line.len() > LINE_BYTES_MAX {
                between_rotations(|| log.write_all(&std::mem::take(line)))?;
                last[stream] = time.into_owned();
                place.write_all_at(
                    format!("{:TIME_BYTES$}{:TIME_BYTES$}", last[0], last[1]).as_bytes(),
                    0,
                )?;
            }
        }
        for line in begun.iter().filter(|line| !line.is_empty()) {
            log.write_all(&[line, &b"\n"[..]].concat())?;
        }
        Ok(())
    }
}

/// A time of the engine (RFC 3339, UTC) in seconds since 1970; 0 for none.
fn seconds(time: &str) -> i32 {
    let parsed = chrono::DateTime::parse_from_rfc3339(time.trim_end());
    parsed.map_or(0, |time| i32::try_from(time.timestamp()).unwrap_or(0))
}

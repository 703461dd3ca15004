//! Copies the output of a pod to the log of its instance, because Kubernetes deletes it with the pod.

use super::KubernetesDriver;
use super::client::{self, ApiError, PODS};
use super::objects::CONTAINER;
use crate::{DriverError, InstanceId, local};
use chrono::{DateTime, FixedOffset, SecondsFormat};
use reqwest::Method;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt};

/// The file with the time of the last line that was copied.
const COPIED: &str = "log.copied";
/// A longer line is written in parts.
const LINE_BYTES_MAX: u64 = 1 << 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Splits off the time with which Kubernetes starts a line.
fn timed(line: &[u8]) -> Option<(DateTime<FixedOffset>, &[u8])> {
    let space = memchr::memchr(b' ', line)?;
    let time = DateTime::parse_from_rfc3339(str::from_utf8(&line[..space]).ok()?).ok()?;
    Some((time, &line[space + 1..]))
}

impl KubernetesDriver {
    /// Returns when the pod has ended and its output is complete or lost.
    pub(super) async fn copy_output(&self, id: &InstanceId) {
        let has_ended =
            |observed: &super::Observed| observed.instances.get(id).is_none_or(|it| it.ending.is_some());
        loop {
            let is_last = self.look(has_ended);
            let copied = self.copy_from_last_line(id).await;
            if let Err(error) = &copied {
                tracing::debug!(instance = %id, %error, "cannot copy the output of a pod");
            }
            if !is_last {
                let _ = tokio::time::timeout(RETRY_DELAY, self.until(|it| has_ended(it).then_some(()))).await;
            } else if matches!(copied, Err(DriverError::Kubernetes(ApiError::Unreachable(_)))) {
                tokio::time::sleep(RETRY_DELAY).await;
            } else {
                return;
            }
        }
    }

    async fn copy_from_last_line(&self, id: &InstanceId) -> Result<(), DriverError> {
        let failed = || DriverError::io("cannot write the log");
        let place = self.home(id).join(COPIED);
        let before = fs::read_to_string(&place)
            .ok()
            .and_then(|text| DateTime::parse_from_rfc3339(&text).ok());
        let place = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(place)
            .map_err(failed())?;
        let log = local::log_file(&self.0.config.directory, id);
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(log)
            .map_err(failed())?;
        let request = self
            .client()
            .request(Method::GET, &format!("{PODS}/{}/log", self.pod_name(id)));
        let request = request
            .query(&[
                ("container", CONTAINER),
                ("follow", "true"),
                ("timestamps", "true"),
            ])
            .query(&[(
                "sinceTime",
                before.map(|time| time.to_rfc3339_opts(SecondsFormat::Secs, true)),
            )]);
        let mut output = client::stream(request).await?;
        let mut line = Vec::new();
        let mut is_continuation = false;
        let mut is_new = true;
        loop {
            line.clear();
            let read = (&mut output)
                .take(LINE_BYTES_MAX)
                .read_until(b'\n', &mut line)
                .await;
            if read.map_err(|error| ApiError::Unreachable(error.to_string()))? == 0 {
                return Ok(());
            }
            let mut text = &line[..];
            if !is_continuation {
                // A line without a time is an error message of the kubelet.
                let Some((time, rest)) = timed(&line) else {
                    continue;
                };
                text = rest;
                // The request can name only a whole second.
                is_new = before.is_none_or(|before| time > before);
                if is_new {
                    let time = time.to_utc().to_rfc3339_opts(SecondsFormat::Nanos, true);
                    place.write_all_at(time.as_bytes(), 0).map_err(failed())?;
                }
            }
            is_continuation = !line.ends_with(b"\n");
            if is_new {
                log.write_all(text).map_err(failed())?;
            }
        }
    }
}

//! Streams the output of apps. A stream that breaks off resumes at another server.

use crate::endpoints::APP_LOGS;
use crate::transport::{Call, Client, Error, Live};
use crate::wire::Time;
use crate::wire::rollouts::LogPart;
use std::time::Duration;

/// An idle server sends a keep-alive every few seconds; a server that is silent for this long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(12);

/// Selects the output of an app; that of its running instances unless an instance, a build or `previous` is named.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WhichLogs {
    /// Whether to follow new output, also of later instances.
    pub follow: bool,
    /// How many lines before the end of each output to begin: a number or `all`; the server's default without it.
    pub lines: Option<String>,
    /// Only this instance.
    pub instance: Option<u64>,
    /// Only this build.
    pub build: Option<u64>,
    /// Only the instance that ended last.
    pub previous: bool,
    /// Only this run of a job.
    pub run: Option<u64>,
}

/// Selects more than [`WhichLogs`] does. It gains fields over time: start from the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogFilter {
    /// Begin at this time, and with the instances that have ended since.
    pub since: Option<Time>,
    /// The requests that the ingress served, instead of what the app wrote.
    pub requests: bool,
}

/// The output of instances or a build, part by part.
#[derive(Debug)]
pub struct Logs {
    live: Live,
    path: String,
    which: WhichLogs,
    filter: LogFilter,
    cursor: Option<String>,
    ended: bool,
}

impl Logs {
    async fn open(client: &Client, path: String, which: WhichLogs, filter: LogFilter) -> Result<Self, Error> {
        let mut logs = Logs {
            live: Live::new(client, SILENCE_MAX)?,
            path,
            which,
            filter,
            cursor: None,
            ended: false,
        };
        logs.connect().await?;
        Ok(logs)
    }

    /// The next part; `None` after the last one. Fails if no server resumes the stream within the client's deadline.
    pub async fn next(&mut self) -> Result<Option<LogPart>, Error> {
        while !self.ended {
            if let Some(end) = self.live.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.live.buffer.drain(..=end).collect();
                let part: LogPart = self.live.decode(&line)?;
                self.cursor = part.cursor.clone().or(self.cursor.take());
                self.ended = part.end;
                if part != LogPart::default() && !part.end {
                    return Ok(Some(part));
                }
            } else if self.live.is_connected() {
                self.live.receive().await;
            } else {
                self.connect().await?;
            }
        }
        Ok(None)
    }

    async fn connect(&mut self) -> Result<(), Error> {
        let which = &self.which;
        let call = Call::get(self.path.clone())
            .accept("application/x-ndjson")
            .maybe("follow", which.follow.then_some(true))
            .maybe("lines", which.lines.clone())
            .maybe("instance", which.instance)
            .maybe("build", which.build)
            .maybe("run", which.run)
            .maybe("previous", which.previous.then_some(true))
            .maybe("requests", self.filter.requests.then_some(true))
            .maybe("since", self.filter.since.map(|since| since.0.to_rfc3339()))
            .maybe("cursor", self.cursor.clone());
        self.live.connect(&call).await.map(drop)
    }
}

impl Client {
    /// Opens the output of an app's instances or build.
    pub async fn app_logs(&self, app: &str, which: WhichLogs) -> Result<Logs, Error> {
        self.app_logs_filtered(app, which, LogFilter::default()).await
    }

    /// The same, from a time on or of its requests.
    pub async fn app_logs_filtered(
        &self,
        app: &str,
        which: WhichLogs,
        filter: LogFilter,
    ) -> Result<Logs, Error> {
        Logs::open(self, APP_LOGS.path_with(&[&app])?, which, filter).await
    }
}

//! What apps write, as it comes. A stream that breaks off goes on at another server where it ended.

use super::APP_LOGS;
use super::wire::LogPart;
use crate::client::{Call, Client, Error, Live};
use std::time::Duration;

/// A server that has nothing to tell says so every few seconds; one that is silent for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(12);

/// Which output of an app; what it runs now, where neither an instance nor a build nor the previous one is named.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WhichLogs {
    /// Whether to go on with what is written later, also by later instances.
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

/// What instances or a build write, part by part.
#[derive(Debug)]
pub struct Logs {
    live: Live,
    path: String,
    which: WhichLogs,
    cursor: Option<String>,
    ended: bool,
}

impl Logs {
    async fn open(client: &Client, path: String, which: WhichLogs) -> Result<Self, Error> {
        let mut logs = Logs {
            live: Live::new(client, SILENCE_MAX)?,
            path,
            which,
            cursor: None,
            ended: false,
        };
        logs.connect().await?;
        Ok(logs)
    }

    /// The next part; `None` after the last one. An error where no server goes on with it within the client's deadline.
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
            .maybe("cursor", self.cursor.clone());
        self.live.connect(&call).await.map(drop)
    }
}

impl Client {
    /// Begins to read what instances or a build of an app write.
    pub async fn app_logs(&self, app: &str, which: WhichLogs) -> Result<Logs, Error> {
        Logs::open(self, APP_LOGS.path_with(&[&app])?, which).await
    }
}

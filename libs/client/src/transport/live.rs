//! An open-ended response body: its buffer, and failover from a silent server.

use super::Client;
use super::error::Error;
use super::send::Call;
use crate::decode::Decode;
use std::time::Duration;

/// How long to wait before a stream that broke off is asked for again: a server that goes down ends each at once.
const RETRY_AFTER: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Live {
    client: Client,
    /// How long a server may be silent before another one is asked.
    silence_max: Duration,
    server: usize,
    response: Option<reqwest::Response>,
    /// Bytes received and not yet consumed.
    pub(crate) buffer: Vec<u8>,
}

impl Live {
    pub(crate) fn new(client: &Client, silence_max: Duration) -> Result<Self, Error> {
        client.only_now()?;
        Ok(Live {
            client: client.clone(),
            silence_max,
            server: 0,
            response: None,
            buffer: Vec::new(),
        })
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.response.is_some()
    }

    /// Asks one server after another until one answers; returns the revision of the answer.
    pub(crate) async fn connect(&mut self, call: &Call) -> Result<Option<u64>, Error> {
        let (server, response) = self.client.open(call).await?;
        let header = response.headers().get("onward-revision");
        let revision = header.and_then(|value| value.to_str().ok()?.parse().ok());
        self.server = server;
        self.response = Some(response);
        Ok(revision)
    }

    /// Waits for more bytes. If none come, drops the connection and its unconsumed bytes.
    pub(crate) async fn receive(&mut self) {
        let Some(response) = &mut self.response else {
            return;
        };
        if let Ok(Ok(Some(chunk))) = tokio::time::timeout(self.silence_max, response.chunk()).await {
            self.buffer.extend_from_slice(&chunk);
            return;
        }
        self.response = None;
        self.buffer.clear();
        self.client.avoid(self.server);
        tokio::time::sleep(RETRY_AFTER).await;
    }

    pub(crate) fn decode<T: Decode>(&self, json: &[u8]) -> Result<T, Error> {
        T::decode(json).map_err(|error| Error::Unreadable {
            server: self.client.server(self.server),
            reason: error.to_string(),
        })
    }
}

//! Backups, for clients; a download is verified as it arrives.

use crate::backup::{Contents, Part, Reader, Summary};
use crate::endpoints::{CLUSTER_BACKUP, CLUSTER_BACKUPS};
use crate::transport::{Answer, Client, Error, innermost};
use crate::wire::backup::Backups;
use std::time::Duration;

/// How long a server may take for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A backup that is being received.
pub struct Download {
    server: String,
    response: reqwest::Response,
    reader: Reader,
    bytes: u64,
    contents: Contents,
}

impl Client {
    /// The status of scheduled backups, as the server that is asked knows it.
    pub async fn backups(&self) -> Answer<Backups> {
        self.call(CLUSTER_BACKUPS.call()).await
    }

    /// The status of scheduled backups from the leader, which takes them, relayed by the server that answers; that
    /// server's own view if the leader is silent.
    pub async fn backups_as_leader_sees(&self) -> Answer<Backups> {
        self.call(CLUSTER_BACKUPS.call().query("view", "leader")).await
    }

    /// Begins a backup on the first server that takes one.
    pub async fn backup(&self) -> Result<Download, Error> {
        self.only_now()?;
        let call = self.fresh(CLUSTER_BACKUP.call().long());
        let (index, response) = self.open(&call).await?;
        Ok(Download {
            server: self.server(index),
            response,
            reader: Reader::new(),
            bytes: 0,
            contents: Contents::default(),
        })
    }
}

impl Download {
    /// The revision of the backup, once it was received.
    pub fn revision(&self) -> Option<u64> {
        self.reader.header().map(|header| header.revision)
    }

    /// How many bytes were received.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many rows were received.
    pub fn rows(&self) -> u64 {
        self.reader.rows()
    }

    /// The digests and sizes of the files that it refers to, as far as it was received. Their content is read by itself, with
    /// [`Client::backup_file`].
    pub fn files(&self) -> impl Iterator<Item = (String, u64)> {
        self.contents.files()
    }

    /// The apps that have data, but no backup of that data in this backup. Complete once all rows are received.
    pub fn apps_without_backup(&self) -> Vec<String> {
        self.contents.apps_without_backup()
    }

    /// The apps whose databases could not archive their latest writes for this backup.
    pub fn apps_with_unarchived_writes(&self) -> Vec<String> {
        self.contents.apps_with_unarchived_writes()
    }

    /// The next bytes, checked as far as they go; `None` at the end, where [`Download::finish`] tells whether all is
    /// there.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let piece = tokio::time::timeout(SILENCE_MAX, self.response.chunk()).await;
        let broken = |reason: String| {
            Error::Unreachable(format!("{}: backup download interrupted: {reason}", self.server))
        };
        let piece = match piece {
            Ok(Ok(Some(piece))) => piece,
            Ok(Ok(None)) => return Ok(None),
            Ok(Err(error)) => return Err(broken(innermost(&error))),
            Err(_) => return Err(broken(format!("no data received for {SILENCE_MAX:?}"))),
        };
        self.bytes += piece.len() as u64;
        self.reader.feed(&piece);
        while let Some(part) = self
            .reader
            .next_part()
            .map_err(|damage| self.unreadable(&damage))?
        {
            if let Part::Rows(rows) = part {
                for row in &rows {
                    self.contents.add(row);
                }
            }
        }
        Ok(Some(piece.to_vec()))
    }

    /// The summary of the backup, if it is complete.
    pub fn finish(self) -> Result<Summary, Error> {
        let server = self.server;
        self.reader.finish().map_err(|damage| Error::Unreadable {
            server,
            reason: damage.to_string(),
        })
    }

    fn unreadable(&self, reason: &dyn std::fmt::Display) -> Error {
        Error::Unreadable {
            server: self.server.clone(),
            reason: reason.to_string(),
        }
    }
}

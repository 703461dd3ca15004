//! Files, for clients. An interrupted transfer resumes where it stopped, at another server if need be.

use crate::digest::Digest;
use crate::endpoints::{CLUSTER_BACKUP_FILE, FILE_BEGIN, FILE_GET, FILE_LIST, FILE_PUT, FILE_REMOVE};
use crate::transport::path::rest;
use crate::transport::{Answer, Broken, Call, Client, Done, Error, List, Paging, innermost};
use crate::wire::Stamped;
use crate::wire::files::{Content, File, Received, Upload};
use bytes::Bytes;
use futures::stream;
use http::{StatusCode, header};
use sha2::{Digest as _, Sha256};
use std::io::{self, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncSeekExt};

/// How much of a file is read at a time.
const PIECE_BYTES: usize = 512 << 10;
/// How often in a row a transfer may break off without having come further.
const TRIES_MAX: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);
/// How long a server may take for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The progress of an upload, for display.
#[derive(Debug, Default)]
pub struct Progress {
    /// The size of the file; 0 before that is known.
    pub size: AtomicU64,
    /// The bytes read so far to compute the digest.
    pub read: AtomicU64,
    /// The bytes that the cluster has.
    pub sent: AtomicU64,
}

fn path(name: &str) -> Result<String, Error> {
    let rest = rest(name.as_bytes());
    let rest = rest.ok_or_else(|| Error::Usage(format!("`{name}` is not a valid file name")))?;
    Ok(FILE_GET.path_with_rest(&rest))
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Error {
    Error::Usage(format!("cannot read {}: {error}", path.display()))
}

/// Reads a file to the end for its digest and size.
pub(crate) async fn look(path: &Path, progress: &Arc<Progress>) -> Result<(Digest, u64), Error> {
    let (file, progress) = (path.to_owned(), Arc::clone(progress));
    let look = move || -> io::Result<(Digest, u64)> {
        let mut file = std::fs::File::open(file)?;
        let about = file.metadata()?;
        if !about.is_file() {
            return Err(io::Error::other(
                "not a regular file; save the data to a file first, because it is read twice (to compute \
                 its checksum, then to upload it)",
            ));
        }
        progress.size.store(about.len(), Relaxed);
        let (mut hash, mut size) = (Sha256::new(), 0);
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            let count = io::Read::read(&mut file, &mut piece)?;
            if count == 0 {
                return Ok((Digest(hash.finalize().into()), size));
            }
            hash.update(&piece[..count]);
            size += count as u64;
            progress.read.store(size, Relaxed);
        }
    };
    let looked = tokio::task::spawn_blocking(look).await;
    let looked = looked.unwrap_or_else(|error| Err(io::Error::other(error)));
    looked.map_err(|error| unreadable(path, &error))
}

/// The bytes of a file from an offset on.
pub(crate) async fn body(
    path: &Path,
    from: u64,
    size: u64,
    progress: &Arc<Progress>,
) -> io::Result<reqwest::Body> {
    let mut file = tokio::fs::File::open(path).await?;
    file.seek(SeekFrom::Start(from)).await?;
    let progress = Arc::clone(progress);
    let pieces = stream::unfold((file, size - from), move |(mut file, left)| {
        let progress = Arc::clone(&progress);
        async move {
            let mut piece = Vec::with_capacity(PIECE_BYTES.min(left as usize));
            let most = left.min(PIECE_BYTES as u64);
            match (&mut file).take(most).read_to_end(&mut piece).await {
                Ok(0) => None,
                Ok(count) => {
                    progress.sent.fetch_add(count as u64, Relaxed);
                    Some((Ok(Bytes::from(piece)), (file, left - count as u64)))
                }
                Err(error) => Some((Err(error), (file, 0))),
            }
        }
    });
    Ok(reqwest::Body::wrap_stream(pieces))
}

/// Files.
impl Client {
    /// Lists the files whose names begin with `prefix`.
    pub async fn file_list(&self, prefix: &str, page: Paging) -> List<File> {
        self.read(FILE_LIST.call().query("prefix", prefix).page(page))
            .await
    }

    /// Removes a file.
    pub async fn file_remove(&self, name: &str, expect: Option<u64>) -> Done {
        let call = FILE_REMOVE.at(path(name)?);
        self.call(call.if_match(expect)).await
    }

    /// Uploads a local file. Content that the cluster already has is not sent again.
    pub async fn file_put(
        &self,
        name: &str,
        source: &Path,
        expect: Option<u64>,
        progress: &Arc<Progress>,
    ) -> Answer<Content> {
        self.only_now()?;
        let path = path(name)?;
        let (digest, size) = look(source, progress).await?;
        let upload = Upload {
            digest: digest.to_string(),
            size,
        };
        let call = FILE_PUT.at(&*path).if_match(expect);
        let mut call = call.query("digest", &*upload.digest).query("from", "0");
        // A server reads what it has of a file before it goes on, and slow disks read 50 MB a second.
        let silence_max = SILENCE_MAX + Duration::from_secs(size / 50_000_000);
        let (mut furthest, mut tries) = (0, 0);
        // Whether the whole content arrived at least once, so that the write may have been done.
        let mut arrived = false;
        loop {
            // An upload may outlast its idempotency key.
            if !arrived {
                call = self.keyed(call);
            }
            let begin = FILE_BEGIN.at(&*path).read_only().json(&upload);
            let (server, begun): (_, Stamped<Received>) = self.call_at(begin).await?;
            let from = begun.value.received;
            progress.sent.store(from, Relaxed);
            call = call
                .replace("from", from.to_string())
                .header(header::CONTENT_LENGTH, size.saturating_sub(from).to_string());
            let body = body(source, from, size, progress).await;
            let body = body.map_err(|error| unreadable(source, &error))?;
            let reason = match self
                .transfer(server, &call, body, (&progress.sent, silence_max))
                .await
            {
                Ok(done) => return Ok(done),
                Err(Broken::Passing(reason)) => {
                    self.avoid(server);
                    arrived |= progress.sent.load(Relaxed) == size;
                    reason
                }
                Err(Broken::Final(error)) if self.learns_time(&error) => {
                    if arrived {
                        let command_id = call.id().expect("it is a write");
                        let reason = error.to_string();
                        return Err(Error::OutcomeUnknown { command_id, reason });
                    }
                    error.to_string()
                }
                // The partial upload had other content, or another client continued it: the next try asks for the
                // offset again.
                Err(Broken::Final(Error::Refused(problem)))
                    if from > 0 && ["upload_offset", "upload_digest"].contains(&problem.code.as_str()) =>
                {
                    problem.detail
                }
                Err(Broken::Final(error)) => return Err(error),
            };
            tries = if from > furthest { 0 } else { tries + 1 };
            furthest = furthest.max(from);
            if tries == TRIES_MAX {
                let command_id = call.id().expect("it is a write");
                return Err(Error::OutcomeUnknown { command_id, reason });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The SHA-256 of a file on this machine, in hexadecimal digits.
    pub async fn file_digest(&self, source: &Path) -> Result<String, Error> {
        Ok(look(source, &Arc::default()).await?.0.to_string())
    }

    /// Begins to read a file.
    pub async fn file_get(&self, name: &str) -> Result<Download, Error> {
        let path = path(name)?;
        let call = self.fresh(Call::get(&*path)).maybe("at", self.as_of_revision());
        self.download(call).await
    }

    /// Begins to read the content of a file by its digest, to keep it with the backup of a revision.
    pub async fn backup_file(&self, digest: &str, revision: u64) -> Result<Download, Error> {
        let path = CLUSTER_BACKUP_FILE.path_with(&[&digest])?;
        let present = self.download(self.fresh(Call::get(&*path))).await;
        match present {
            // Removed during the backup: the server keeps the content while the backup is read.
            Err(error) if error.is_not_found() => {
                let then = self.clone().as_of(Some(revision));
                let call = self.fresh(Call::get(&*path)).maybe("at", Some(revision));
                then.download(call).await
            }
            present => present,
        }
    }

    pub(crate) async fn download(&self, call: Call) -> Result<Download, Error> {
        let call = call.long();
        let (index, response) = self.open(&call).await?;
        let unreadable = |reason: &str| Error::Unreadable {
            server: self.server(index),
            reason: reason.to_owned(),
        };
        let tag = response.headers().get(header::ETAG);
        let tag = tag
            .and_then(|tag| tag.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let digest = Digest::parse(tag.trim_matches('"'));
        let size = response.headers().get(header::CONTENT_LENGTH);
        let size = size.and_then(|size| size.to_str().ok()?.parse().ok());
        if digest.is_none() && !tag.starts_with("\"chunks-") {
            return Err(unreadable("missing file digest"));
        }
        Ok(Download {
            client: self.clone(),
            call,
            digest,
            tag,
            size: size.ok_or_else(|| unreadable("missing file size"))?,
            received: 0,
            hash: Sha256::new(),
            response,
        })
    }
}

/// A file that is being received.
pub struct Download {
    client: Client,
    call: Call,
    /// `None` if the server checks each chunk instead.
    digest: Option<Digest>,
    tag: String,
    size: u64,
    received: u64,
    hash: Sha256,
    response: reqwest::Response,
}

impl Download {
    /// The size of the file.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// How much of it was received.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// The SHA-256 of the file, in hexadecimal digits. For a streamed backup, it is known only at the end.
    pub fn digest(&self) -> String {
        self.digest
            .unwrap_or_else(|| Digest(self.hash.clone().finalize().into()))
            .to_string()
    }

    /// The next bytes; `None` at the end, once the received content is verified.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let mut tries = 0;
        while self.received < self.size {
            let reason = match tokio::time::timeout(SILENCE_MAX, self.response.chunk()).await {
                Ok(Ok(Some(piece))) => {
                    self.received += piece.len() as u64;
                    self.hash.update(&piece);
                    return Ok(Some(piece));
                }
                Ok(Ok(None)) => "the server's response ended unexpectedly".to_owned(),
                Ok(Err(error)) => innermost(&error),
                Err(_) => format!("no data received for {SILENCE_MAX:?}"),
            };
            tries += 1;
            if tries > TRIES_MAX {
                return Err(Error::Unreachable(format!("file download interrupted: {reason}")));
            }
            tokio::time::sleep(PAUSE).await;
            self.resume().await?;
        }
        let found = Digest(self.hash.clone().finalize().into());
        match self.digest.is_none_or(|digest| digest == found) {
            true => Ok(None),
            false => Err(Error::Unreadable {
                server: self.client.server(0),
                reason: format!(
                    "digest mismatch in the downloaded file: got {found}, expected {}",
                    self.digest()
                ),
            }),
        }
    }

    /// Requests the remaining bytes.
    async fn resume(&mut self) -> Result<(), Error> {
        let call = self
            .call
            .clone()
            .header(header::RANGE, format!("bytes={}-", self.received))
            .header(header::IF_RANGE, &*self.tag);
        let (_, response) = self.client.open(&call).await?;
        if response.status() != StatusCode::PARTIAL_CONTENT {
            let why = "the file was replaced during the download; download it again";
            return Err(Error::Unreachable(why.to_owned()));
        }
        self.response = response;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_does_not_leave_its_place() {
        let url = |name: &str| -> reqwest::Url {
            let path = path(name).expect("a path");
            format!("http://127.0.0.1:1{path}").parse().expect("a URL")
        };
        assert_eq!(url("boot/vmlinuz 6.1").path(), "/v1/files/boot/vmlinuz%206.1");
        assert_eq!(url("boot/../../kv").path(), "/v1/files/boot%2F..%2F..%2Fkv");
        assert!(path("..").is_err());
    }
}

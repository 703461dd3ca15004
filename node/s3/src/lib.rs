//! A client for S3-compatible object stores, shared by backups and offloading.
//!
//! Requests are signed in their headers. No URL and no log line has the credentials, not even if the store repeats them in its
//! answers. Certificates are those of the system. An upload that a crash cuts off makes no object, and the store deletes its
//! parts by its own rule for unfinished uploads.

mod config;
mod credentials;
#[cfg(test)]
mod tests;
mod transport;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
pub use config::Config;
use credentials::Credentials;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    BackoffConfig, MultipartUpload, ObjectStoreExt, PutPayload, PutResult, RetryConfig, UploadPart,
    WriteMultipart,
};
use onward_node::Secrets;
use std::fmt;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use transport::Transport;

const PART_BYTES: usize = 8 << 20;
/// The size of the largest upload. S3 accepts 10,000 parts.
pub const OBJECT_BYTES_MAX: u64 = 10_000 * PART_BYTES as u64;
/// The parts that are under way at once.
const PARTS_MAX: usize = 2;
/// How long to try to abort a failed upload.
const ABORT_DEADLINE: Duration = Duration::from_secs(10);
/// The most pages of a list: 1,000 names each.
const PAGES_MAX: usize = 1000;
/// The error text for a missing bucket; matched as text, since the error of a listing has no kind of its own.
const MISSING: &str = "NoSuchBucket";
/// The statuses of a store that does not take the credentials, or not for this.
const REFUSED: [&str; 2] = ["403 Forbidden", "401 Unauthorized"];
/// The error codes for expired temporary credentials.
const EXPIRED: [&str; 2] = ["ExpiredToken", "TokenRefreshRequired"];
/// The error code for a request that was signed for another region.
const WRONG_REGION: &str = "AuthorizationHeaderMalformed";
/// The status for a range beyond the end of an object.
const OUT_OF_RANGE: &str = "416 Range Not Satisfiable";
/// The error texts of a request that got no response.
const UNREACHABLE: [&str; 2] = ["client error (Connect)", "the S3 request timed out"];
/// The most characters shown of a store's error response.
const SHOWN_CHARS: usize = 600;

/// The timeouts for requests to a store.
#[derive(Debug, Clone, Copy)]
struct Timeouts {
    /// How long a request may stand still.
    silence: Duration,
    /// How long a request is retried.
    retry: Duration,
    /// How long a routine listing is retried: the next one comes soon, and errors should be reported soon.
    retry_look: Duration,
    /// The pause before a retry: initial and maximum.
    backoff: [Duration; 2],
}

const TIMEOUTS: Timeouts = Timeouts {
    silence: Duration::from_secs(60),
    retry: Duration::from_secs(120),
    retry_look: Duration::from_secs(5),
    backoff: [Duration::from_secs(1), Duration::from_secs(15)],
};

/// The timeouts for reads that a client waits for.
const INTERACTIVE: Timeouts = Timeouts {
    silence: Duration::from_secs(5),
    retry: Duration::from_secs(2),
    retry_look: Duration::from_secs(2),
    backoff: [Duration::from_millis(50), Duration::from_millis(500)],
};

/// The longest time that a failing request takes, including its retries.
pub const RETRY_SECONDS_MAX: u64 =
    TIMEOUTS.retry.as_secs() + TIMEOUTS.backoff[1].as_secs() + TIMEOUTS.silence.as_secs();

/// A bucket, and the prefix of the names in it.
pub struct Bucket {
    store: AmazonS3,
    /// The client for requests that the caller soon repeats anyway.
    looks: AmazonS3,
    /// The client for reads, which fails within seconds.
    interactive: AmazonS3,
    prefix: Path,
    place: Arc<BucketLabel>,
}

/// The name under which a bucket is shown, and the secrets to redact.
struct BucketLabel {
    shown: String,
    bucket: String,
    credentials: Arc<Credentials>,
}

/// An object that is being uploaded.
pub struct Upload {
    parts: WriteMultipart,
    looks: AmazonS3,
    path: Path,
    place: Arc<BucketLabel>,
}

impl Bucket {
    /// Opens the bucket of the settings section with this name. `secrets` is needed if the credentials are in a secret.
    pub fn new(section: &'static str, config: &Config, secrets: Option<Arc<dyn Secrets>>) -> Result<Bucket> {
        let credentials = match &config.credentials_secret {
            None => Credentials::load(section, config.credentials_file.as_deref())?,
            Some(name) => {
                let secrets = secrets.with_context(|| {
                    format!("{section}.credentials_secret: this server has no sealing key to decrypt secrets")
                })?;
                Credentials::sealed(section, name.clone(), secrets)
            }
        };
        Bucket::with(config, credentials, TIMEOUTS)
    }

    fn with(config: &Config, credentials: Credentials, timeouts: Timeouts) -> Result<Bucket> {
        let section = credentials.section;
        let credentials = Arc::new(credentials);
        let endpoint = config.endpoint.trim_end_matches('/');
        let prefix = config.prefix.trim_matches('/');
        let place = Arc::new(BucketLabel {
            shown: format!("{endpoint}/{}/{prefix}", config.bucket),
            bucket: config.bucket.clone(),
            credentials: credentials.clone(),
        });
        let store = |timeouts: Timeouts, retry_timeout| {
            let transport = Transport::new(credentials.clone(), config.region.clone(), timeouts.silence);
            let [init_backoff, max_backoff] = timeouts.backoff;
            let retry = RetryConfig {
                retry_timeout,
                backoff: BackoffConfig {
                    init_backoff,
                    max_backoff,
                    ..BackoffConfig::default()
                },
                // Never reached: the timeout ends the retries.
                max_retries: 100_000,
            };
            AmazonS3Builder::new()
                .with_endpoint(endpoint)
                .with_allow_http(endpoint.starts_with("http://"))
                .with_virtual_hosted_style_request(false)
                .with_bucket_name(&config.bucket)
                .with_region(&config.region)
                // The transport signs.
                .with_skip_signature(true)
                // Not every store deletes several at once.
                .with_disable_bulk_delete(true)
                .with_retry(retry)
                .with_http_connector(transport)
                .build()
                .context(section)
        };
        Ok(Bucket {
            store: store(timeouts, timeouts.retry)?,
            looks: store(timeouts, timeouts.retry_look)?,
            interactive: store(INTERACTIVE, INTERACTIVE.retry)?,
            prefix: Path::parse(prefix).with_context(|| format!("{section}.prefix"))?,
            place,
        })
    }

    fn path(&self, path: &str) -> Path {
        let parts = path.split('/');
        parts.fold(self.prefix.clone(), |path, part| path.join(part))
    }

    pub fn url_of(&self, path: &str) -> String {
        format!("{}/{path}", self.place.shown.trim_end_matches('/'))
    }

    /// The names of the top-level objects that start with `prefix`. Unless the result is `needed`, a failing request is
    /// retried only briefly.
    pub async fn names_with_prefix(&self, prefix: &str, needed: bool) -> Result<Vec<String>> {
        let store = if needed { &self.store } else { &self.looks };
        self.names(store, self.path(prefix).as_ref()).await
    }

    /// The names of the objects in a directory.
    pub async fn names_in(&self, directory: &str) -> Result<Vec<String>> {
        self.names(&self.store, &format!("{}/", self.path(directory)))
            .await
    }

    async fn names(&self, store: &AmazonS3, begins: &str) -> Result<Vec<String>> {
        let paths = list(store, begins).await;
        let paths = paths.map_err(|error| self.place.error(&*error))?;
        let names = paths.iter().filter_map(Path::filename);
        Ok(names.map(str::to_owned).collect())
    }

    /// Reads part of an object, at most 16 MiB; `None` if the object does not exist or is too short.
    pub async fn read_range(&self, path: &str, range: Range<u64>) -> Result<Option<Bytes>> {
        let expected = range.end - range.start;
        match self.interactive.get_range(&self.path(path), range).await {
            Ok(bytes) => Ok(Some(bytes).filter(|bytes| bytes.len() as u64 == expected)),
            Err(error) if causes(&error).contains(OUT_OF_RANGE) => Ok(None),
            Err(error @ object_store::Error::NotFound { .. }) if !causes(&error).contains(MISSING) => {
                Ok(None)
            }
            Err(error) => Err(self.place.error(&error)),
        }
    }

    /// Uploads an object in a single request.
    pub async fn put(&self, path: &str, bytes: Bytes) -> Result<()> {
        let put = self.looks.put(&self.path(path), bytes.into()).await;
        put.map(drop).map_err(|error| self.place.error(&error))
    }

    pub async fn read(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let read = async { self.store.get(&self.path(path)).await?.bytes().await };
        match read.await {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.place.error(&error)),
        }
    }

    /// Copies an object of any size. Returns `false` if it does not exist.
    pub async fn download(&self, path: &str, to: &mut impl std::io::Write) -> Result<bool> {
        let mut chunks = match self.store.get(&self.path(path)).await {
            Ok(found) => found.into_stream(),
            Err(error @ object_store::Error::NotFound { .. }) if !causes(&error).contains(MISSING) => {
                return Ok(false);
            }
            Err(error) => return Err(self.place.error(&error)),
        };
        while let Some(chunk) = std::future::poll_fn(|context| chunks.as_mut().poll_next(context)).await {
            to.write_all(&chunk.map_err(|error| self.place.error(&error))?)?;
        }
        Ok(true)
    }

    pub async fn begin(&self, path: &str) -> Result<Upload> {
        let path = self.path(path);
        let begun = self.store.put_multipart(&path).await;
        let upload = begun.map_err(|error| self.place.error(&error))?;
        Ok(Upload {
            parts: WriteMultipart::new_with_chunk_size(Box::new(Forgiving(upload)), PART_BYTES),
            looks: self.looks.clone(),
            path,
            place: self.place.clone(),
        })
    }

    pub async fn delete(&self, path: &str) -> Result<()> {
        match self.store.delete(&self.path(path)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.place.error(&error)),
        }
    }
}

/// The objects whose names begin so and have no further `/`: what else is in the bucket, and copies in folders, are not
/// looked at.
async fn list(store: &AmazonS3, begins: &str) -> Result<Vec<Path>> {
    let (mut found, mut page_token) = (Vec::new(), None);
    for _ in 0..PAGES_MAX {
        let options = PaginatedListOptions {
            delimiter: Some("/".into()),
            page_token: page_token.clone(),
            ..PaginatedListOptions::default()
        };
        let page = store.list_paginated(Some(begins), options).await?;
        found.extend(page.result.objects.into_iter().map(|object| object.location));
        let next = page.page_token.filter(|token| !token.is_empty());
        if next.is_none() {
            return Ok(found);
        }
        ensure!(
            next != page_token,
            "the S3 server returned the same page of results twice"
        );
        page_token = next;
    }
    anyhow::bail!("the S3 listing is too long (maximum {PAGES_MAX} pages)")
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.place.shown)
    }
}

impl BucketLabel {
    /// The error in one line: the bucket, the remedy if known, and the store's message.
    fn error(&self, error: &(dyn std::error::Error + 'static)) -> anyhow::Error {
        let text = causes(error);
        let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
        let remedy = if has(&[MISSING]) {
            format!(
                "bucket `{}` does not exist (check its name, or create it): ",
                self.bucket
            )
        } else if has(&EXPIRED) {
            "the session token has expired (write new credentials to `credentials_file`; no restart is \
             needed): "
                .to_owned()
        } else if has(&[WRONG_REGION]) {
            format!(
                "the region is wrong (check `{}.region`): ",
                self.credentials.section
            )
        } else if has(&REFUSED) {
            format!(
                "access to bucket `{}` was denied (check the bucket name, the credentials and their \
                 permissions): ",
                self.bucket
            )
        } else if has(&UNREACHABLE) {
            "the S3 server is unreachable: ".to_owned()
        } else {
            String::new()
        };
        let said = self.clean(without_retry_details(&text));
        anyhow::anyhow!("{}: {remedy}{said}", self.shown)
    }

    /// The text in one line that is not too long and has no credentials.
    fn clean(&self, text: &str) -> String {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = self.credentials.hide(text);
        match text.char_indices().nth(SHOWN_CHARS) {
            Some((at, _)) => format!("{}...", &text[..at]),
            None => text,
        }
    }
}

/// Removes the request's URL and retry statistics, which `object_store` puts before the cause.
fn without_retry_details(text: &str) -> &str {
    let cause = text
        .split_once("Error performing ")
        .and_then(|(_, rest)| rest.split_once(" - "));
    cause.map_or(text, |(_, cause)| cause.trim_start_matches("HTTP error: "))
}

/// An error with its causes; most show theirs themselves, which are not shown twice.
fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(deeper) = cause {
        let said = deeper.to_string();
        if !text.contains(&said) {
            text = format!("{text}: {said}");
        }
        cause = deeper.source();
    }
    text
}

impl Upload {
    pub async fn write(&mut self, piece: Vec<u8>) -> Result<()> {
        let capacity = self.parts.wait_for_capacity(PARTS_MAX).await;
        capacity.map_err(|error| self.place.error(&error))?;
        self.parts.put(piece.into());
        Ok(())
    }

    pub async fn finish(self) -> Result<()> {
        let Err(error) = self.parts.finish().await else {
            return Ok(());
        };
        // Where only the answer was lost, the store knows no such upload when it is asked again: there is an object now.
        let found = list(&self.looks, self.path.as_ref()).await;
        if found.is_ok_and(|found| found.contains(&self.path)) {
            return Ok(());
        }
        Err(self.place.error(&error))
    }

    pub async fn abort(self) {
        // `abort` logs its own errors.
        let _ = self.parts.abort().await;
    }
}

/// An upload that always reports its original error: a failed abort does not replace it.
#[derive(Debug)]
struct Forgiving(Box<dyn MultipartUpload>);

type Answer<'a, T> = Pin<Box<dyn Future<Output = object_store::Result<T>> + Send + 'a>>;

impl MultipartUpload for Forgiving {
    fn put_part(&mut self, part: PutPayload) -> UploadPart {
        self.0.put_part(part)
    }

    fn complete<'a, 'b>(&'a mut self) -> Answer<'b, PutResult>
    where
        'a: 'b,
        Self: 'b,
    {
        self.0.complete()
    }

    fn abort<'a, 'b>(&'a mut self) -> Answer<'b, ()>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move {
            if !matches!(timeout(ABORT_DEADLINE, self.0.abort()).await, Ok(Ok(()))) {
                tracing::warn!(
                    "cannot abort an incomplete S3 upload; it remains in the bucket until a lifecycle rule \
                     deletes it"
                );
            }
            Ok(())
        })
    }
}

//! Receives the data of an object or a part: within the quota, verified, and on a majority of the servers.

use crate::bucket::Bucket;
use crate::checksums::{self, ChecksumFields};
use crate::errors;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use md5::{Digest as _, Md5};
use onward_node::UploadHeader;
use onward_statemachine::Millis;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::buckets::{self, Checksum, Chunk, Part, Quota};
use onward_statemachine::files::Digest;
use s3s::dto::StreamingBlob;
use s3s::stream::ByteStream;
use s3s::{S3Result, TrailingHeaders, s3_error};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

/// Each upload occupies a thread, of which one bucket must not take all.
const CONCURRENT_MAX: usize = 192;
const CONCURRENT_PER_BUCKET_MAX: usize = 64;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long a bucket's share of its team's quota is reused.
const QUOTA_AGE_MAX: Duration = Duration::from_secs(1);
const CHECKSUM: &str = "x-amz-checksum-";

/// The uploads that this server is receiving.
pub(crate) struct Uploads {
    slots: Semaphore,
    buckets: Mutex<HashMap<Name, Arc<BucketUploads>>>,
}

struct BucketUploads {
    slots: Semaphore,
    /// Their announced sizes.
    bytes: AtomicU64,
    quota: tokio::sync::Mutex<Option<(Instant, Quota)>>,
}

impl Default for Uploads {
    fn default() -> Self {
        Uploads {
            slots: Semaphore::new(CONCURRENT_MAX),
            buckets: Mutex::default(),
        }
    }
}

impl Uploads {
    fn of(&self, bucket: &Name) -> Arc<BucketUploads> {
        let mut all = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        if !all.contains_key(bucket) && all.len() >= CONCURRENT_MAX {
            all.retain(|_, it| Arc::strong_count(it) > 1);
        }
        let new = || BucketUploads {
            slots: Semaphore::new(CONCURRENT_PER_BUCKET_MAX),
            bytes: AtomicU64::new(0),
            quota: tokio::sync::Mutex::default(),
        };
        Arc::clone(all.entry(bucket.clone()).or_insert_with(|| Arc::new(new())))
    }
}

struct Reservation<'a>(&'a AtomicU64, u64);

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Relaxed);
    }
}

/// Data, and what its sender says about it.
pub(crate) struct Payload {
    body: BoxStream<'static, S3Result<Bytes>>,
    size: u64,
    md5: Option<Vec<u8>>,
    /// The algorithm of the checksum to compute.
    pub(crate) algorithm: Option<String>,
    checksum: Option<String>,
    /// Where the checksum is once the body has ended.
    trailers: Option<TrailingHeaders>,
}

impl Payload {
    pub(crate) fn unverified(body: BoxStream<'static, S3Result<Bytes>>, size: u64) -> Self {
        Payload {
            body,
            size,
            md5: None,
            algorithm: None,
            checksum: None,
            trailers: None,
        }
    }

    pub(crate) fn of_request(
        body: Option<StreamingBlob>,
        (content_md5, checksum): (Option<&str>, Option<Checksum>),
        options: &BTreeMap<String, String>,
        trailers: Option<TrailingHeaders>,
    ) -> S3Result<Self> {
        let body = body.unwrap_or_else(|| Bytes::new().into());
        let size = body.remaining_length().exact();
        let size = size.ok_or_else(|| s3_error!(MissingContentLength))?;
        let body = body.map(|piece| piece.map_err(|error| errors::of_body(&error)));
        let mut payload = Payload::unverified(body.boxed(), size as u64);
        if let Some(text) = content_md5 {
            let md5 = STANDARD.decode(text).ok().filter(|it| it.len() == 16);
            payload.md5 = Some(md5.ok_or_else(|| s3_error!(InvalidDigest))?);
        }
        let algorithm_of = |header: &str| {
            Some(
                header
                    .to_ascii_lowercase()
                    .strip_prefix(CHECKSUM)?
                    .to_ascii_uppercase(),
            )
        };
        let in_query = options.iter().find_map(|(name, value)| {
            let algorithm = algorithm_of(name).filter(|it| checksums::hasher(Some(it)).is_ok())?;
            // The JavaScript SDK signs URLs with the checksum of an empty body, whatever will be sent.
            let is_placeholder = algorithm == "CRC32" && value == "AAAAAA==";
            (!is_placeholder).then(|| Checksum {
                algorithm,
                value: value.clone(),
            })
        });
        if let Some(Checksum { algorithm, value }) = checksum.or(in_query) {
            (payload.algorithm, payload.checksum) = (Some(algorithm), Some(value));
        } else if let Some(trailer) = options.get("x-amz-trailer") {
            payload.algorithm = algorithm_of(trailer);
            payload.trailers =
                Some(trailers.ok_or_else(|| s3_error!(InvalidRequest, "the body has no trailer"))?);
        } else {
            payload.algorithm = options
                .get("x-amz-sdk-checksum-algorithm")
                .map(|it| it.to_ascii_uppercase());
        }
        Ok(payload)
    }

    fn verify(&self, md5: [u8; 16], computed: Option<&Checksum>) -> S3Result {
        if self.md5.as_ref().is_some_and(|expected| *expected != md5) {
            return Err(s3_error!(BadDigest, "the data does not match its Content-MD5"));
        }
        let Some(Checksum { algorithm, value }) = computed else {
            return Ok(());
        };
        let name = format!("{CHECKSUM}{}", algorithm.to_ascii_lowercase());
        let matches = match &self.trailers {
            Some(trailers) => trailers.read(|it| it.get(&name).is_some_and(|it| it == value)) == Some(true),
            None => self.checksum.as_ref().is_none_or(|expected| expected == value),
        };
        if !matches {
            return Err(s3_error!(
                BadDigest,
                "the data does not match its {algorithm} checksum"
            ));
        }
        Ok(())
    }
}

impl Bucket {
    pub(crate) async fn quota(&self) -> S3Result<Quota> {
        let uploads = self.server.uploads.of(&self.name);
        let mut cached = uploads.quota.lock().await;
        if let Some((_, quota)) = cached.filter(|(since, _)| since.elapsed() < QUOTA_AGE_MAX) {
            return Ok(quota);
        }
        let Bucket { server, name } = self.clone();
        let read = move || {
            server
                .context
                .reader
                .read(|view| buckets::quota(view, &name, server.files.quota()))
        };
        let quota = tokio::task::spawn_blocking(read)
            .await
            .map_err(errors::unavailable)?;
        *cached = Some((Instant::now(), quota));
        Ok(quota)
    }

    /// `replaced` is the size of what the data will replace. Nothing is read before the quota is known to have room.
    pub(crate) async fn receive(&self, mut payload: Payload, replaced: u64) -> S3Result<Part> {
        let (size, uploads) = (payload.size, self.server.uploads.of(&self.name));
        let mut hasher = checksums::hasher(payload.algorithm.as_deref())?;
        let slots = async {
            (
                uploads.slots.acquire().await,
                self.server.uploads.slots.acquire().await,
            )
        };
        let _slots = timeout(QUEUE_TIMEOUT, slots)
            .await
            .map_err(|_| s3_error!(SlowDown))?;
        let quota = self.quota().await?;
        let in_flight = uploads.bytes.fetch_add(size, Relaxed);
        let _reservation = Reservation(&uploads.bytes, size);
        self.look(|view| quota.check(view, &self.name, size, size, replaced))?;
        // The others may fail, or replace what is stored, so this one can be tried again.
        let with_others =
            self.look(|view| quota.check(view, &self.name, size + in_flight, size + in_flight, replaced));
        with_others
            .map_err(|_| s3_error!(SlowDown, "the uploads in progress could exceed the storage quota"))?;

        let announced = UploadHeader {
            size: Some(size),
            ..UploadHeader::default()
        };
        let mut upload = match size {
            0 => None,
            _ => Some(
                self.server
                    .files
                    .receive(announced)
                    .await
                    .map_err(errors::of_files)?,
            ),
        };
        let (mut md5, mut received) = (Md5::new(), 0);
        while let Some(piece) = timeout(SILENCE_MAX, payload.body.next())
            .await
            .map_err(|_| s3_error!(RequestTimeout))?
        {
            let piece = piece?;
            received += piece.len() as u64;
            if received > size {
                break;
            }
            md5.update(&piece);
            hasher.update(&piece);
            if let Some(upload) = &mut upload {
                upload.write(piece).await.map_err(errors::of_files)?;
            }
        }
        if received != size {
            return Err(s3_error!(IncompleteBody));
        }
        let (md5, checksum) = (md5.finalize().into(), hasher.finalize().take_checksum()?);
        payload.verify(md5, checksum.as_ref())?;
        let digest = match upload {
            Some(upload) => upload.finish().await.map_err(errors::of_files)?.0,
            None => Digest::of(b""),
        };
        Ok(Part {
            chunk: Chunk { digest, size },
            md5,
            checksum,
            modified_at: Millis(0),
        })
    }
}

//! Reads offloaded content from the bucket, block by block and through the cache.

use super::cache::{Block, Cache};
use super::health::{self, Health};
use super::{Config, SECTION};
use crate::incoming::blocking;
use crate::room::Room;
use anyhow::Context;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use onward_node::{FilesError, Histogram, Live, Metric, NodeContext, OffloadStatus, Reading};
use onward_s3::Bucket;
use onward_statemachine::files::Digest;
use onward_statemachine::files::bucket::{self, Object};
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Instant;
use tokio::sync::OnceCell;
use uuid::Uuid;

/// The unit of downloads and of the cache.
const BLOCK_BYTES: u64 = 1 << 20;
/// How many blocks a sequential read downloads concurrently.
const READ_AHEAD: usize = 4;

/// A download, which concurrent readers of the block share.
type Download = OnceCell<Result<Bytes, FilesError>>;

pub(crate) struct Remote {
    pub(super) context: NodeContext,
    room: Arc<Room>,
    pub(super) settings: Live<Settings>,
    cache: Cache,
    downloads: Mutex<HashMap<Block, Weak<Download>>>,
    pub(crate) health: Health,
    hits: AtomicU64,
    failures: AtomicU64,
    download_times: Histogram,
}

#[derive(Default)]
pub(super) struct Settings {
    pub(super) config: Config,
    pub(super) bucket: Option<Arc<Bucket>>,
}

/// The directory that a cluster uploads to.
fn directory(cluster: Uuid) -> String {
    format!("onward-data-{cluster}")
}

pub(super) fn path(cluster: Uuid, digest: Digest) -> String {
    format!("{}/{digest}", directory(cluster))
}

/// Splits a range of content into blocks, each with the range inside that block.
fn blocks(range: Range<u64>) -> impl Iterator<Item = (u64, Range<usize>)> {
    let numbers = range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES);
    let parts = numbers.map(move |number| {
        let start = number * BLOCK_BYTES;
        let end = (range.end - start).min(BLOCK_BYTES);
        (number, range.start.saturating_sub(start) as usize..end as usize)
    });
    parts.filter(|(_, part)| !part.is_empty())
}

impl Remote {
    pub(crate) fn open(data_dir: &Path, context: &NodeContext, room: Arc<Room>) -> io::Result<Arc<Remote>> {
        Ok(Arc::new(Remote {
            context: context.clone(),
            room,
            settings: Live::default(),
            cache: Cache::open(data_dir)?,
            downloads: Mutex::default(),
            health: Health::default(),
            hits: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            download_times: Histogram::default(),
        }))
    }

    pub(crate) fn configure(&self, config: &Config) -> anyhow::Result<()> {
        let open = |s3| Bucket::new(SECTION, s3, self.context.secrets.clone());
        self.settings.set(Settings {
            bucket: config.s3.as_ref().map(open).transpose()?.map(Arc::new),
            config: config.clone(),
        });
        self.health.damaged().clear();
        Ok(())
    }

    /// Waits for the next change of the settings.
    pub(super) async fn reconfigured(&self) {
        let before = self.settings.get();
        self.settings.until(|now| now.config != before.config).await;
    }

    pub(super) fn bucket(&self) -> anyhow::Result<Arc<Bucket>> {
        let bucket = self.settings.get().bucket.clone();
        bucket.context(
            "this server has no working `offload.s3` settings; restore them, and check `onward settings`",
        )
    }

    /// The object from which content can be read, if there is one.
    pub(crate) fn object(&self, digest: Digest) -> Option<Object> {
        let object = self.context.reader.read(|view| bucket::get(view, &digest));
        object.filter(|object| object.state.is_readable())
    }

    /// Reads a range of an object. The caller verifies it.
    pub(crate) async fn read(
        self: &Arc<Self>,
        digest: Digest,
        object: Object,
        range: Range<u64>,
    ) -> Result<Vec<u8>, FilesError> {
        let mut bytes = Vec::new();
        for (number, part) in blocks(range) {
            bytes.extend_from_slice(&self.read_block((digest, number), object, part).await?);
        }
        Ok(bytes)
    }

    /// Streams an object from an offset on. If the offset is 0, a corrupt object ends with an error instead of its last
    /// block.
    pub(crate) fn stream(
        self: &Arc<Self>,
        digest: Digest,
        object: Object,
        from: u64,
    ) -> BoxStream<'static, Result<Bytes, FilesError>> {
        let remote = Arc::clone(self);
        let reads = blocks(from..object.size)
            .map(move |(number, part)| remote.read_block((digest, number), object, part));
        let remote = Arc::clone(self);
        let mut hash = Sha256::new();
        let mut hashed = 0;
        let verify = move |read: Result<Bytes, FilesError>| {
            let bytes = read?;
            hash.update(&bytes);
            hashed += bytes.len() as u64;
            if hashed == object.size && hash.finalize_reset()[..] != digest.0 {
                return Err(remote.corrupt(digest, object, 0..object.size));
            }
            Ok(bytes)
        };
        stream::iter(reads).buffered(READ_AHEAD).map(verify).boxed()
    }

    /// Evicts a range that failed verification, so that the next read downloads it again, and returns the error.
    pub(crate) fn corrupt(&self, digest: Digest, object: Object, range: Range<u64>) -> FilesError {
        self.evict(digest, range);
        self.failures.fetch_add(1, Relaxed);
        let why = health::corrupt(object.cluster, digest);
        self.health.note_damage(digest, &why);
        FilesError::Bucket(why)
    }

    pub(super) fn evict(&self, digest: Digest, range: Range<u64>) {
        self.cache
            .evict(digest, range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES));
    }

    /// Reads in a task of its own, so that a slow reader does not stall the others that share its download.
    fn read_block(
        self: &Arc<Self>,
        block: Block,
        object: Object,
        part: Range<usize>,
    ) -> impl Future<Output = Result<Bytes, FilesError>> + use<> {
        let remote = Arc::clone(self);
        async move {
            let (reading, wanted) = (Arc::clone(&remote), part.clone());
            if let Some(bytes) = blocking(move || Ok(reading.cache.read(block, wanted))).await? {
                remote.hits.fetch_add(1, Relaxed);
                return Ok(bytes.into());
            }
            let download = tokio::spawn(async move {
                let shared = remote.shared_download(block);
                shared
                    .get_or_init(|| remote.download(block, object))
                    .await
                    .clone()
            });
            let bytes = download
                .await
                .map_err(|error| FilesError::Io(error.to_string()))??;
            Ok(bytes.slice(part))
        }
    }

    fn shared_download(&self, block: Block) -> Arc<Download> {
        let mut downloads = self.downloads.lock().unwrap_or_else(PoisonError::into_inner);
        downloads.retain(|_, download| download.strong_count() > 0);
        let running = downloads.get(&block).and_then(Weak::upgrade);
        let download = running
            .filter(|download| !download.initialized())
            .unwrap_or_default();
        downloads.insert(block, Arc::downgrade(&download));
        download
    }

    async fn download(self: &Arc<Self>, block: Block, object: Object) -> Result<Bytes, FilesError> {
        let (digest, number) = block;
        let range = number * BLOCK_BYTES..object.size.min((number + 1) * BLOCK_BYTES);
        let began = Instant::now();
        let downloaded = self.get(digest, object, range).await;
        let bytes = downloaded.inspect_err(|_| {
            self.failures.fetch_add(1, Relaxed);
        })?;
        self.download_times.count(began.elapsed());
        let remote = Arc::clone(self);
        blocking(move || {
            if remote.room.check(BLOCK_BYTES).is_ok() {
                remote
                    .cache
                    .insert(block, &bytes, remote.settings.get().config.cache_bytes());
            }
            Ok(bytes)
        })
        .await
    }

    /// Requests a range of an object, and records a failure in the bucket's health.
    async fn get(&self, digest: Digest, object: Object, range: Range<u64>) -> Result<Bytes, FilesError> {
        let unusable = |error: anyhow::Error| {
            let why = format!("{error:#}");
            self.health.error.set(Some(why.clone()));
            FilesError::Bucket(why)
        };
        let bucket = self.bucket().map_err(unusable)?;
        let found = bucket.read_range(&path(object.cluster, digest), range).await;
        found.map_err(unusable)?.ok_or_else(|| {
            let why = health::missing(&bucket, object.cluster, digest);
            self.health.note_damage(digest, &why);
            FilesError::NotFound { digest, why }
        })
    }

    /// Applies a reduced cache limit. This function blocks.
    pub(super) fn trim_cache(&self) {
        self.cache.shrink_to(self.settings.get().config.cache_bytes());
    }

    pub(crate) fn status(&self) -> OffloadStatus {
        let Settings { config, bucket } = &*self.settings.get();
        let directory = directory(self.context.cluster.status().cluster_id);
        OffloadStatus {
            location: bucket.as_ref().map(|bucket| bucket.url_of(&directory)),
            recall: config.recall,
            after_s: config.after_s,
            error: self.health.problem(),
            cache_bytes: self.cache.bytes(),
            cache_bytes_max: config.cache_bytes(),
        }
    }

    pub(crate) fn metrics(&self) -> [Metric; 4] {
        [
            Metric::new(
                "onward_offload_cache_bytes",
                "Size of this node's cache of offloaded data, in bytes.",
                Reading::Gauge(self.cache.bytes()),
            ),
            Metric::new(
                "onward_offload_cache_hits_total",
                "Reads of offloaded data that the cache served.",
                Reading::Counter(self.hits.load(Relaxed)),
            ),
            Metric::new(
                "onward_offload_download_seconds",
                "Time to download one block of offloaded data after a cache miss.",
                Reading::Times(Box::new(self.download_times.times())),
            ),
            Metric::new(
                "onward_offload_read_failures_total",
                "Reads from the offload bucket that failed or returned corrupt data.",
                Reading::Counter(self.failures.load(Relaxed)),
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_split_at_block_boundaries() {
        let split = |range| Vec::from_iter(blocks(range));
        let size = BLOCK_BYTES as usize;
        assert_eq!(split(5..5), []);
        assert_eq!(split(5..9), [(0, 5..9)]);
        assert_eq!(split(BLOCK_BYTES..2 * BLOCK_BYTES), [(1, 0..size)]);
        assert_eq!(
            split(BLOCK_BYTES - 1..2 * BLOCK_BYTES + 1),
            [(0, size - 1..size), (1, 0..size), (2, 0..1)]
        );
    }
}

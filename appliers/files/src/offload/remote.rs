//! Reads offloaded content from the bucket, block by block and through the cache.

use super::cache::{Block, Cache};
use super::transfer::verify;
use super::{Config, SECTION};
use crate::incoming::blocking;
use crate::room::Room;
use crate::store::Store;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use onward_node::{FilesError, Histogram, Live, Metric, NodeContext, OffloadStatus, Reading};
use onward_s3::Bucket;
use onward_statemachine::every;
use onward_statemachine::files::Digest;
use onward_statemachine::files::bucket::{self, Object, State};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;
use tokio::sync::OnceCell;
use uuid::Uuid;

/// The unit of downloads and of the cache.
const BLOCK_BYTES: u64 = 1 << 20;
/// How many blocks a sequential read downloads concurrently.
const READ_AHEAD: usize = 4;
/// How many offloaded objects must be missing before the bucket counts as the wrong one.
const PROBES: usize = 3;

/// How many damaged objects are remembered.
const DAMAGED_MAX: usize = 1000;

const REPAIR: &str = "copy the file of that name from a backup into the bucket";

/// A download, which concurrent readers of the block share.
type Download = OnceCell<Result<Bytes, FilesError>>;

pub(crate) struct Remote {
    context: NodeContext,
    room: Arc<Room>,
    pub(super) settings: Live<Settings>,
    cache: Cache,
    downloads: Mutex<HashMap<Block, Weak<Download>>>,
    /// The objects that reads have found missing or corrupt, with the error.
    damaged: Mutex<BTreeMap<Digest, String>>,
    /// Why the bucket is unusable, as the last check or download found.
    pub(super) error: Live<Option<String>>,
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

fn bucket_error(error: &anyhow::Error) -> FilesError {
    FilesError::Bucket(format!("{error:#}"))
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
            damaged: Mutex::default(),
            error: Live::default(),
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
        self.damaged().clear();
        Ok(())
    }

    /// Waits for the next change of the settings.
    pub(super) async fn reconfigured(&self) {
        let before = self.settings.get();
        self.settings.until(|now| now.config != before.config).await;
    }

    fn bucket(&self) -> Result<Arc<Bucket>, FilesError> {
        self.settings.get().bucket.clone().ok_or_else(|| {
            let why =
                "this server has no working `offload.s3` settings; restore them, and check `onward settings`";
            FilesError::Bucket(why.to_owned())
        })
    }

    pub(crate) fn damaged(&self) -> MutexGuard<'_, BTreeMap<Digest, String>> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_damage(&self, digest: Digest, why: &str) {
        self.failures.fetch_add(1, Relaxed);
        let mut damaged = self.damaged();
        if damaged.len() < DAMAGED_MAX && damaged.insert(digest, why.to_owned()).is_none() {
            tracing::warn!(error = why, "an offloaded object is damaged");
        }
    }

    /// Forgets the damage of an object if it is intact again, or no longer needed.
    pub(super) async fn recheck(&self, digest: Digest) {
        if let Some(object) = self
            .object(digest)
            .filter(|object| object.state != State::Released)
        {
            let Ok(bucket) = self.bucket() else { return };
            if verify(&bucket, &path(object.cluster, digest), digest, object.size)
                .await
                .is_err()
            {
                return;
            }
            self.cache.evict(digest, 0..object.size.div_ceil(BLOCK_BYTES));
        }
        self.damaged().remove(&digest);
    }

    /// The object from which content can be read, if there is one.
    pub(crate) fn object(&self, digest: Digest) -> Option<Object> {
        let object = self.context.reader.read(|view| bucket::get(view, &digest));
        object.filter(|object| object.state.is_readable())
    }

    /// Whether an object exists and is not known to be corrupt.
    pub(super) async fn is_intact(&self, digest: Digest, object: Object) -> Result<bool, FilesError> {
        if !self.exists(digest, object).await? {
            self.note_damage(digest, &missing(&*self.bucket()?, object.cluster, digest));
        }
        Ok(!self.damaged().contains_key(&digest))
    }

    /// Whether the bucket has the whole object.
    async fn exists(&self, digest: Digest, object: Object) -> Result<bool, FilesError> {
        let last_byte = object.size.saturating_sub(1)..object.size;
        let found = self
            .bucket()?
            .read_range(&path(object.cluster, digest), last_byte)
            .await;
        Ok(found.map_err(|error| bucket_error(&error))?.is_some())
    }

    /// The bucket, after checking that it is reachable and has the data offloaded so far. Uploading to another bucket
    /// would split the data. `None` if no bucket is configured or needed.
    pub(super) async fn checked_bucket(&self, store: &Store) -> Result<Option<Arc<Bucket>>, FilesError> {
        // A lost object that has a local copy must not block its own repair.
        let is_needed = |(digest, object): &(Digest, Object)| {
            matches!(object.state, State::Stored | State::Recalling) && store.size(*digest).is_none()
        };
        let samples: Vec<_> = self.context.reader.read(|view| {
            let objects = every(|after| bucket::list(view, after, 100));
            objects
                .filter(|row| row.as_ref().map_or(true, is_needed))
                .take(PROBES)
                .collect()
        });
        let Some(&(first, Object { cluster, .. })) = samples.first() else {
            let bucket = self.settings.get().bucket.clone();
            if let Some(bucket) = &bucket {
                let probed = bucket.read_range("onward-probe", 0..1).await;
                probed.map_err(|error| bucket_error(&error))?;
            }
            return Ok(bucket);
        };
        for (digest, object) in samples {
            if self.exists(digest, object).await? {
                return self.bucket().map(Some);
            }
        }
        Err(FilesError::Bucket(missing(&*self.bucket()?, cluster, first)))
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
        self.cache
            .evict(digest, range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES));
        let why = format!(
            "object {} does not match its checksum; {REPAIR}",
            path(object.cluster, digest)
        );
        self.note_damage(digest, &why);
        FilesError::Bucket(why)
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
        let bucket = self.bucket()?;
        let range = number * BLOCK_BYTES..object.size.min((number + 1) * BLOCK_BYTES);
        let began = Instant::now();
        let found = bucket.read_range(&path(object.cluster, digest), range).await;
        let bytes = match found {
            Ok(Some(bytes)) => bytes,
            Ok(None) => {
                let why = missing(&bucket, object.cluster, digest);
                self.note_damage(digest, &why);
                return Err(FilesError::NotFound { digest, why });
            }
            Err(error) => {
                self.failures.fetch_add(1, Relaxed);
                self.error.set(Some(format!("{error:#}")));
                return Err(bucket_error(&error));
            }
        };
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

    /// Applies a reduced cache limit. This function blocks.
    pub(super) fn trim_cache(&self) {
        self.cache.shrink_to(self.settings.get().config.cache_bytes());
    }

    /// Why the bucket, or some of its objects, cannot be read.
    pub(super) fn problem(&self) -> Option<String> {
        if let Some(error) = &*self.error.get() {
            return Some(format!("cannot use the offload bucket: {error}"));
        }
        let damaged = self.damaged();
        let first = damaged.values().next()?;
        Some(format!(
            "offloaded objects are damaged ({} found): {first}",
            damaged.len()
        ))
    }

    pub(crate) fn status(&self) -> OffloadStatus {
        let Settings { config, bucket } = &*self.settings.get();
        let directory = directory(self.context.cluster.status().cluster_id);
        OffloadStatus {
            location: bucket.as_ref().map(|bucket| bucket.url_of(&directory)),
            recall: config.recall,
            after_s: config.after_s,
            error: self.problem(),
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

fn missing(bucket: &Bucket, cluster: Uuid, digest: Digest) -> String {
    format!(
        "{} does not exist or is truncated; check `offload.s3.bucket` and `offload.s3.prefix`, or {REPAIR}",
        bucket.url_of(&path(cluster, digest))
    )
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

//! Replicates file content to every member.
//!
//! The Raft log records only the digest and size of the content, and the references to it. The content itself is
//! stored under `files` in each node's data directory. An upload is streamed to the other voters as it arrives, and
//! is durable once a majority has written it to disk. [`keep`] ensures that every member eventually has all
//! referenced content and removes the rest. The exception is content that was moved to a bucket by [`offload`].
//!
//! Only verified content is served: the digest and size are checked before a file is moved into place. Transfers
//! between members use the authenticated peer connections.

mod import;
mod incoming;
mod keep;
mod members;
pub mod offload;
mod reading;
mod room;
mod source;
mod spread;
mod store;
mod wire;

pub use import::{digest, import};

use incoming::{Incoming, blocking};
pub use keep::Replication;
use offload::remote::Remote;
use onward_node::{
    BoxFuture, Cluster, FilePieces, FileStore, Files, FilesError, Live, Members, Metric, NodeContext,
    OffloadStatus, Reader, Reading, Upload, UploadHeader,
};
use onward_statemachine::NodeId;
use onward_statemachine::files::{self, Digest};
use onward_statemachine::objects::SegmentRange;
use room::Room;
use serde::{Deserialize, Serialize};
use source::Source;
use spread::Spread;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use store::Store;

/// How long to wait for another fetch of the same content.
const FETCH_PATIENCE: Duration = Duration::from_secs(3600);

/// The settings for the files that the cluster stores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The maximum total size of all files, in MiB, the same on each node; without it, the disks are the limit.
    pub quota_mib: Option<u64>,
}

impl Config {
    pub fn is_default(&self) -> bool {
        *self == Config::default()
    }
}

/// The content of a node.
pub struct Content {
    store: Arc<Store>,
    room: Arc<Room>,
    members: Arc<dyn Members>,
    reader: Arc<dyn Reader>,
    cluster: Arc<dyn Cluster>,
    config: Live<Config>,
    remote: Arc<Remote>,
    /// The number of files whose content is not here yet.
    missing: AtomicU64,
    /// The last revision at which no content was missing.
    complete_at: AtomicU64,
    /// A reference to this value, for the uploads and readers that it hands out.
    itself: std::sync::Weak<Content>,
}

/// Opens the folder of a node: the store, and the applier that keeps it.
///
/// # Errors
/// Where the folder cannot be made or read.
pub fn open(
    config: &Live<Config>,
    data_dir: &Path,
    context: &NodeContext,
    members: Arc<dyn Members>,
) -> io::Result<(Arc<Content>, Replication)> {
    let store = Store::open(data_dir)?;
    let room = Arc::new(Room {
        dir: store.dir().to_owned(),
        cluster: Arc::clone(&context.cluster),
    });
    let remote = Remote::open(data_dir, context, Arc::clone(&room))?;
    let content = Arc::new_cyclic(|itself| Content {
        remote,
        store,
        room,
        members,
        reader: Arc::clone(&context.reader),
        cluster: Arc::clone(&context.cluster),
        config: config.clone(),
        missing: AtomicU64::new(0),
        complete_at: AtomicU64::new(0),
        itself: itself.clone(),
    });
    members::serve(&content);
    Ok((content.clone(), Replication::new(content)))
}

impl Content {
    /// Applies the settings for offloading. On an error, the previous settings stay in force.
    pub fn configure_offload(&self, config: &offload::Config) -> anyhow::Result<()> {
        self.remote.configure(config)
    }

    fn itself(&self) -> Arc<Content> {
        self.itself.upgrade().expect("whoever calls it holds it")
    }

    /// The other members, the last to be asked first: each node begins with a different one.
    fn others(&self) -> Vec<NodeId> {
        let status = self.cluster.status();
        let mut others: Vec<_> = status.members.iter().map(|member| member.id).collect();
        others.sort_unstable();
        let place = others.iter().position(|id| *id == status.node);
        others.rotate_left(place.unwrap_or_default());
        others.extend(status.observers.iter().map(|observer| observer.id));
        // This node's own site is asked first.
        if self.cluster.is_observer() {
            others.rotate_left(status.members.len());
        }
        others.retain(|id| *id != status.node);
        others
    }

    fn is_referred(&self, digest: Digest) -> bool {
        self.size(digest).is_some()
    }

    /// The size of content that the log refers to.
    fn size(&self, digest: Digest) -> Option<u64> {
        let content = self.reader.read(|view| files::content(view, &digest));
        content.map(|content| content.size)
    }

    /// Content that is here and whole.
    async fn open(&self, digest: Digest) -> Result<Option<Source>, FilesError> {
        match members::open(&self.store, digest).await {
            Ok(source) => {
                let size = self.size(digest);
                Ok(Some(source).filter(|source| size.is_none_or(|size| size == source.size)))
            }
            Err(FilesError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fetches content from the bucket or another member.
    async fn fetch(&self, digest: Digest, size: u64) -> Result<(), FilesError> {
        // Another fetch may be under way.
        drop(self.store.claim(digest, FETCH_PATIENCE).await);
        if self.store.size(digest) == Some(size) {
            return Ok(());
        }
        let mut incoming = Incoming::resume(&self.store, &self.room, digest, size, members::PATIENCE).await?;
        if incoming.from < size {
            let mut source = reading::Reading::begin(self.itself(), digest, incoming.from).await?;
            while let Some(piece) = source.next().await {
                incoming.write(piece?).await?;
            }
        }
        incoming.finish().await.map(drop)
    }

    /// Waits until a majority has the content that this node has just stored.
    async fn spread(
        &self,
        spread: Option<Spread>,
        (digest, size): (Digest, u64),
    ) -> Result<(Digest, u64), FilesError> {
        let whole = members::open(&self.store, digest).await?;
        let spread = spread.unwrap_or_else(|| Spread::begin(&self.members, &*self.cluster, digest, &whole));
        let mut majority = std::pin::pin!(spread.majority(&whole));
        // This node counts toward the majority, so its copy must outlast a slow transfer.
        loop {
            if let Ok(done) = tokio::time::timeout(store::GRACE / 6, &mut majority).await {
                return done.map(|()| (digest, size));
            }
            let store = Arc::clone(&self.store);
            blocking(move || {
                store
                    .put_off(digest, size)
                    .map_err(|error| incoming::failed(&error))
            })
            .await?;
        }
    }
}

impl Files for Content {
    fn quota(&self) -> Option<u64> {
        self.config.get().quota_mib.map(|mib| mib.saturating_mul(1 << 20))
    }

    fn path(&self, digest: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>> {
        Box::pin(async move {
            let Some(size) = self.size(digest) else {
                let why = "the cluster has no record of a file with this digest".to_owned();
                return Err(FilesError::NotFound { digest, why });
            };
            self.fetch(digest, size).await?;
            Ok(self.store.path(digest))
        })
    }

    fn keep(&self, digest: Digest, size: u64) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(async move {
            let store = Arc::clone(&self.store);
            let look = move || {
                store
                    .put_off(digest, size)
                    .map_err(|error| incoming::failed(&error))
            };
            if !blocking(look).await? {
                self.fetch(digest, size).await?;
            }
            self.spread(None, (digest, size)).await.map(drop)
        })
    }

    fn add<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>> {
        Box::pin(async move {
            let path = path.to_owned();
            let opened = blocking(move || {
                let opened = File::open(&path).and_then(|file| {
                    let size = file.metadata()?.len();
                    Ok(Source::whole(file, size))
                });
                opened.map_err(|error| FilesError::Io(format!("{}: {error}", path.display())))
            });
            let mut source = opened.await?;
            let announced = UploadHeader {
                size: Some(source.size),
                ..UploadHeader::default()
            };
            let mut incoming = Incoming::begin(&self.store, &self.room, announced, Duration::ZERO).await?;
            let mut at = 0;
            while let Some(piece) = source.piece(at).await? {
                at += piece.len() as u64;
                incoming.write(piece).await?;
            }
            self.spread(None, incoming.finish().await?).await
        })
    }
}

impl FileStore for Content {
    fn local_size(&self, digest: Digest) -> Option<u64> {
        self.store.size(digest)
    }

    fn pause_cleanup(&self) {
        self.store.pause_removal();
    }

    fn replicated(&self) -> onward_node::Replicated {
        onward_node::Replicated {
            revision: onward_statemachine::Revision(self.complete_at.load(Relaxed)),
            missing: self.missing.load(Relaxed),
        }
    }

    fn received(&self, digest: Digest) -> BoxFuture<'_, u64> {
        Box::pin(async move {
            // Knowing a digest does not prove having the content: content that others have put must be sent in full.
            if self.is_referred(digest) {
                return 0;
            }
            // An interrupted upload may still be writing for a moment; beside another active upload, start from the
            // beginning.
            if self.store.claim(digest, members::PATIENCE).await.is_none() {
                return 0;
            }
            let store = Arc::clone(&self.store);
            let look = move || Ok(store.size(digest).unwrap_or_else(|| store.partial_size(digest)));
            blocking(look).await.unwrap_or_default()
        })
    }

    fn receive(&self, announced: UploadHeader) -> BoxFuture<'_, Result<Box<dyn Upload>, FilesError>> {
        Box::pin(async move {
            let UploadHeader { digest, size, from } = announced;
            if from > 0 && digest.is_none_or(|digest| self.is_referred(digest)) {
                return Err(FilesError::OffsetDiffers { from, received: 0 });
            }
            let incoming = Incoming::begin(&self.store, &self.room, announced, members::PATIENCE).await?;
            let begun = digest.zip(incoming.source.clone()).filter(|_| size.is_some());
            let spread =
                begun.map(|(digest, source)| Spread::begin(&self.members, &*self.cluster, digest, &source));
            let content = self.itself();
            Ok(Box::new(Receiving {
                content,
                incoming,
                spread,
            }) as Box<dyn Upload>)
        })
    }

    fn read(&self, digest: Digest, from: u64) -> BoxFuture<'_, Result<Box<dyn FilePieces>, FilesError>> {
        Box::pin(async move {
            let reading = reading::Reading::begin(self.itself(), digest, from).await?;
            Ok(Box::new(reading) as Box<dyn FilePieces>)
        })
    }

    fn read_record(&self, range: SegmentRange) -> BoxFuture<'_, Result<Vec<u8>, FilesError>> {
        Box::pin(async move {
            let SegmentRange {
                segment,
                offset,
                length,
                digest,
            } = range;
            if let Some(object) = self.remote.object(segment)
                && self.store.size(segment).is_none()
            {
                let read = self.remote.read(segment, object, offset..offset + length).await;
                let bytes = read.map_err(|error| match error {
                    FilesError::NotFound { why, .. } => FilesError::Bucket(why),
                    error => error,
                })?;
                if Digest::of(&bytes) != digest {
                    return Err(self.remote.corrupt(segment, object, offset..offset + length));
                }
                return Ok(bytes);
            }
            let source = reading::Reading::begin(self.itself(), segment, offset).await?;
            let bytes = source.take(length).await?;
            if Digest::of(&bytes) != digest {
                return Err(FilesError::Io(format!(
                    "the stored file {segment} is corrupt; run `onward verify`"
                )));
            }
            Ok(bytes)
        })
    }

    fn offload_status(&self) -> OffloadStatus {
        self.remote.status()
    }

    fn metrics(&self) -> Vec<Metric> {
        let total = self.reader.read(files::total);
        let mut metrics = vec![
            Metric::new(
                "onward_files_bytes",
                "Total size of all stored files in bytes. Identical content is counted once.",
                Reading::Gauge(total.bytes),
            ),
            Metric::new(
                "onward_files_missing",
                "Number of distinct files that this node has not fetched yet.",
                Reading::Gauge(self.missing.load(Relaxed)),
            ),
        ];
        metrics.extend(self.remote.metrics());
        metrics
    }
}

/// An upload that is forwarded to the other members while it comes in.
struct Receiving {
    content: Arc<Content>,
    incoming: Incoming,
    spread: Option<Spread>,
}

impl Upload for Receiving {
    fn write(&mut self, bytes: bytes::Bytes) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(self.incoming.write(bytes))
    }

    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(Digest, u64), FilesError>> {
        Box::pin(async move {
            let kept = self.incoming.finish().await?;
            self.content.spread(self.spread, kept).await
        })
    }
}

//! Files of any size, whose content is stored on every member or in the offload bucket.

use crate::{BoxFuture, Metric};
use bytes::Bytes;
use onward_statemachine::files::Digest;
use onward_statemachine::objects::{RecordData, SegmentRange};
use onward_statemachine::{NodeId, Revision};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Why content could not be fetched or stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilesError {
    /// No reachable member has the content.
    #[error("the file with digest {digest} was not found on any reachable member: {why}")]
    NotFound { digest: Digest, why: String },
    /// The content would leave less than the reserve on the disk.
    #[error(
        "not enough disk space on node {node} for {size} more bytes ({} MiB free, {} MiB reserved); free \
         up space or enlarge the disk",
        free_bytes >> 20, reserve_bytes >> 20
    )]
    NoRoom {
        node: NodeId,
        size: u64,
        free_bytes: u64,
        reserve_bytes: u64,
    },
    /// The received content differs from the announced digest. None of it is kept.
    #[error("digest mismatch: expected {expected}, received {found}; restart the upload from the beginning")]
    DigestDiffers { expected: Digest, found: Digest },
    /// The received size differs from the announced size.
    #[error("size mismatch: expected {expected} bytes, received {found}")]
    SizeDiffers { expected: u64, found: u64 },
    /// The upload cannot resume at that offset.
    #[error("cannot resume the upload at offset {from}: this node has received {received} bytes")]
    OffsetDiffers { from: u64, received: u64 },
    /// The content is on this node, but not on enough others. A retry does not resend what they have.
    #[error("the file was stored on only {have} of {voters} members ({} required): {why}", voters / 2 + 1)]
    NoMajority { have: usize, voters: usize, why: String },
    /// The content is in the offload bucket, which cannot be read.
    #[error("cannot read offloaded data: {0}")]
    Bucket(String),
    /// A disk or network error.
    #[error("{0}")]
    Io(String),
}

/// File content for other areas. They refer in the log to content that they keep: by a file's name, or by `Hold` and
/// `Release` of [`onward_statemachine::files::Command`], which fit into one batch with commands of their own.
pub trait Files: Send + Sync + 'static {
    /// Where content lies on this node; it is fetched from another member if it is not here yet. The file never changes, and
    /// must not be written. It stays for as long as the log refers to it.
    fn path(&self, digest: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>>;

    /// Ensures that a majority of the members keeps content for at least an hour, even if it is released. This prevents
    /// its removal before the log refers to it in another place.
    fn keep(&self, digest: Digest, size: u64) -> BoxFuture<'_, Result<(), FilesError>>;

    /// Takes a copy of a file, and answers with its digest and size once a majority of the members has it on disk. The log
    /// has to refer to it within an hour.
    fn add<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>>;

    /// The most that all content may take, in bytes.
    fn quota(&self) -> Option<u64> {
        None
    }
}

/// The metadata announced before an upload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UploadHeader {
    /// The digest of the content; without it, an interrupted upload cannot resume.
    pub digest: Option<Digest>,
    pub size: Option<u64>,
    /// The offset to resume at: earlier bytes are stored already and are not sent again.
    pub from: u64,
}

/// The content of this node, for the servers that serve it.
pub trait FileStore: Files {
    /// The bytes received of an interrupted upload.
    fn received(&self, digest: Digest) -> BoxFuture<'_, u64>;

    /// Begins or resumes an upload.
    fn receive(&self, announced: UploadHeader) -> BoxFuture<'_, Result<Box<dyn Upload>, FilesError>>;

    /// The bytes of content from an offset on; from another member while it is not here.
    fn read(&self, digest: Digest, from: u64) -> BoxFuture<'_, Result<Box<dyn FilePieces>, FilesError>>;

    /// The data of a ZODB record, verified against its digest.
    fn read_record(&self, range: SegmentRange) -> BoxFuture<'_, Result<Vec<u8>, FilesError>>;

    /// The size of content that is on this node, even if nothing refers to it any more.
    fn local_size(&self, _digest: Digest) -> Option<u64> {
        None
    }

    /// Keeps this node from deleting unreferenced content for the next minute.
    fn pause_cleanup(&self) {}

    fn offload_status(&self) -> OffloadStatus;

    fn metrics(&self) -> Vec<Metric>;

    /// How far the replication of content to this node has come.
    fn replicated(&self) -> Replicated {
        Replicated::default()
    }
}

impl dyn FileStore {
    /// As [`FileStore::read`]. While a backup is read, the content that it has yet to copy stays, even if it is released.
    pub async fn read_for_backup(
        self: Arc<Self>,
        digest: Digest,
        from: u64,
    ) -> Result<Box<dyn FilePieces>, FilesError> {
        self.pause_cleanup();
        let pieces = self.read(digest, from).await?;
        Ok(Box::new(BackupPieces { store: self, pieces }))
    }

    /// The bytes of a ZODB record, wherever they are stored.
    pub async fn resolve(&self, data: RecordData) -> Result<Vec<u8>, FilesError> {
        match data {
            RecordData::Inline(bytes) => Ok(bytes),
            RecordData::InSegment(range) => self.read_record(range).await,
        }
    }
}

struct BackupPieces {
    store: Arc<dyn FileStore>,
    pieces: Box<dyn FilePieces>,
}

impl FilePieces for BackupPieces {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>> {
        self.store.pause_cleanup();
        self.pieces.next()
    }
}

/// One server's access to the offload bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OffloadStatus {
    /// The URL of the cluster's directory in the bucket, if a bucket is configured.
    pub location: Option<String>,
    pub recall: bool,
    pub after_s: u64,
    /// Why the bucket, or some of its objects, cannot be read.
    pub error: Option<String>,
    pub cache_bytes: u64,
    pub cache_bytes_max: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Replicated {
    /// This node has all content that the log referred to at this revision.
    pub revision: Revision,
    /// How many files it still has to fetch.
    pub missing: u64,
}

/// An upload under way. Dropping it aborts it; the received part of announced content stays for a day.
pub trait Upload: Send {
    fn write(&mut self, bytes: Bytes) -> BoxFuture<'_, Result<(), FilesError>>;

    /// Answers with digest and size once a majority of the members has all of it on disk.
    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(Digest, u64), FilesError>>;
}

/// A stream of content.
pub trait FilePieces: Send + 'static {
    /// The next bytes; `None` at the end.
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>>;
}

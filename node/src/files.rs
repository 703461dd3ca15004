//! Files of any size, whose bytes lie beside the log on every member.

use crate::{BoxFuture, Metric};
use bytes::Bytes;
use onward_statemachine::NodeId;
use onward_statemachine::files::Digest;
use std::path::{Path, PathBuf};

/// Why content could not be had, or kept.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilesError {
    /// No member that answers has it.
    #[error("no member that answers has the content {digest}: {why}")]
    NotFound { digest: Digest, why: String },
    /// It would leave less than the reserve on the disk.
    #[error(
        "{size} more bytes do not fit on the disk of node {node}: {} MiB are free, and {} MiB are kept in reserve. Remove \
         what is not needed, or enlarge the disk",
        free_bytes >> 20, reserve_bytes >> 20
    )]
    NoRoom {
        node: NodeId,
        size: u64,
        free_bytes: u64,
        reserve_bytes: u64,
    },
    /// What came is not what was announced. Nothing of it is kept.
    #[error("the content that came has the digest {found}, not {expected}: send it again from the beginning")]
    DigestDiffers { expected: Digest, found: Digest },
    /// More or less came than was announced.
    #[error("{found} bytes came, and {expected} were announced")]
    SizeDiffers { expected: u64, found: u64 },
    /// The upload cannot go on from there.
    #[error("this node has {received} bytes of the content, and the upload was to go on after {from}")]
    OffsetDiffers { from: u64, received: u64 },
    /// It is on this node, and not on enough others. Trying again sends nothing that is there.
    #[error("{have} of {voters} members have the content, and {} are needed: {why}", voters / 2 + 1)]
    NoMajority { have: usize, voters: usize, why: String },
    /// The disk, or the network.
    #[error("{0}")]
    Io(String),
}

/// Content for other areas. What they keep, they refer to in the log: by a file's name, or by `Hold` and `Release` of
/// [`onward_statemachine::files::Command`], which fit into one batch with commands of their own.
pub trait Files: Send + Sync + 'static {
    /// Where content lies on this node; it is fetched from another member if it is not here yet. The file never changes, and
    /// must not be written. It stays for as long as the log refers to it.
    fn path(&self, digest: Digest) -> BoxFuture<'_, Result<PathBuf, FilesError>>;

    /// Sees to it that a majority of the members has content for an hour at least, whoever lets go of it. Before the log refers
    /// to content in another place, this keeps it from being removed meanwhile.
    fn keep(&self, digest: Digest, size: u64) -> BoxFuture<'_, Result<(), FilesError>>;

    /// Takes a copy of a file, and answers with its digest and size once a majority of the members has it on disk. The log
    /// has to refer to it within an hour.
    fn add<'a>(&'a self, path: &'a Path) -> BoxFuture<'a, Result<(Digest, u64), FilesError>>;
}

/// What an upload says of itself beforehand.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UploadHeader {
    /// Without it, the upload cannot go on after a break.
    pub digest: Option<Digest>,
    pub size: Option<u64>,
    /// How much of it is there already and does not come again.
    pub from: u64,
}

/// The content of this node, for those who serve it.
pub trait FileStore: Files {
    /// How much there is of an upload that broke off, in bytes.
    fn received(&self, digest: Digest) -> BoxFuture<'_, u64>;

    /// Begins an upload, or goes on with one.
    fn receive(&self, announced: UploadHeader) -> BoxFuture<'_, Result<Box<dyn Upload>, FilesError>>;

    /// The bytes of content from an offset on; from another member while it is not here.
    fn read(&self, digest: Digest, from: u64) -> BoxFuture<'_, Result<Box<dyn FilePieces>, FilesError>>;

    /// The most that all content may take, in bytes.
    fn quota(&self) -> Option<u64>;

    fn metrics(&self) -> Vec<Metric>;
}

/// An upload under way. Dropping it breaks it off; what came of announced content stays for a day.
pub trait Upload: Send {
    fn write(&mut self, bytes: Bytes) -> BoxFuture<'_, Result<(), FilesError>>;

    /// Answers with digest and size once a majority of the members has all of it on disk.
    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<(Digest, u64), FilesError>>;
}

/// Content on its way.
pub trait FilePieces: Send + 'static {
    /// The next bytes; `None` at the end.
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, FilesError>>>;
}

//! The objects of the git repositories that the cluster keeps. Their refs are in the log.

use crate::{BoxFuture, CallError};
use onward_statemachine::deployments::apps::{Name, SourceId};
use onward_statemachine::files::Digest;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use tokio::io::AsyncRead;

pub type Bytestream = Pin<Box<dyn AsyncRead + Send>>;

/// A pack that a majority of the members has. The log has to refer to it within an hour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pack {
    pub digest: Digest,
    pub size: u64,
    /// The earlier packs whose objects it has too.
    pub instead_of: Vec<Digest>,
}

/// A push whose pack is about to be read.
pub struct IncomingPush {
    pub pack: Bytestream,
    /// The new values of the refs. With the pack, the repository must have every object that they reach.
    pub tips: Vec<SourceId>,
    /// The tips that will be deployed. Their trees are checked against the size limits, and described.
    pub deployed: BTreeSet<SourceId>,
    /// The names to look for at the top of those trees.
    pub names: &'static [&'static str],
    /// The bytes that are left of the quota for files, if there is one.
    pub quota_left: Option<u64>,
    /// Whether the client's clone lacks older history.
    pub is_shallow: bool,
}

/// What a commit has at the top of its tree.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// Those of [`IncomingPush::names`] that exist.
    pub names: BTreeSet<String>,
    /// Empty if the file is missing or too large.
    pub package_json: Vec<u8>,
}

/// What came with a push.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Received {
    /// `None` where the repository had all objects.
    pub pack: Option<Pack>,
    /// The tips that are commits, and not annotated tags, trees or blobs.
    pub commits: BTreeSet<SourceId>,
    /// For the commits among [`IncomingPush::deployed`].
    pub contents: BTreeMap<SourceId, Contents>,
}

/// Works on this node's copies of the repositories. Errors are for whoever pushes or fetches.
pub trait Repositories: Send + Sync + 'static {
    /// Checks the pack of a push, and stores it on a majority of the members.
    fn receive<'a>(&'a self, app: &'a Name, push: IncomingPush)
    -> BoxFuture<'a, Result<Received, CallError>>;

    /// The answer of git-upload-pack(1) to one request, which may be compressed; without one, its advertisement.
    fn upload<'a>(
        &'a self,
        app: &'a Name,
        is_version_2: bool,
        request: Option<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Bytestream, CallError>>;
}

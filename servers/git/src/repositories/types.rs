//! The input and the result of receiving a pack.

use crate::ByteStream;
use onward_node::SourceFiles;
use onward_statemachine::deployments::apps::SourceId;
use onward_statemachine::files::Digest;
use std::collections::{BTreeMap, BTreeSet};

/// A pack that a majority of the members has. The log has to refer to it within an hour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pack {
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    /// The earlier packs whose objects it has too.
    pub(crate) instead_of: Vec<Digest>,
}

/// A push whose pack is about to be read.
pub(crate) struct IncomingPush {
    pub(crate) pack: ByteStream,
    /// The new values of the refs. With the pack, the repository must have every object that they reach.
    pub(crate) tips: Vec<SourceId>,
    /// The tips that will be deployed. Their trees are checked against the size limits, and described.
    pub(crate) deployed: BTreeSet<SourceId>,
    /// The names to look for at the top of those trees.
    pub(crate) names: &'static [&'static str],
    /// The app's subdirectory of those trees.
    pub(crate) directory: Option<String>,
    /// The bytes that are left of the quota for files, if there is one.
    pub(crate) quota_left: Option<u64>,
    /// Whether the client's clone lacks older history.
    pub(crate) is_shallow: bool,
}

/// What a commit has at the top of its tree.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// Those of [`IncomingPush::names`] that exist.
    pub(crate) names: BTreeSet<String>,
    /// Empty if the file is missing or too large.
    pub(crate) package_json: Vec<u8>,
    /// The files that configure the app, or why `onward.yaml` cannot be read.
    pub(crate) files: Option<Result<SourceFiles, String>>,
}

/// What came with a push.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Received {
    /// `None` where the repository had all objects.
    pub(crate) pack: Option<Pack>,
    /// The tips that are commits, and not annotated tags, trees or blobs.
    pub(crate) commits: BTreeSet<SourceId>,
    /// For the commits among [`IncomingPush::deployed`].
    pub(crate) contents: BTreeMap<SourceId, Contents>,
}

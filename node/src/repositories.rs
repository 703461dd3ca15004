//! The objects of the git repositories that the cluster keeps. Their refs are in the log.

use crate::BoxFuture;
use onward_statemachine::deployments::apps::{Name, SourceId};
use onward_statemachine::files::Digest;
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

/// What came with a push.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Received {
    /// `None` where the repository had all objects.
    pub pack: Option<Pack>,
    /// The names at the top of the first commit's tree.
    pub files: Vec<String>,
}

/// Works on this node's copies of the repositories. Errors are for whoever pushes or fetches.
pub trait Repositories: Send + Sync + 'static {
    /// Takes a pack, with which the repository has to have all that `commits` lead to.
    fn receive<'a>(
        &'a self,
        app: &'a Name,
        pack: Bytestream,
        commits: &'a [SourceId],
    ) -> BoxFuture<'a, Result<Received, String>>;

    /// The answer of git-upload-pack(1) to one request, which may be compressed; without one, its advertisement.
    fn upload<'a>(
        &'a self,
        app: &'a Name,
        is_version_2: bool,
        request: Option<Vec<u8>>,
    ) -> BoxFuture<'a, Result<Bytestream, String>>;
}

//! Access to the repositories that the cluster hosts (`onward:APP`).

use crate::GitError;
use onward_node::BoxFuture;
use onward_statemachine::deployments::apps::Name;
use std::path::PathBuf;

/// Provides local mirrors of hosted repositories, so that the client can fetch from them without reading the log.
pub trait HostedRepositories: std::fmt::Debug + Send + Sync {
    /// The absolute path of an up-to-date bare repository, which the caller must not change.
    fn mirror<'a>(&'a self, app: &'a Name) -> BoxFuture<'a, Result<PathBuf, GitError>>;

    /// Removes the temporary files of an earlier process of this node.
    fn clean(&self);

    /// Removes the mirrors of deleted repositories.
    fn prune(&self) -> BoxFuture<'_, ()>;
}

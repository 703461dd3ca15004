//! The errors that become an HTTP status. Git does not show these, so most refusals are sent within the protocol instead.

use crate::Service;
use onward_runner_git::GitError;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "query parameter `service` takes `{}` or `{}`",
        Service::ReceivePack,
        Service::UploadPack
    )]
    UnknownService,
    #[error("this route is for git, which sends `application/x-{0}-request`")]
    MediaType(Service),
    #[error("the body is refused: {0}")]
    Body(std::io::Error),
    #[error(
        "too many {what} in progress on this node (maximum {total_max}, and {client_max} for one client); retry in a moment"
    )]
    Overloaded {
        what: &'static str,
        total_max: usize,
        client_max: usize,
    },
    #[error("this node keeps no repositories")]
    NoRepositories,
    #[error(transparent)]
    Repository(#[from] GitError),
}

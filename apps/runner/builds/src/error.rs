//! Why a build failed, and whether a retry can succeed.

use onward_node::FilesError;
use onward_runner_drivers::container::EngineError;
use onward_runner_git::GitError;
use onward_runner_host::archive::ArchiveError;

/// Why a build failed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The source could not be fetched.
    #[error(transparent)]
    Git(#[from] GitError),
    /// Its folder could not be written.
    #[error("{what}: {error}")]
    Io { what: String, error: std::io::Error },
    /// The container engine does not answer, or refuses.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// An image is not there.
    #[error(
        "cannot get image {image}: {reason}; the image must be in a registry that all nodes can reach, or \
         already present on every node (check with `docker images`)"
    )]
    Image { image: String, reason: String },
    /// The archive cannot be unpacked.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The archive is not there.
    #[error(
        "source archive `{name}` ({reference}) not found in the cluster's files; upload it with `onward \
         deploy APP --from DIR`"
    )]
    NoArchive { name: String, reference: String },
    /// The content of the archive could not be had.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// The Dockerfile is missing.
    #[error("Dockerfile `{0}` not found in the source; check the app's `dockerfile` field")]
    Dockerfile(String),
    /// The source asks for what cannot be done.
    #[error("{0}")]
    Source(String),
    /// No version of a language on this node satisfies the source.
    #[error("{0}")]
    Runtime(String),
    /// The disk of the container engine is full.
    #[error(
        "the container runtime is out of disk space, even after removing the images of old releases; check \
         usage with `docker system df` and free space with `docker system prune`"
    )]
    EngineFull,
    /// The build command failed.
    #[error("the build command {how}")]
    Command {
        /// How the command ended, and its last output.
        how: String,
    },
}

impl BuildError {
    /// Whether trying again would most likely end the same way.
    pub fn is_permanent(&self) -> bool {
        match self {
            BuildError::Git(error) => error.is_permanent(),
            BuildError::Archive(error) => error.is_permanent(),
            BuildError::Io { .. }
            | BuildError::Engine(_)
            | BuildError::Image { .. }
            | BuildError::EngineFull
            | BuildError::Files(_) => false,
            BuildError::Command { .. }
            | BuildError::Dockerfile(_)
            | BuildError::Source(_)
            | BuildError::Runtime(_)
            | BuildError::NoArchive { .. } => true,
        }
    }

    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |error| BuildError::Io { what, error }
    }
}

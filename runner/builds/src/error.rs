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
        "image {image} cannot be had: {reason}; an image that a node has itself, as `docker images` shows it, has to be on each \
         node, or in a registry that all reach"
    )]
    Image { image: String, reason: String },
    /// The archive cannot be unpacked.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The archive is not there.
    #[error(
        "the file `{name}` of the cluster does not have the source that is to be deployed ({reference}): put it there, as \
         `onward deploy APP --from FOLDER` does"
    )]
    NoArchive { name: String, reference: String },
    /// The content of the archive could not be had.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// The Dockerfile is missing.
    #[error("the source has no file `{0}`, which `dockerfile` names")]
    Dockerfile(String),
    /// The source asks for what cannot be done.
    #[error("{0}")]
    Source(String),
    /// The disk of the container engine is full.
    #[error(
        "the container engine has no space left on its disk, though the images of old releases are removed from it: \
         `docker system df` shows what takes the room, and `docker system prune` frees some"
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
            | BuildError::NoArchive { .. } => true,
        }
    }

    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |error| BuildError::Io { what, error }
    }
}

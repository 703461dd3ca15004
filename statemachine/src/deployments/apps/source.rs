//! The source of an app: a repository, an image or an archive.

use super::{Name, Refusal, archive, container, validate};
use crate::compat;
use serde::{Deserialize, Serialize};

/// The ref of an image without a tag, and of the present content of an archive.
pub(super) const LATEST: &str = "latest";

/// How the URLs of the repositories begin that the cluster keeps; the name of an app follows.
const PUSHED: &str = "onward:";

/// Where the code of an app comes from. `reference` is deployed when a deploy names no other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "compat::Source", into = "compat::Source")]
pub enum Source {
    /// A Git repository at a branch, tag, full ref name or commit. `url` is an `https://`, `ssh://`, `git://` or `file://` URL,
    /// `user@host:path`, an absolute path, or `onward:APP`; never with a password.
    Repository { url: String, reference: String },
    /// An image of a registry, at a tag or digest.
    Image { name: String, reference: String },
    /// A tar archive among the files of the cluster, at [`LATEST`] or a digest.
    Archive { file: String, reference: String },
}

impl Source {
    /// Parses an image source, `NAME[:TAG][@sha256:DIGEST]`; the digest takes precedence over the tag.
    pub fn of_image(image: &str) -> Self {
        let (named, digest) = match image.split_once('@') {
            Some((named, digest)) => (named, Some(digest)),
            None => (image, None),
        };
        // The colon before a slash is that of a port.
        let (name, tag) = match named.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, tag),
            _ => (named, LATEST),
        };
        Source::Image {
            name: name.to_owned(),
            reference: digest.unwrap_or(tag).to_owned(),
        }
    }

    /// The archive in a file of the cluster, with the content that it has at a deploy.
    pub fn of_archive(file: &str) -> Self {
        Source::Archive {
            file: file.to_owned(),
            reference: LATEST.to_owned(),
        }
    }

    /// The ref that is deployed when a deploy names none.
    pub fn reference(&self) -> &str {
        match self {
            Source::Repository { reference, .. }
            | Source::Image { reference, .. }
            | Source::Archive { reference, .. } => reference,
        }
    }

    /// A branch of the repository that the cluster keeps for an app.
    pub fn of_pushes(app: &Name, branch: &str) -> Self {
        Source::Repository {
            url: format!("{PUSHED}{app}"),
            reference: branch.to_owned(),
        }
    }

    /// The URL of the repository.
    pub fn repository(&self) -> Option<&str> {
        match self {
            Source::Repository { url, .. } => Some(url),
            _ => None,
        }
    }

    /// The app whose repository in the cluster this is.
    pub fn pushed_to(&self) -> Option<Name> {
        pushed_to(self.repository()?)
    }

    /// The name of the image, without its tag.
    pub fn image(&self) -> Option<&str> {
        match self {
            Source::Image { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The name of the image with its tag or digest.
    pub fn full_image(&self) -> Option<String> {
        Some(container::at(self.image()?, self.reference()))
    }

    /// The name of the file that has the archive.
    pub fn archive(&self) -> Option<&str> {
        match self {
            Source::Archive { file, .. } => Some(file),
            _ => None,
        }
    }

    /// Checks that a ref has the form which this kind of source takes.
    pub fn check_reference(&self, reference: &str) -> Result<(), Refusal> {
        match self {
            Source::Repository { .. } => validate::check_reference(reference),
            Source::Image { .. } => container::check_reference(reference),
            Source::Archive { .. } => archive::check_reference(reference),
        }
    }
}

/// The app whose repository in the cluster a URL names.
pub fn pushed_to(url: &str) -> Option<Name> {
    url.strip_prefix(PUSHED).map(|app| Name(app.to_owned()))
}

//! Which content belongs to which image.
//!
//! The holder `image/APP/BUILD/blobs` keeps the configuration and the layers of an image, and `image/APP/BUILD/manifest` keeps its
//! manifest. One log entry adds both, so an image is complete or absent.

use onward_statemachine::deployments::apps::Name;
use onward_statemachine::files::{self, Digest};
use onward_statemachine::{Command, Fault, View};

pub const PREFIX: &str = "image/";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Manifest,
    Blobs,
}

impl Part {
    fn suffix(self) -> &'static str {
        match self {
            Part::Manifest => "/manifest",
            Part::Blobs => "/blobs",
        }
    }
}

/// The start of the holders of an app's images.
pub fn of_app(app: &Name) -> String {
    format!("{PREFIX}{app}/")
}

pub fn holder(app: &Name, build: &str, part: Part) -> String {
    format!("{}{build}{}", of_app(app), part.suffix())
}

/// The command that publishes an image. `quota` limits the size of all files.
pub fn publish(
    app: &Name,
    build: &str,
    manifest: (Digest, u64),
    blobs: Vec<(Digest, u64)>,
    quota: Option<u64>,
) -> Command {
    let parts = blobs.into_iter().map(|blob| (Part::Blobs, blob));
    let hold = |(part, (digest, size))| {
        let holder = holder(app, build, part);
        Command::Files(files::Command::Hold {
            holder,
            digest,
            size,
            quota,
        })
    };
    Command::Batch(parts.chain([(Part::Manifest, manifest)]).map(hold).collect())
}

/// The digest of the manifest of a build's image, if it is published.
pub fn manifest(view: &dyn View, app: &Name, build: &str) -> Result<Option<Digest>, Fault> {
    Ok(files::held(view, &holder(app, build, Part::Manifest))?.pop())
}

/// The size of a manifest or blob, if it belongs to an image of this app. No other content may be served under the app's name.
pub fn size(view: &dyn View, app: &Name, part: Part, digest: Digest) -> Result<Option<u64>, Fault> {
    for holder in files::holders(view, &of_app(app))? {
        if holder.ends_with(part.suffix()) && files::held(view, &holder)?.contains(&digest) {
            return Ok(files::content(view, &digest)?.map(|content| content.size));
        }
    }
    Ok(None)
}

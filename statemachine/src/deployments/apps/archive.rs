//! Apps whose source is an archive among the files of the cluster, which needs no repository.

use super::source::LATEST;
use super::{Name, Refusal, SourceId};
use crate::core::{Fault, View};
use crate::files::{self, Digest};

/// Checks the ref of an archive: the file's current content, or a digest.
pub(super) fn check_reference(reference: &str) -> Result<(), Refusal> {
    match reference {
        LATEST => Ok(()),
        digest if digest.parse::<Digest>().is_ok() => Ok(()),
        _ => Err(Refusal::ArchiveReference {
            reference: reference.to_owned(),
        }),
    }
}

/// The name of the holder by which the releases of an app keep an archive.
pub fn archive_holder(app: &Name, digest: Digest) -> String {
    format!("{ARCHIVE_HOLDERS}{app}/{digest}")
}

/// The name prefix of all archive holders.
pub const ARCHIVE_HOLDERS: &str = "app/";

/// Resolves a ref to the digest of an archive. `None` if the file is missing, or has changed and no release of the app
/// keeps that content.
pub fn archived(view: &dyn View, app: &Name, name: &str, reference: &str) -> Result<Option<Digest>, Fault> {
    let current = files::get(view, name)?.map(|file| file.digest);
    let Ok(digest) = reference.parse::<Digest>() else {
        return Ok(current);
    };
    let is_kept = current == Some(digest) || !files::held(view, &archive_holder(app, digest))?.is_empty();
    Ok(is_kept.then_some(digest))
}

/// The id of the archive with this digest.
pub fn archive_id(digest: Digest) -> SourceId {
    SourceId::parse(&digest.to_string()).expect("a digest has 64 digits")
}

//! Apps whose source is an archive among the files of the cluster, which needs no repository.

use super::source::LATEST;
use super::{Commit, Name, Refusal};
use crate::core::{Fault, View};
use crate::files::{self, Digest};

/// Checks what is deployed of an archive: what its file has now, or content by its digest.
pub(super) fn check_reference(reference: &str) -> Result<(), Refusal> {
    match reference {
        LATEST => Ok(()),
        digest if digest.parse::<Digest>().is_ok() => Ok(()),
        _ => Err(Refusal::ArchiveReference {
            reference: reference.to_owned(),
        }),
    }
}

/// By what the releases of an app keep their archives.
pub fn archive_holder(app: &Name, digest: Digest) -> String {
    format!("{ARCHIVE_HOLDERS}{app}/{digest}")
}

/// What the names of all such holders begin with.
pub const ARCHIVE_HOLDERS: &str = "app/";

/// The content of an archive that a ref means. `None` where the file is not there, or has something else by now that no
/// release of the app keeps.
pub fn archived(view: &dyn View, app: &Name, name: &str, reference: &str) -> Result<Option<Digest>, Fault> {
    let current = files::get(view, name)?.map(|file| file.digest);
    let Ok(digest) = reference.parse::<Digest>() else {
        return Ok(current);
    };
    let is_kept = current == Some(digest) || !files::held(view, &archive_holder(app, digest))?.is_empty();
    Ok(is_kept.then_some(digest))
}

/// What stands for the content of an archive as the commit of a release.
pub fn commit_of(digest: Digest) -> Commit {
    Commit::parse(&digest.to_string()).expect("a digest has 64 digits")
}

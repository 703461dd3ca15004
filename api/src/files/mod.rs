//! Files of any size.

pub(crate) mod convert;
pub(crate) mod get;
pub(crate) mod offload;
pub(crate) mod put;
mod routes;

use crate::convert::{ConvertFrom, shown};
use crate::server::access::Kind;
use crate::server::app::App;
use crate::server::problem::{
    BUCKET_UNAVAILABLE, DISK_NEARLY_FULL, FILE_FAILED, FILE_UNAVAILABLE, NOT_READY, Problem, UPLOAD_DIGEST,
    UPLOAD_NOT_KEPT, UPLOAD_OFFSET, UPLOAD_SIZE, codes,
};
use crate::subjects::{AffectedObjects, File, HistoryObject, Life, Subject, named, whole};
use crate::wire::files as wire;
use onward_node::{FileStore, FilesError};
use onward_statemachine::files::{self, Event as Happening};
use onward_statemachine::{Event as Logged, Fault, View};
pub(crate) use routes::routes;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

codes!(files::Refusal {
    /// The file name is invalid.
    Name => 400 "file_name",
    /// The file does not exist.
    NotFound => 404 "file_not_found",
    /// The file is not at the expected revision.
    RevisionMismatch => 412 "file_revision_mismatch",
    /// The specified size differs from the size of the content with this digest.
    SizeDiffers => 409 "file_size_differs",
    /// The file storage quota would be exceeded.
    QuotaExceeded => 413 "file_quota_exceeded",
    /// An object references too many files.
    TooMany => 409 "file_too_many",
    /// The state of an offloaded file has changed.
    BucketState => 409 "file_bucket_state",
});

pub(crate) fn store(app: &App) -> Result<Arc<dyn FileStore>, Problem> {
    let store = app.dependencies.files.clone();
    store.ok_or_else(|| NOT_READY.because("this node does not store files"))
}

impl From<FilesError> for Problem {
    fn from(error: FilesError) -> Self {
        let code = match error {
            FilesError::NotFound { .. } => FILE_UNAVAILABLE,
            FilesError::Bucket(_) => BUCKET_UNAVAILABLE,
            FilesError::NoRoom { .. } => DISK_NEARLY_FULL,
            FilesError::DigestDiffers { .. } => UPLOAD_DIGEST,
            FilesError::SizeDiffers { .. } => UPLOAD_SIZE,
            FilesError::OffsetDiffers { .. } => UPLOAD_OFFSET,
            FilesError::NoMajority { .. } => UPLOAD_NOT_KEPT,
            FilesError::Io(_) => FILE_FAILED,
        };
        code.because(error.to_string())
    }
}

impl AffectedObjects for Happening {
    fn affected_objects(&self, found: &mut BTreeSet<Subject>) {
        match self {
            Happening::Put { name, .. } | Happening::Removed { name } => {
                found.insert(Subject::File(File(name.clone())));
            }
            // Held content has no name of its own: callers who may read the settings see these events.
            Happening::Held { .. } | Happening::Released { .. } | Happening::BucketChanged { .. } => {}
        }
    }
}

impl HistoryObject for File {
    const FORM: &'static str = "file/NAME";

    fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
        Ok(named(text, "file").map(File))
    }
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "file/{}", self.0)
    }
    fn access_key(&self) -> (Kind, Cow<'_, [u8]>) {
        (Kind::File, self.0.as_bytes().into())
    }
    fn is_affected_by(&self, event: &Logged) -> bool {
        matches!(
            event,
            Logged::Files(Happening::Put { name, .. } | Happening::Removed { name }) if *name == self.0
        )
    }
    fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
        Ok(files::get(view, &self.0)?.map(|file| whole(file.created, file.modified)))
    }
    fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
        Ok(files::get(view, &self.0)?.map(|row| shown(&wire::File::convert_from((self.0.clone(), row)))))
    }
}

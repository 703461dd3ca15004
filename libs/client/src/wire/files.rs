//! Files as JSON, without their content.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A file, without its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct File {
    /// The file's path, such as `boot/vmlinuz`.
    pub name: String,
    /// The hex-encoded SHA-256 digest of the content.
    pub digest: String,
    /// The size, in bytes.
    pub size: u64,
    /// The creation revision.
    pub created: u64,
    /// The revision at which the file's content last changed.
    pub modified: u64,
}

/// The digest and size of a file to upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FileUpload)]
pub struct Upload {
    /// The hex-encoded SHA-256 digest of the content.
    pub digest: String,
    /// The size, in bytes.
    pub size: u64,
}

/// The progress of an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FileReceived)]
pub struct Received {
    /// The number of bytes already received. To resume the upload, `PUT` the rest with this value as `from`.
    pub received: u64,
}

/// The current content of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FileContent)]
pub struct Content {
    /// The hex-encoded SHA-256 digest of the content.
    pub digest: String,
    /// The size, in bytes.
    pub size: u64,
}

/// The name of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FileRemove)]
pub struct Remove {
    pub name: String,
    /// Precondition: the file's `modified` revision must equal this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<u64>,
}

/// An event related to a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = FileEvent)]
pub enum Event {
    Put {
        name: String,
        digest: String,
        size: u64,
    },
    Removed {
        name: String,
    },
    /// An object other than a named file, such as an app release, added a reference to stored content.
    Held {
        holder: String,
        digest: String,
        size: u64,
    },
    /// An object released its reference to stored content.
    Released {
        holder: String,
    },
    /// An object in the offload bucket changed its state.
    BucketChanged {
        digest: String,
        /// `uploading`, `stored`, `recalling`, `released`, `deleting` or `deleted`. Absent if the cluster no longer
        /// tracks the object.
        state: Option<String>,
    },
}

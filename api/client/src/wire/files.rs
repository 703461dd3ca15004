//! Files as JSON, without their content.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A file, without its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct File {
    /// A path: `boot/vmlinuz`.
    pub name: String,
    /// The SHA-256 of the content, in hexadecimal digits.
    pub digest: String,
    /// In bytes.
    pub size: u64,
    /// The revision at which it was first put.
    pub created: u64,
    /// The revision at which its content last changed.
    pub modified: u64,
}

/// The content of a planned upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FileUpload)]
pub struct Upload {
    /// The SHA-256 of the content, in hexadecimal digits.
    pub digest: String,
    /// In bytes.
    pub size: u64,
}

/// The progress of an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FileReceived)]
pub struct Received {
    /// The number of bytes that need not be sent again: `PUT` the rest with this number as `from`.
    pub received: u64,
}

/// The current content of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = FileContent)]
pub struct Content {
    /// The SHA-256 of the content, in hexadecimal digits.
    pub digest: String,
    /// In bytes.
    pub size: u64,
}

/// The name of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FileRemove)]
pub struct Remove {
    pub name: String,
    /// Only if the file was last modified at this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<u64>,
}

/// An event of a file.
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
    /// A holder other than a named file keeps content: an app's release, for example.
    Held {
        holder: String,
        digest: String,
        size: u64,
    },
    /// The holder released its content.
    Released {
        holder: String,
    },
}

//! Files as JSON, without their content.

use crate::wire::Invalid;
use onward_statemachine::{Revision, files};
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

impl From<(String, files::File)> for File {
    fn from((name, row): (String, files::File)) -> Self {
        File {
            name,
            digest: row.digest.to_string(),
            size: row.size,
            created: row.created.0,
            modified: row.modified.0,
        }
    }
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

impl From<Remove> for files::Command {
    fn from(Remove { name, expect }: Remove) -> Self {
        let expect = expect.map(Revision);
        files::Command::Remove { name, expect }
    }
}

pub(crate) fn digest(text: &str) -> Result<files::Digest, Invalid> {
    text.parse()
        .map_err(|error: files::DigestError| Invalid::new("digest", error.to_string()))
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

impl From<files::Event> for Event {
    fn from(event: files::Event) -> Self {
        match event {
            files::Event::Put { name, digest, size } => Event::Put {
                name,
                digest: digest.to_string(),
                size,
            },
            files::Event::Removed { name } => Event::Removed { name },
            files::Event::Held { holder, digest, size } => Event::Held {
                holder,
                digest: digest.to_string(),
                size,
            },
            files::Event::Released { holder } => Event::Released { holder },
        }
    }
}

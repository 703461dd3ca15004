use super::Digest;
use crate::core::{Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};

/// The feature level from which on the log knows files.
pub const FEATURE_LEVEL: u32 = 5;
/// The longest name of a file, in bytes.
pub const NAME_BYTES_MAX: usize = 1024;
/// The longest name of a holder, in bytes.
pub const HOLDER_BYTES_MAX: usize = 255;
/// The most content that one holder keeps.
pub const HOLDS_MAX: usize = 1000;

/// A file: a name for content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
    pub created: Revision,
    /// When its content last changed.
    pub modified: Revision,
}

/// Content that something refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// In bytes.
    pub size: u64,
    /// How many names, holders and objects refer to it.
    pub references: u64,
}

/// A holder, and content that it keeps.
pub type Hold = (String, Digest);

/// All content together, each counted once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    pub count: u64,
    pub bytes: u64,
    /// When content was last added, removed or moved.
    pub changed: Revision,
}

pub(super) const FILES: Table<String, File> = Table::new(keys::FILES, "files");
pub(super) const CONTENT: Table<Digest, Content> = Table::new(keys::FILE_CONTENT, "content");
/// The content that holders keep, by (holder, digest).
pub(super) const HOLDS: Table<Hold, ()> = Table::new(keys::FILE_HOLDS, "holds");
pub(super) const TOTAL: Table<(), Total> = Table::new(keys::FILES_TOTAL, "files total");

/// This area's tables.
pub(crate) const TABLES: Tables = &[
    &FILES,
    &CONTENT,
    &HOLDS,
    &TOTAL,
    &super::bucket::OBJECTS,
    &super::unlogged::ARRIVALS,
    &super::unlogged::ARRIVED,
];

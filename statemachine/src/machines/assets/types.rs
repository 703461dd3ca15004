use crate::core::{Millis, Revision, Table, Tables};
use crate::files::Digest;
use crate::keys;
use crate::machines::registry::Selector;
use serde::{Deserialize, Serialize};

/// The feature level from which on the log knows assets.
pub const FEATURE_LEVEL: u32 = 5;
/// The most assets.
pub const ASSETS_MAX: usize = 256;
/// The most versions of an asset.
pub const VERSIONS_MAX: usize = 100;
/// The most files of a version.
pub const FILES_MAX: usize = 100;

/// A file of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub name: String,
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
}

/// A version, which never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub name: String,
    pub files: Vec<Part>,
    /// Log time.
    pub at: Millis,
}

/// A version that some machines get before the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    pub version: String,
    pub selector: Selector,
    /// The share of the selected machines, in percent.
    pub percent: u8,
}

/// Versioned files that machines boot from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asset {
    /// Oldest first.
    pub versions: Vec<Version>,
    /// The version that machines get.
    pub current: String,
    /// The previous version, for a rollback.
    pub former: Option<String>,
    pub trial: Option<Trial>,
    pub created: Revision,
    pub modified: Revision,
}

pub(super) const ASSETS: Table<String, Asset> = Table::new(keys::ASSETS, "assets");

/// This area's tables.
pub(crate) const TABLES: Tables = &[&ASSETS];

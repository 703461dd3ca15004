//! Assets as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A versioned set of files that machines boot from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Asset {
    /// The name of the asset.
    pub name: String,
    /// The version that machines get.
    pub current: String,
    /// The version before it, which a roll back brings back.
    pub former: Option<String>,
    /// The version that some machines get before the others.
    pub trial: Option<Trial>,
    /// Oldest first.
    pub versions: Vec<Version>,
    /// The revision at which the asset was created.
    pub created: u64,
    /// The revision at which it last changed.
    pub modified: u64,
}

/// A version that some machines get before the others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetTrial)]
pub struct Trial {
    /// The version.
    pub version: String,
    /// For which machines, as `zone=a`; for all where it is empty.
    pub selector: String,
    /// The share of the selected machines, in percent.
    pub percent: u8,
}

/// A version of an asset, which never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetVersion)]
pub struct Version {
    /// The name of the version.
    pub version: String,
    /// The version's files, each below `boot/ASSET/VERSION/`.
    pub files: Vec<Part>,
    /// When the version was put.
    pub at: Time,
}

/// A file of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetFile)]
pub struct Part {
    /// The file's name in the version.
    pub name: String,
    /// The SHA-256 of its content.
    pub digest: String,
    /// In bytes.
    pub size: u64,
}

/// The files of a new version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AssetFiles)]
pub struct Files {
    /// Their names in the version; each is there already, as `boot/ASSET/VERSION/NAME`.
    pub files: Vec<String>,
}

/// Releases a version of an asset to machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseAsset)]
pub struct Release {
    /// The version.
    pub version: String,
    /// For which machines, as `zone=a`; for all where it is empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The share of the selected machines, in percent; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
}

/// Creates a version from uploaded files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PutAsset)]
pub struct Put {
    /// The name of the asset.
    pub name: String,
    /// The name of the version.
    pub version: String,
    /// The names of the files in the version.
    pub files: Vec<String>,
}

/// The same as [`Release`], in a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseAssetOf)]
pub struct ReleaseOf {
    /// The name of the asset.
    pub name: String,
    /// The version.
    pub version: String,
    /// For which machines, as `zone=a`; for all where it is empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The share of the selected machines, in percent; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
}

/// An event of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AssetEvent)]
pub enum Event {
    /// A version was added; the first one is current at once.
    Put {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
        /// The version's files.
        files: Vec<Part>,
    },
    /// All machines get a version.
    Released {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
    /// The trial of a version on some machines was set or ended.
    TrialSet {
        /// The name of the asset.
        name: String,
        /// The version, and which machines.
        trial: Option<Trial>,
    },
    /// All machines get the version from before.
    RolledBack {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
    /// A version is gone.
    Removed {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
}

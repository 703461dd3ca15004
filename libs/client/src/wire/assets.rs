//! Assets as JSON.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A versioned set of files that machines boot from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Asset {
    /// The name of the asset.
    pub name: String,
    /// The version currently served to machines.
    pub current: String,
    /// The previous version, which a rollback restores.
    pub former: Option<String>,
    /// A trial (canary) release of a version to a subset of machines.
    pub trial: Option<Trial>,
    /// The asset's versions, oldest first.
    pub versions: Vec<Version>,
    /// The revision at which the asset was created.
    pub created: u64,
    /// The revision of the last change.
    pub modified: u64,
}

/// A trial (canary) release of a version to a subset of machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetTrial)]
pub struct Trial {
    /// The version.
    pub version: String,
    /// A label selector for the target machines, such as `zone=a`. An empty selector matches all machines.
    pub selector: String,
    /// The percentage of matching machines that receive the version.
    pub percent: u8,
}

/// An immutable version of an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetVersion)]
pub struct Version {
    /// The name of the version.
    pub version: String,
    /// The version's files, stored under `boot/ASSET/VERSION/`.
    pub files: Vec<Part>,
    /// When the version was created.
    pub at: Time,
}

/// A file in an asset version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AssetFile)]
pub struct Part {
    /// The file's name in the version.
    pub name: String,
    /// The SHA-256 digest of the file's content.
    pub digest: String,
    /// The size, in bytes.
    pub size: u64,
}

/// The files of a new version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AssetFiles)]
pub struct Files {
    /// The file names. Each file must already be uploaded as `boot/ASSET/VERSION/NAME`.
    pub files: Vec<String>,
}

/// Releases a version of an asset to machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseAsset)]
pub struct Release {
    /// The version.
    pub version: String,
    /// A label selector for the target machines, such as `zone=a`. An empty selector matches all machines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The percentage of matching machines that receive the version. Default: 100.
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

/// Releases a version of an asset to machines, as part of a batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseAssetOf)]
pub struct ReleaseOf {
    /// The name of the asset.
    pub name: String,
    /// The version.
    pub version: String,
    /// A label selector for the target machines, such as `zone=a`. An empty selector matches all machines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The percentage of matching machines that receive the version. Default: 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
}

/// An event related to an asset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
#[schema(as = AssetEvent)]
pub enum Event {
    /// A version was added. An asset's first version becomes current immediately.
    Put {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
        /// The version's files.
        files: Vec<Part>,
    },
    /// A version was released to all machines.
    Released {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
    /// A trial release was started, changed or ended.
    TrialSet {
        /// The name of the asset.
        name: String,
        /// The trial version and its target machines.
        trial: Option<Trial>,
    },
    /// All machines were rolled back to the previous version.
    RolledBack {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
    /// A version was removed.
    Removed {
        /// The name of the asset.
        name: String,
        /// The version.
        version: String,
    },
}

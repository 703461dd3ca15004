//! Assets as JSON.

use crate::wire::{Invalid, Time, time};
use onward_statemachine::machines::assets;
use onward_statemachine::machines::registry::Selector;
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

impl From<assets::Part> for Part {
    fn from(part: assets::Part) -> Self {
        Part {
            name: part.name,
            digest: part.digest.to_string(),
            size: part.size,
        }
    }
}

impl From<assets::Trial> for Trial {
    fn from(trial: assets::Trial) -> Self {
        Trial {
            version: trial.version,
            selector: trial.selector.to_string(),
            percent: trial.percent,
        }
    }
}

impl From<(String, assets::Asset)> for Asset {
    fn from((name, asset): (String, assets::Asset)) -> Self {
        let version = |version: assets::Version| Version {
            version: version.name,
            files: version.files.into_iter().map(Part::from).collect(),
            at: time(version.at),
        };
        Asset {
            name,
            current: asset.current,
            former: asset.former,
            trial: asset.trial.map(Trial::from),
            versions: asset.versions.into_iter().map(version).collect(),
            created: asset.created.0,
            modified: asset.modified.0,
        }
    }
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

impl Release {
    pub(super) fn command(self, name: String) -> Result<assets::Command, Invalid> {
        let selector = Selector::parse(&self.selector);
        Ok(assets::Command::Release {
            name,
            version: self.version,
            selector: selector.map_err(|error| Invalid::new("selector", error.to_string()))?,
            percent: self.percent.unwrap_or(100),
        })
    }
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

impl From<Put> for assets::Command {
    fn from(put: Put) -> Self {
        assets::Command::Put {
            name: put.name,
            version: put.version,
            files: put.files,
        }
    }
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

impl TryFrom<ReleaseOf> for assets::Command {
    type Error = Invalid;
    fn try_from(release: ReleaseOf) -> Result<Self, Invalid> {
        let ReleaseOf {
            name,
            version,
            selector,
            percent,
        } = release;
        let release = Release {
            version,
            selector,
            percent,
        };
        release.command(name)
    }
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

impl From<assets::Event> for Event {
    fn from(event: assets::Event) -> Self {
        match event {
            assets::Event::Put { name, version, files } => Event::Put {
                name,
                version,
                files: files.into_iter().map(Part::from).collect(),
            },
            assets::Event::Released { name, version } => Event::Released { name, version },
            assets::Event::TrialSet { name, trial } => Event::TrialSet {
                name,
                trial: trial.map(Trial::from),
            },
            assets::Event::RolledBack { name, version } => Event::RolledBack { name, version },
            assets::Event::Removed { name, version } => Event::Removed { name, version },
        }
    }
}

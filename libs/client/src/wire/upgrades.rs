//! Upgrades of Onward itself.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to upgrade the cluster. Upload the files that the check lists as missing first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = StartUpgrade)]
pub struct Start {
    /// The exact text of `release.json`.
    pub manifest: String,
    /// The text of `release.json.minisig`.
    pub signature: String,
    /// How long the first server runs the release before the others follow, in milliseconds. Default: the setting
    /// `upgrade.canary_s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary_ms: Option<u64>,
    /// How long a node may take to download and start the release, in milliseconds. Default: 10 minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_timeout_ms: Option<u64>,
    /// Accept a release that is older than the running version.
    #[serde(default)]
    pub allow_downgrade: bool,
}

/// A release that the cluster accepts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = CheckedRelease)]
pub struct Checked {
    /// The version of the release.
    pub version: String,
    /// The paths of the release's files that must be uploaded, as `releases/VERSION/PATH`.
    pub missing: Vec<String>,
}

/// The keys that one server trusts to sign releases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ReleaseKeys)]
pub struct Keys {
    /// The minisign public keys in the server's `upgrade.keys`.
    pub keys: Vec<String>,
}

/// The current or most recent upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Upgrade {
    /// The revision at which the upgrade started.
    pub id: u64,
    /// The version of the release.
    pub version: String,
    /// `upgrading`, `upgraded`, `failed`, `rolling_back`, `rolled_back` or `confirmed`.
    pub phase: String,
    /// Whether Onward found the release at `upgrade.url`.
    pub automatic: bool,
    /// Why the next node has not been restarted yet.
    pub waiting: Option<String>,
    /// The cluster's feature level.
    pub feature_level: u32,
    /// The highest feature level that the release supports.
    pub release_feature_level: u32,
    /// The state of the release's manifest and boot assets: `pending`, `applied` or `failed`. Omitted if it has neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// Why the manifest or the boot assets could not be applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_error: Option<String>,
    /// When the upgrade started.
    pub started_at: Time,
    /// When the phase began.
    pub phase_at: Time,
    /// The servers and agents.
    pub nodes: Vec<Node>,
}

/// One node in an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = UpgradeNode)]
pub struct Node {
    /// The node ID.
    pub node: u64,
    /// `server` or `agent`.
    pub kind: String,
    /// The name of an agent, or the URL of a server.
    pub name: String,
    /// `unchanged`, `lost`, `upgrading`, `upgraded`, `rolling_back`, `rolled_back` or `failed`.
    pub state: String,
    /// Why the node failed.
    pub error: Option<String>,
    /// When the state began.
    pub since: Option<Time>,
}

//! Requests for rollouts.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Asks for a deploy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Deploy {
    /// The branch, tag or commit; the app's own where it is missing.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// Asks for a release of the app as it is declared: by default with the code that serves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct NewRelease {
    /// Take the newest source, as a deploy does, and build it anew even if it was built before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rebuild: bool,
    /// With `rebuild`: the branch, tag or commit; the app's own where it is missing.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Take the build of this app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// With `from`: the number of that app's release; the one that serves where it is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// Asks for a rollback.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    /// The release; where it is missing, the last one that served before the present one was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// Asks for a restart of the present release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Restart {
    /// Why, for the journal: at most 2048 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Deploys an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppDeploy {
    /// The app's name.
    pub app: String,
    /// The branch, tag or commit; the app's own where it is missing.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// Rolls an app back to an earlier release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRollback {
    /// The app's name.
    pub app: String,
    /// The release; where it is missing, the last one that served before the present one was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// Restarts the current release of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRestart {
    /// The app's name.
    pub app: String,
    /// Why, for the journal: at most 2048 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Cancels the running rollout of an app; its active instances go on serving.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppCancel {
    /// The app's name.
    pub app: String,
}

//! Requests for rollouts.

use crate::wire::latest::apps::Spec;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to deploy an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Deploy {
    /// The branch, tag or commit to deploy. Default: the app's configured ref.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// A request to create a release from the app's current specification. By default, the release reuses the code that is
/// currently deployed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct NewRelease {
    /// Whether to fetch the latest source and rebuild it, even if it has been built before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rebuild: bool,
    /// The branch, tag or commit to build when `rebuild` is set. Default: the app's configured ref.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The name of another app whose build to use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The release number to use from the app named in `from`. Default: that app's current release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
    /// A new specification, which is saved in the same revision. If the release is refused, nothing is saved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<Box<Spec>>,
    /// With `spec`: the revision at which the app must have been modified last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

/// A request to roll back an app.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    /// The release to roll back to. Default: the last release that served before the current release was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// A request to restart the current release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Restart {
    /// The reason to record in the event log. Maximum: 2048 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Deploys an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppDeploy {
    /// The app's name.
    pub app: String,
    /// The branch, tag or commit to deploy. Default: the app's configured ref.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// Rolls an app back to an earlier release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRollback {
    /// The app's name.
    pub app: String,
    /// The release to roll back to. Default: the last release that served before the current release was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// Restarts the current release of an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppRestart {
    /// The app's name.
    pub app: String,
    /// The reason to record in the event log. Maximum: 2048 bytes.
    #[serde(default)]
    pub reason: String,
}

/// Cancels an app's rollout in progress. Active instances continue to serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppCancel {
    /// The app's name.
    pub app: String,
}

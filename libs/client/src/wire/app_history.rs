//! The deploys and the recent metrics of an app, and its variables as a file.

use super::common::Time;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A deploy or rollback of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = DeploySummary)]
pub struct Deploy {
    /// The number of the rollout.
    pub rollout: u64,
    /// `deploy` or `rollback`.
    pub kind: String,
    /// The rollout's step. The final steps are `done`, `failed` and `superseded`.
    pub step: String,
    pub ended: bool,
    /// Why it failed, or what superseded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The commit, or the digest of the image or archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The configuration fields that changed, such as `env.MODE`. Present only if the commit is the same as in the release
    /// that served before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<Vec<String>>,
    /// The first line of the commit message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The name of the commit's author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    pub requested_by: String,
    pub requested_at: Time,
    /// The time from the request to the end, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<u64>,
}

/// The metrics of an app over the last 24 hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppMetrics)]
pub struct Metrics {
    /// The length of each interval, in milliseconds.
    pub step_ms: u64,
    /// The intervals in which the app ran or received requests, oldest first. The last one may be incomplete.
    pub points: Vec<Point>,
    /// The servers whose share is missing, with reasons.
    pub missing: Vec<String>,
}

/// The metrics of an app in one interval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppMetricsPoint)]
pub struct Point {
    /// The start of the interval.
    pub at: Time,
    pub requests: u64,
    /// The number of responses with status 500 or higher.
    pub errors: u64,
    /// The number of responses in each bucket of the time to first byte. The last bucket has no upper bound.
    pub latency_counts: Vec<u64>,
    /// The upper bound of the bucket with the 95th percentile, in microseconds; at most 10 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency_p95_us: Option<u64>,
    /// The peak resident memory of all replicas together, in bytes.
    pub memory_bytes: u64,
}

/// The text of a `.env` file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EnvFile {
    pub text: String,
}

/// The variables of a `.env` file that an app can use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct EnvVariables {
    pub variables: BTreeMap<String, String>,
    /// The skipped variables and the unexpanded references. Warnings never contain values.
    pub warnings: Vec<String>,
}

/// The source whose `onward.yaml` to apply. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct SourceManifest {
    /// For an app with an archive: the text of `onward.yaml`, if the source has that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// For an app with an archive: the text of `app.json`, if the source has that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_json: Option<String>,
    /// For an app on another Git server: the branch, tag or commit to read. Default: the app's ref.
    #[serde(default, rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

impl SourceManifest {
    /// For an app with an archive.
    pub fn of_files(text: Option<String>, app_json: Option<String>) -> Self {
        SourceManifest {
            text,
            app_json,
            reference: None,
        }
    }

    /// For an app on another Git server.
    pub fn at_ref(reference: Option<String>) -> Self {
        SourceManifest {
            reference,
            ..SourceManifest::default()
        }
    }
}

/// What applying `onward.yaml` has changed. Later versions may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct AppliedManifest {
    /// The commit that was read, and that the deploy should name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The changes and warnings, as lines to show. They never contain the values of variables.
    pub messages: Vec<String>,
}

//! Parts of the declaration of an app: pushes, environments, previews.

use super::spec::Route;
use crate::wire::text;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use utoipa::ToSchema;

/// Options for deploying on `git push`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppPush)]
pub struct Push {
    /// Whether to deploy each new commit on the app's ref automatically. Default: `true` if the cluster hosts the
    /// repository, otherwise `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<bool>,
    /// The polling interval for an external repository, in seconds. Polling slows to ten times this interval while
    /// nothing changes. Use 0 to rely on webhooks only. Default: 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub poll_s: Option<u32>,
    /// The type of Git server to report each commit's deploy status to. If omitted, no status is reported.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<Forge>,
    /// Whether to reject a push to the cluster if its deploy fails. Default: `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub refuse_failed: bool,
}

impl Push {
    /// Whether nothing is said.
    pub fn is_default(&self) -> bool {
        *self == Push::default()
    }
}

/// A type of Git server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Forge {
    Github,
    /// Gitea or Forgejo.
    #[serde(alias = "forgejo")]
    Gitea,
    Gitlab,
}

/// The overrides for an additional environment of an app, such as staging. An environment has its own data and does not
/// inherit the app's routes, ports or secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppEnvironment)]
pub struct Environment {
    /// The branch or tag to deploy to the environment. Default: the app's ref.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Environment variables that extend or override the app's `env`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub env: BTreeMap<String, String>,
    /// Environment variables set from secrets, as a map of variable name to secret name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The hosts and paths that the ingress routes to the environment.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// The number of replicas in the environment. Default: the app's `replicas`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Whether to deploy each new commit on the environment's ref automatically. Default: the value of `push.deploy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<bool>,
    /// Build-time environment variables, added to the app's `build_env`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub build_env: BTreeMap<String, String>,
    /// Build-time environment variables set from secrets, as a map of variable name to secret name. The app's build
    /// secrets are not inherited.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
    /// The number of replicas of each worker process, such as `{mail: 0}`. Default: the app's numbers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, u32>,
    /// The names of the app's jobs that run in the environment; `[]` for none. Default: all jobs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jobs: Option<BTreeSet<String>>,
}

/// Options for preview environments, which are created and removed automatically with each branch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppPreviews)]
pub struct Previews {
    /// The host name template for previews, such as `{branch}.shop.example`. If omitted, a preview is available only at
    /// its subdomain of `ingress.domain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The branches to create previews for: a branch name, or a prefix followed by `*`. Default: all branches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branches: Option<String>,
    /// Whether to create previews only for branches with an open pull request, as reported by the app's webhook. Pull
    /// requests from forks never get a preview. Default: `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pull_requests: bool,
    /// The maximum number of previews (1 to 100). The most recently pushed branches take priority. Default: 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// How long a preview is retained after the last push to its branch, in seconds. Use 0 to disable expiration.
    /// Default: 604800 (one week).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expire_s: Option<u32>,
    /// Environment variables that extend or override the app's `env`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub env: BTreeMap<String, String>,
    /// Environment variables set from secrets, as a map of variable name to secret name. Anyone who can push a branch
    /// can read these secrets.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// Build-time environment variables, added to the app's `build_env`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub build_env: BTreeMap<String, String>,
    /// Build-time environment variables set from secrets, as a map of variable name to secret name. The app's build
    /// secrets are not inherited.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
    /// Whether previews inherit the app's non-secret environment variables and run its release command and workers. If
    /// `true`, any branch can access production data. Default: `true` for explicitly configured previews, `false` for
    /// previews enabled by an app's first push.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inherit: Option<bool>,
}

impl Previews {
    /// The warning for an app whose previews are not isolated.
    pub fn inheritance_warning(app: &str) -> String {
        format!(
            "previews of `{app}` inherit its non-secret environment variables and run its release command \
             and workers, so any branch can modify production data; override the variables in \
             `previews.env`, or run `onward app set {app} --preview-inherit false`"
        )
    }
}

//! Parts of the declaration of an app: pushes, environments, previews.

use super::spec::Route;
use crate::wire::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What a push to an app's repository does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppPush)]
pub struct Push {
    /// Whether each new commit of the app's ref is deployed; by default where the cluster keeps the repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<bool>,
    /// The time between two looks at a repository elsewhere, in seconds: 60 if not said, 0 for hooks alone. It grows tenfold
    /// while nothing changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub poll_s: Option<u32>,
    /// The kind of the git server, which is then told how the deploy of each commit went.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<Forge>,
    /// Whether a push to the cluster is refused where its deploy fails.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub refuse_failed: bool,
}

impl Push {
    /// Whether nothing is said.
    pub fn is_default(&self) -> bool {
        *self == Push::default()
    }
}

/// A kind of git server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Forge {
    Github,
    /// Forgejo, too.
    #[serde(alias = "forgejo")]
    Gitea,
    Gitlab,
}

/// How an environment differs from its app. It has its own data, and none of the app's routes, ports and secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppEnvironment)]
pub struct Environment {
    /// The branch or tag that it deploys; the app's if not said.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// Variables beside those of the app, or in their place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub env: BTreeMap<String, String>,
    /// Variables that get the value of a secret, with its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The hosts and paths that the ingress sends to it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// How many copies of it run; as many as of the app if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Whether each new commit of its ref is deployed; as `push.deploy` if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deploy: Option<bool>,
    /// Build variables, added to the app's plain build variables.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub build_env: BTreeMap<String, String>,
    /// Build variables that get the value of a secret, with its name. The app's build secrets are not inherited.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
}

/// An environment for each branch, made and removed with it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = AppPreviews)]
pub struct Previews {
    /// The host of each: `{branch}.shop.example`. Without it, a preview has only its name below `ingress.domain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The branches that get one: a name, or the beginning of names and `*`. All if not said.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branches: Option<String>,
    /// Whether only branches with an open pull request get one, as the app's hook tells. Those of forks never do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pull_requests: bool,
    /// The most previews at once: 1 to 100, 5 if not said. The branches that were pushed to last have them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// How long one lasts after the last push to its branch, in seconds: a week if not said, 0 for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expire_s: Option<u32>,
    /// Variables beside those of the app, or in their place.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub env: BTreeMap<String, String>,
    /// Variables that get the value of a secret, with its name. Whoever may push a branch can read them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// Build variables, added to the app's plain build variables.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "text::map")]
    pub build_env: BTreeMap<String, String>,
    /// Build variables that get the value of a secret, with its name. The app's build secrets are not inherited.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub build_secrets: BTreeMap<String, String>,
    /// Whether previews get the app's plain variables and run its release command and workers, so that any branch can reach
    /// production's data. `false` for the previews that a first push enables; `true` by default for declared previews.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inherit: Option<bool>,
}

impl Previews {
    /// The warning for an app whose previews are not isolated.
    pub fn inheritance_warning(app: &str) -> String {
        format!(
            "previews of `{app}` inherit its plain variables and run its release command and workers, so any branch can \
             change production's data; override the variables in `previews.env`, or run `onward app set {app} --preview-inherit false`"
        )
    }
}

//! The declaration of an app that programs of the first release write out, field by field.

pub use super::latest::apps::{Set as FullSet, Spec as FullSpec, *};
use super::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The basic declaration of an app. It never gains fields, so that programs that name them all compile; [`FullSpec`]
/// has the others, too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// The location of the app's source.
    pub source: Source,
    /// Shell text that builds it in its source tree; without one the tree is run as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// The environment of the build, and of nothing else.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub build_env: BTreeMap<String, String>,
    /// Shell text that runs it in the built tree. It listens on the port that `$PORT` says.
    pub run: String,
    /// The protocol that the app speaks on `$PORT`.
    #[serde(default)]
    pub protocol: Protocol,
    /// The environment of the running app.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub env: BTreeMap<String, String>,
    /// The hosts and paths that the ingress sends to the app.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// When an instance counts as healthy.
    #[serde(default)]
    pub health: Health,
    /// How long an instance may take to end after SIGTERM, in ms.
    #[serde(default = "stop_grace_ms")]
    pub stop_grace_ms: u64,
    /// How long requests under way may take after the route was switched, in ms.
    #[serde(default = "drain_ms")]
    pub drain_ms: u64,
}

impl From<Spec> for FullSpec {
    fn from(spec: Spec) -> Self {
        FullSpec {
            source: spec.source,
            build: spec.build,
            build_env: spec.build_env,
            run: spec.run,
            protocol: spec.protocol,
            env: spec.env,
            routes: spec.routes,
            health: spec.health,
            stop_grace_ms: spec.stop_grace_ms,
            drain_ms: spec.drain_ms,
            ..FullSpec::default()
        }
    }
}

/// Declares an app in a batch; [`FullSet`] has all that can be declared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Set {
    /// The app's name.
    pub name: String,
    /// The declaration of the app.
    pub spec: Spec,
    /// Only if the app's `modified` is this; 0 for "does not exist".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

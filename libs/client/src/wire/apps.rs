//! The declaration of an app that programs of the first release write out, field by field.

pub use super::latest::apps::{Set as FullSet, Spec as FullSpec, *};
use super::text;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The basic specification of an app. Fields are never added, so existing struct literals keep compiling. See
/// [`FullSpec`] for all fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spec {
    /// The location of the app's source.
    pub source: Source,
    /// The shell command that builds the app, run in the source tree. If omitted, the source is run without a build
    /// step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// Environment variables that are set only during the build.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub build_env: BTreeMap<String, String>,
    /// The shell command that starts the app, run in the built source tree. The app must listen on `$PORT`.
    pub run: String,
    /// The protocol that the app serves on `$PORT`.
    #[serde(default)]
    pub protocol: Protocol,
    /// Environment variables for the running app.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "text::map"
    )]
    pub env: BTreeMap<String, String>,
    /// The hosts and paths that the ingress routes to the app.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// The health check for the app's replicas.
    #[serde(default)]
    pub health: Health,
    /// How long a replica may take to exit after SIGTERM, in milliseconds.
    #[serde(default = "stop_grace_ms")]
    pub stop_grace_ms: u64,
    /// How long in-flight requests may take to finish after traffic switches away from a replica, in milliseconds (0 to
    /// 3600000). Default: 30000.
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

/// Creates or updates an app in a batch. See [`FullSet`] for all fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Set {
    /// The app's name.
    pub name: String,
    /// The specification of the app.
    pub spec: Spec,
    /// Precondition: the app's `modified` revision must equal this value. Use 0 to require that the app does not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect_revision: Option<u64>,
}

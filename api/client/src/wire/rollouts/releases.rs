//! Releases.

use crate::wire::common::Time;
use crate::wire::known;
use crate::wire::latest::apps::Spec;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Release {
    /// The app's name.
    pub app: String,
    /// The number of the release among those of its app, from 1.
    pub release: u64,
    /// The build whose files it runs.
    pub build: u64,
    /// The commit that was built.
    pub commit: String,
    /// The requested ref, which resolved to that commit.
    #[serde(rename = "ref")]
    pub reference: String,
    /// The app's declaration when the rollout was requested.
    #[serde(deserialize_with = "known::fields")]
    pub spec: Spec,
    /// The generation of the app that declared it.
    pub generation: u64,
    /// The rollout that made it.
    pub rollout: u64,
    /// The revision at which it was made.
    pub created: u64,
    /// When the release was made.
    pub created_at: Time,
}

/// An event of a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum ReleaseEvent {
    /// The release was made.
    Created {
        /// The app's name.
        app: String,
        /// The number of the release.
        release: u64,
        /// The build whose files it runs.
        build: u64,
        /// The commit that was built.
        commit: String,
        /// The ref that was asked for.
        #[serde(rename = "ref")]
        reference: String,
        /// The rollout that made it.
        rollout: u64,
    },
    /// All releases of an app were forgotten.
    Forgotten {
        /// The app's name.
        app: String,
    },
}

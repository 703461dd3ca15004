//! Releases.

use crate::deployments::apps::wire::Spec;
use crate::wire::{Time, known, time};
use onward_statemachine::deployments::{apps, releases};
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

impl Release {
    pub(crate) fn new(app: &apps::Name, number: releases::Number, release: releases::Release) -> Self {
        Release {
            app: app.0.clone(),
            release: number.0,
            build: release.build.0,
            commit: release.commit.to_string(),
            reference: release.reference,
            spec: release.spec.into(),
            generation: release.generation.0,
            rollout: release.rollout.0,
            created: release.created.0,
            created_at: time(release.created_at),
        }
    }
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

impl From<releases::Event> for ReleaseEvent {
    fn from(event: releases::Event) -> Self {
        match event {
            releases::Event::Created {
                app,
                number,
                build,
                commit,
                reference,
                rollout,
                ..
            } => ReleaseEvent::Created {
                app: app.0,
                release: number.0,
                build: build.0,
                commit: commit.to_string(),
                reference,
                rollout: rollout.0,
            },
            releases::Event::Forgotten { app } => ReleaseEvent::Forgotten { app: app.0 },
        }
    }
}

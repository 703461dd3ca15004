use crate::core::{Generation, Millis, Revision, Table, Tables};
use crate::deployments::apps::{Name, SourceId, Spec};
use crate::deployments::{builds, instances};
use crate::keys;
use serde::{Deserialize, Serialize};

/// The most releases of an app that are kept, besides those that it runs.
pub const KEPT_MAX: u64 = 100;

crate::deployments::number!(
    /// The number of a release among those of its app.
    Number
);

/// A release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// The build whose files it runs.
    pub build: builds::Number,
    /// The commit that was built.
    pub commit: SourceId,
    /// The ref that was asked for, and meant that commit then.
    pub reference: String,
    /// The app's declaration when the rollout was requested.
    pub spec: Spec,
    /// The generation of the app that declared it.
    pub generation: Generation,
    /// The rollout that made it.
    pub rollout: instances::RolloutNumber,
    pub created: Revision,
    /// Log time at which it was made.
    pub created_at: Millis,
}

impl Release {
    /// The inputs of the release's build, which identify its files.
    pub fn inputs(&self) -> builds::Inputs {
        self.spec.inputs(self.commit.clone())
    }
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The release that was made.
    Number(Number),
}

pub(super) const RELEASES: Table<(Name, Number), Release> = Table::new(keys::RELEASES, "releases");
pub(crate) const TABLES: Tables = &[&RELEASES];

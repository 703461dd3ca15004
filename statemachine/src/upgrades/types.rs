use crate::core::{Millis, Revision, Table, Tables};
use crate::keys;
use serde::{Deserialize, Serialize};
use std::fmt;

pub const FEATURE_LEVEL: u32 = 11;
pub const MANIFEST_BYTES_MAX: usize = 256 << 10;
pub const SIGNATURE_BYTES_MAX: usize = 16 << 10;
pub const VERSION_BYTES_MAX: usize = 100;
/// Longer reports are truncated.
pub const TEXT_BYTES_MAX: usize = 1024;
/// The holder of the release's files in the file store.
pub const HOLDER: &str = "upgrade";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub version: String,
    /// The highest feature level that it supports.
    pub feature_level: u32,
    /// The lowest feature level that it supports.
    pub oldest_feature_level: u32,
    /// The text of `release.json`, as it was signed. Every server verifies it with its own keys.
    pub manifest: String,
    pub signature: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    /// How long the first server runs the release before the others follow.
    pub canary_ms: u64,
    /// How long a node may take to download the release and start it.
    pub node_timeout_ms: u64,
    /// Whether the release was found by polling, so that the maintenance window applies.
    pub is_automatic: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Upgrading,
    /// All nodes run the release, which is not confirmed yet.
    Upgraded,
    Failed,
    RollingBack,
    RolledBack,
    Confirmed,
}

impl Phase {
    /// Whether the upgrade can no longer be confirmed or rolled back.
    pub fn is_final(self) -> bool {
        matches!(self, Phase::RolledBack | Phase::Confirmed)
    }

    /// What the nodes are ordered to run in this phase.
    pub fn goal(self) -> Goal {
        match self {
            Phase::RollingBack | Phase::RolledBack => Goal::Previous,
            Phase::Upgrading | Phase::Upgraded | Phase::Failed | Phase::Confirmed => Goal::Release,
        }
    }
}

/// Completes the sentence "The upgrade ...".
impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Upgrading => "is still in progress",
            Phase::Upgraded => "is waiting to be confirmed",
            Phase::Failed => "has failed",
            Phase::RollingBack => "is being rolled back",
            Phase::RolledBack => "was rolled back",
            Phase::Confirmed => "was already confirmed",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Progress {
    Pending,
    Done,
    Failed(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// The revision at which it started.
    pub id: Revision,
    pub version: String,
    pub options: Options,
    pub phase: Phase,
    /// The feature level at the start.
    pub held_level: u32,
    /// Why the leader does not order the next node.
    pub waiting: Option<String>,
    /// The application of the release's manifest and boot assets, which follows the confirmation.
    pub content: Progress,
    /// The last upgrade that was confirmed, for nodes that were offline at the time.
    pub last_confirmed: Option<Revision>,
    pub started_at: Millis,
    /// When the phase began.
    pub phase_at: Millis,
    pub phase_revision: Revision,
    /// The last change of phase, or the last order.
    pub modified: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    Release,
    /// The binary that the node ran before the upgrade.
    Previous,
}

/// The last order to one node, and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub goal: Goal,
    /// Identifies the attempt.
    pub ordered: Revision,
    pub progress: Progress,
    /// The time of the order or of the last report.
    pub at: Millis,
    pub modified: Revision,
}

/// What a node needs to know to choose its binary.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The last upgrade that was confirmed.
    pub confirmed: Option<Revision>,
    /// The upgrade whose release the node may run. It must discard any other unconfirmed release.
    pub allowed: Option<Revision>,
    pub task: Option<Task>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub upgrade: Revision,
    pub step: Step,
    pub release: Release,
    pub timeout_ms: u64,
}

pub(super) const UPGRADE: Table<(), Upgrade> = Table::new(keys::UPGRADE, "upgrade");
pub(super) const RELEASE: Table<(), Release> = Table::new(keys::UPGRADE_RELEASE, "upgrade release");
pub(super) const STEPS: Table<u64, Step> = Table::new(keys::UPGRADE_STEPS, "upgrade steps");

pub(crate) const TABLES: Tables = &[&UPGRADE, &RELEASE, &STEPS];

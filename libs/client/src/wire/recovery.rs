//! The state of a cluster after a restore or a forced activation of its standby site.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last recovery, and what it still holds back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RecoveryStatus)]
pub struct Status {
    /// The last restore or forced activation; `null` if there was none.
    pub last: Option<Recovery>,
    /// Whether the cluster is a restore drill, which does not act on the site.
    pub drill: bool,
    /// The destructive work that waits to be resumed or cancelled.
    pub paused: Vec<PausedWork>,
}

/// A restore or a forced activation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Recovery {
    /// `restore` or `forced_activation`.
    pub cause: String,
    /// When it happened.
    pub at: Time,
    /// The last revision that this cluster shares with the former one.
    pub from_revision: u64,
    /// The revision at which this cluster continued.
    pub continued_at_revision: u64,
}

/// Destructive work that was unfinished in a restored backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PausedWork {
    /// Identifies the work, such as `reboot/3` or `addon/shop/postgres`.
    pub id: String,
    /// What happens if it is resumed.
    pub description: String,
}

/// The paused work to resume or cancel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PausedWorkSelection)]
pub struct Selection {
    /// Between 1 and 1000 IDs. If one of them is not paused, nothing changes.
    pub ids: Vec<String>,
}

impl Selection {
    /// The maximum number of IDs in one request.
    pub const IDS_MAX: usize = 1000;
}

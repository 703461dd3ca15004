//! Operations, on the wire.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Work that continues after its request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
pub struct Operation {
    /// Never reused.
    pub id: u64,
    /// `backup`, `verification`, `restore`, `recovery`, `undo`, `move`, `failover`, `switch`, `import`, `upgrade`, `rebuild`, `evacuation`,
    /// `removal`, `site_switch` or `purge`. Later releases add kinds.
    pub kind: String,
    /// The object that it works on: `app/NAME`, `node/ID`, `team/NAME` or `site`.
    pub subject: String,
    /// `APP/ADDON`, if the subject is the service app of an add-on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addon: Option<String>,
    /// Who requested it.
    pub actor: String,
    /// `running`, `succeeded`, `failed`, `canceled` or `superseded`.
    pub state: String,
    /// While it runs: `queued`, `saving`, `verifying`, `unpacking`, `switching`, `starting`, `awaiting_start`, `reverting`,
    /// `loading`, `moving` or `deleting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// When it was requested.
    pub began_at: Time,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// The number of the backup that it creates, verifies or restores.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<u64>,
    /// The ID of the node to which the data goes, or which took the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// At the step `moving`: how many apps have yet to move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u64>,
    /// Why it failed, or the notes of a hook that succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
}

/// The response to a request that continues in the background.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = OperationReceipt)]
pub struct Receipt {
    /// The ID of the operation. Omitted if there is nothing to do, and below feature level 13.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<u64>,
}

/// What a request on an app's data would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = OperationPlan)]
pub struct Plan {
    /// The steps of the operation. Empty if there is nothing to do.
    pub steps: Vec<String>,
    /// The number of the backup that it would restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<u64>,
    /// Whether archived WAL would be replayed on that backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays_wal: bool,
    /// The ID of the node to which the data would go. Omitted if the scheduler has yet to choose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The time of the new data, which lacks all later writes. Omitted for a move, which keeps them all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<Time>,
    /// The major version to which the database would change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// What would become of the present data: `moved`, `kept_as_copy`, `kept_as_backup`, or `unavailable` if the app has none
    /// that it can use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub present_data: Option<String>,
    /// The space that the data needs on the node, in bytes. For a backup, this is its compressed size, which is a minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub required_bytes: Option<u64>,
    /// The free space on the node, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The IDs of the operations in progress that it would end.
    pub ends: Vec<u64>,
}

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
    /// `backup`, `verification`, `restore`, `recovery`, `undo`, `move`, `failover`, `switch`, `import` or `rebuild`. Later
    /// releases add kinds.
    pub kind: String,
    /// The object that it works on, such as `app/shop`.
    pub subject: String,
    /// Who requested it.
    pub actor: String,
    /// `running`, `succeeded`, `failed`, `canceled` or `superseded`.
    pub state: String,
    /// While it runs: `queued`, `saving`, `verifying`, `unpacking`, `switching`, `starting`, `awaiting_start`, `reverting` or
    /// `loading`.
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

//! The trash, on the wire.

use super::common::Time;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A deleted app, preview or add-on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TrashEntry)]
pub struct Entry {
    /// Never reused.
    pub id: u64,
    /// `app`, `preview` or `addon`.
    pub kind: String,
    /// The name of the app or the preview, or of the add-on's app.
    pub app: String,
    /// The type of an add-on, such as `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addon: Option<String>,
    /// The team that it belonged to.
    pub team: String,
    /// Who deleted it.
    pub actor: String,
    /// `deleting` until its replicas have stopped, then `restorable`, and `destroying` once it is discarded.
    pub state: String,
    /// The revision of the deletion.
    pub deleted: u64,
    /// When it was deleted.
    pub deleted_at: Time,
    /// When it will be destroyed, unless a disk runs short earlier.
    pub expires_at: Time,
    /// The number of its backups.
    pub backups: u64,
    /// The size of its backups, archives and Git repository. Data directories are not included.
    pub stored_bytes: u64,
}

/// What a restore from the trash has brought back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[cfg_attr(not(feature = "exhaustive"), non_exhaustive)]
#[schema(as = TrashRestored)]
pub struct Restored {
    /// The name of the app.
    pub app: String,
    /// The types of the add-ons that are being started again.
    pub addons: Vec<String>,
    /// The rollout that deploys the app again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<u64>,
}
